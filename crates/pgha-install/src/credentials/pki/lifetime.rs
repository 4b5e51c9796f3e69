//! How long certificates are valid. Nothing renews them on a cluster that is left alone, so they outlive its hardware.

use jiff::{SignedDuration, Timestamp};
use rcgen::{KeyPair, date_time_ymd};

use super::authority::self_signed;
use super::pair::Pair;
use super::subject::RENEW;
use super::x509;

const YEAR: SignedDuration = SignedDuration::from_hours(365 * 24);

/// A host's certificate expires with its CA. An operator's CA that is about to expire may be renewed with the same key, so the
/// certificate is valid for at least a year.
pub(super) fn of_host(ca: &Pair, now: Timestamp) -> Timestamp {
    ca.expiry().unwrap_or(now).max(now + YEAR)
}

/// Whether a host's certificate can stay. Earlier releases issued them for one year.
pub(super) fn suffices(host: &Pair, ca: &Pair, now: Timestamp) -> bool {
    // Expiry dates are rounded down to midnight.
    let wanted = ca.expiry().unwrap_or(now) - SignedDuration::from_hours(24);
    !host.expires_before(wanted.max(now + RENEW))
}

/// A long-lived certificate for a CA that an earlier release created, which expires in 2050; `None` for any other CA.
///
/// Key, key identifier and subject stay, so the old and the new CA certificate each verify the old and the new host certificates.
pub(super) fn extended(ca: &Pair, now: Timestamp) -> Result<Option<Pair>, rcgen::Error> {
    let Some(name) = name_of_released(&ca.certificate) else { return Ok(None) };
    let key = KeyPair::from_pem(&ca.key)?;
    Ok(Some(Pair { certificate: self_signed(&name, &key, Some(&ca.certificate), now)?, key: ca.key.clone() }))
}

fn name_of_released(certificate: &str) -> Option<String> {
    let parsed = x509::first(certificate)?;
    let content = &parsed.tbs_certificate;
    let validity = [content.validity.not_before, content.validity.not_after].map(|it| x509::timestamp(it).as_second());
    let released = [2020, 2050].map(|year| date_time_ymd(year, 1, 1).unix_timestamp());
    let name = x509::sole_common_name(&parsed)?;
    (name.starts_with("pgha ") && validity == released && content.issuer == content.subject).then_some(name)
}
