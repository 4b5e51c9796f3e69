//! Changes the members of the ZooKeeper ensemble by dynamic reconfiguration, which is atomic and restarts no server.

use pgha_zookeeper::{reconfiguration, reconfigured};

use crate::engine::apply::Run;
use crate::host::ensemble::Progress;
use crate::output::event::Failure;
use crate::roles::HealthCheck;

const STEP: &str = "reconfigure the ZooKeeper ensemble";

impl Run<'_> {
    /// Makes the running servers of the inventory voters, and removes the others.
    pub(crate) async fn reconfigure(&self, progress: Progress) -> Result<(), Failure> {
        if self.plan.ensemble.is_none() {
            return Ok(());
        }
        let wanted = self.blueprint.voters(self.facts);
        let (mut serving, mut reports) = (Vec::new(), Vec::new());
        for server in self.with(HealthCheck::Quorum) {
            let Some(ensemble) = server.ensemble().await? else { continue };
            let address = server.host.cluster_address.as_str();
            // A server restarts with its new address before the ensemble is reconfigured.
            if progress == Progress::Underway && ensemble.voters.moved(&wanted).number_at(address).is_some() {
                return Ok(());
            }
            serving.push(address);
            reports.push((server, ensemble));
        }
        // Such a server then reports that address, although the others still have the old one.
        let now = reports.into_iter().max_by_key(|(_, it)| it.voters.moved(&wanted).0.len());
        let Some((server, ensemble)) = now else { return Ok(()) };
        let voters = ensemble.voters.next(wanted, &serving, progress);
        if voters == ensemble.voters && !ensemble.lists_clients {
            return Ok(());
        }
        self.stage("ZooKeeper ensemble");
        let password = self.blueprint.secrets.get("zookeeper_password");
        let response =
            server.zookeeper_request(STEP, &reconfiguration(password, &voters.lines(), ensemble.version)).await?;
        reconfigured(&response)
            .map_err(|why| server.failure(STEP, format!("the ensemble keeps its current servers: {why}")))?;
        server.await_voters(STEP, &voters).await
    }
}
