//! Keeps the verbs that need this version's agents away from a cluster that has not been migrated from a version before 1.0.

use futures_util::future::join_all;
use pgha_inventory::model::Cluster;

use crate::host::facts::{Facts, FileFact};
use crate::host::files;
use crate::host::remote::Remote;
use crate::output::event::{Failure, refusal};
use crate::roles::migration;

/// The verbs that migrate a cluster or need no agent. An operator may need `reclaim` or `recover` before `apply` can work.
const EXEMPT: [&str; 5] = ["apply", "check", "destroy", "reclaim", "recover"];

/// A host that cannot be read is left to the verb, which reports it.
pub(super) async fn require_migrated(cluster: &Cluster, remotes: &[Remote<'_>], verb: &str) -> Result<(), Failure> {
    if EXEMPT.contains(&verb) {
        return Ok(());
    }
    let reads = remotes.iter().map(async |remote| {
        let files = files::read(&remote.session, &migration::EVIDENCE).await.unwrap_or_default();
        let fact = |(path, bytes)| (path, FileFact { text: String::from_utf8(bytes).ok(), ..FileFact::default() });
        (remote.name(), Facts { files: files.into_iter().map(fact).collect(), ..Facts::default() })
    });
    if !migration::is_needed(cluster, &join_all(reads).await.into_iter().collect()) {
        return Ok(());
    }
    Err(refusal(
        format!("`{verb}` is not possible until the cluster is migrated from its version before 1.0"),
        "run `pgha-install INVENTORY`, which migrates it with one planned stop \
         (see docs/guides/maintenance.md#upgrade-pgha)",
    ))
}
