//! Restricts the ACLs of the cluster's znodes to its members. Any client that could delete the leader lock could cause
//! a failover.

use std::sync::Arc;
use std::time::Duration;

use pgha_core::wire::{Paths, Znode};
use pgha_zookeeper::{Answer, Error, Link, Links, Query};

use super::request_log;
use super::tree::ancestors;

/// How often to look for znodes that other programs have created.
const INTERVAL: Duration = Duration::from_secs(600);

/// Restricts znodes that were created with open ACLs, or before the members had certificates. Runs as long as the
/// client.
pub(super) async fn restrict(mut links: Links, paths: Arc<Paths>) {
    while let Some(link) = links.next().await {
        match restrict_tree(&link, &paths).await {
            Ok(()) | Err(Error::Lost) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot restrict the ACLs of all znodes of this cluster to its members");
            }
        }
        tokio::select! {
            () = link.gone() => {}
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

async fn restrict_tree(link: &Link, paths: &Paths) -> Result<(), Error> {
    let (own, members) = (paths.own(), paths.members());
    let announced = match &link.read(&[Query::Children(members.clone())]).await?[..] {
        [Answer::Children(names)] => names.iter().map(|name| format!("{members}/{name}")).collect(),
        _ => Vec::new(),
    };
    let shared = Znode::SHARED.iter().map(|znode| paths.of(znode)).chain([request_log::path(paths)]);
    for path in ancestors(&own).chain(["/".to_owned(), own.clone(), members]).chain(shared).chain(announced) {
        link.close(&path).await?;
    }
    Ok(())
}
