//! Changes the members of the ZooKeeper ensemble by dynamic reconfiguration, which is atomic and restarts no server.

use pgha_zookeeper::{reconfiguration, reconfigured};

use crate::engine::apply::Run;
use crate::engine::gates::await_voters;
use crate::host::ensemble::Progress;
use crate::host::zookeeper::{read_ensemble, zookeeper_request};
use crate::output::event::Failure;
use crate::roles::planned_voters;

const STEP: &str = "reconfigure the ZooKeeper ensemble";

/// Makes the running servers of the inventory voters, and removes the others.
pub(crate) async fn reconfigure(run: &Run<'_>, progress: Progress) -> Result<(), Failure> {
    if run.plan.ensemble.is_none() {
        return Ok(());
    }
    let wanted = planned_voters(run.blueprint, run.facts);
    let (mut serving, mut reports) = (Vec::new(), Vec::new());
    for server in run.zookeepers() {
        let Some(ensemble) = read_ensemble(server).await? else { continue };
        let address = &server.host.cluster_address;
        // A server restarts with its new address before the ensemble is reconfigured.
        if progress == Progress::Underway && ensemble.voters.moved(&wanted).number_at(address).is_some() {
            return Ok(());
        }
        serving.push(address.clone());
        reports.push((server, ensemble));
    }
    // Such a server then reports that address, although the others still have the old one.
    let now = reports.into_iter().max_by_key(|(_, it)| it.voters.moved(&wanted).0.len());
    let Some((server, ensemble)) = now else { return Ok(()) };
    let voters = ensemble.voters.next(wanted, &serving, progress);
    if voters == ensemble.voters {
        return Ok(());
    }
    run.stage("ZooKeeper ensemble");
    let password = run.blueprint.secrets.get("zookeeper_password");
    let response =
        zookeeper_request(server, STEP, &reconfiguration(password, &voters.lines(), ensemble.version)).await?;
    reconfigured(&response)
        .map_err(|why| server.failure(STEP, format!("the ensemble keeps its current servers: {why}")))?;
    await_voters(server, STEP, &voters).await
}
