//! Converts a finding to its form in `GET /pgha`.

use jiff::Timestamp;

use super::table::Finding;
use crate::wire::IsoTime;
use crate::wire::rest::FindingView;

impl FindingView {
    /// The REST form of a finding that appeared at `since`.
    pub fn new(finding: &Finding, since: Timestamp) -> Self {
        Self {
            code: finding.code().to_owned(),
            text: finding.to_string(),
            advice: finding.advice().to_owned(),
            since: IsoTime::utc(since),
        }
    }
}
