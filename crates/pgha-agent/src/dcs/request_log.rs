//! Znode `pgha/requests`: the latest requests of operators. No rule reads it, so it is neither in a snapshot nor in the journal.

use std::time::Duration;

use pgha_client::operator::OperatorRequest;
use pgha_core::wire::Paths;
use pgha_zookeeper::{Access, Error, Lifetime, Link, Links, Query, Step};
use tokio::time::{sleep, timeout};

/// The oldest entries are dropped beyond this size, which holds about 300.
const MAX_BYTES: usize = 64 << 10;

/// An entry waits this long for ZooKeeper.
const GIVE_UP: Duration = Duration::from_secs(600);

/// After a failed write.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) fn path(paths: &Paths) -> String {
    format!("{}/requests", paths.own())
}

/// It shares the agent's session.
#[derive(Debug, Clone)]
pub(crate) struct RequestLog {
    pub(super) links: Links,
    pub(super) path: String,
    pub(super) access: Access,
}

impl RequestLog {
    /// The entries, oldest first. It waits for a server.
    pub(crate) async fn entries(&self) -> Result<Vec<OperatorRequest>, Error> {
        let link = self.link().await?;
        link.sync().await?;
        Ok(self.read(&link).await?.0)
    }

    /// Adds or replaces the entry of a request; unless `is_kept`, removes it. A repeated write changes nothing.
    pub(crate) async fn update(&self, request: &OperatorRequest, is_kept: bool) {
        let attempts = async {
            while self.try_update(request, is_kept).await.is_err() {
                sleep(PAUSE).await;
            }
        };
        if timeout(GIVE_UP, attempts).await.is_err() {
            tracing::warn!(action = request.action, "cannot record a request in ZooKeeper");
        }
    }

    async fn try_update(&self, request: &OperatorRequest, is_kept: bool) -> Result<(), Error> {
        let link = self.link().await?;
        let (mut entries, version) = self.read(&link).await?;
        entries.retain(|it| (it.at, &it.member) != (request.at, &request.member));
        entries.extend(is_kept.then(|| request.clone()));
        let (path, data) = (self.path.clone(), render(entries));
        let step = match version {
            None => Step::Create { path, data, lifetime: Lifetime::Persistent, access: self.access },
            version => Step::Set { path, data, version },
        };
        link.write(&[step]).await
    }

    async fn link(&self) -> Result<Link, Error> {
        self.links.clone().next().await.ok_or(Error::Lost)
    }

    /// Also returns the znode's version. Unparsable content counts as empty.
    async fn read(&self, link: &Link) -> Result<(Vec<OperatorRequest>, Option<i32>), Error> {
        let stored = link.read(&[Query::Data(self.path.clone())]).await?.pop().ok_or(Error::Lost)?.data()?;
        let Some((data, stat)) = stored else { return Ok((Vec::new(), None)) };
        Ok((serde_json::from_slice(&data).unwrap_or_default(), Some(stat.version)))
    }
}

/// The newest entries that fit.
fn render(mut entries: Vec<OperatorRequest>) -> Vec<u8> {
    entries.sort_by_key(|it| it.at);
    let mut rendered = (0..=entries.len()).filter_map(|first| serde_json::to_vec(&entries[first..]).ok());
    rendered.find(|data| data.len() <= MAX_BYTES).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_entries_stay_within_the_limit() {
        let entry = |second: i64| OperatorRequest {
            at: jiff::Timestamp::from_second(second).unwrap(),
            member: "db1".to_owned(),
            action: "x".repeat(1000),
            operator: None,
            credential: "password".to_owned(),
            address: "::1".to_owned(),
            status: None,
        };
        let data = render((0..70).rev().map(entry).collect());
        let kept: Vec<OperatorRequest> = serde_json::from_slice(&data).unwrap();
        assert!(data.len() <= MAX_BYTES && kept.len() > 50);
        assert_eq!(kept.last(), Some(&entry(69)));
    }
}
