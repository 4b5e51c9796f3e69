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
        let mut serving = Vec::new();
        let mut now = None;
        for server in self.with(HealthCheck::Quorum) {
            if let Some(ensemble) = server.ensemble().await? {
                serving.push(server.host.cluster_address.as_str());
                now = Some((server, ensemble));
            }
        }
        let Some((server, ensemble)) = now else { return Ok(()) };
        let voters = ensemble.voters.next(self.blueprint.voters(self.facts), &serving, progress);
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
