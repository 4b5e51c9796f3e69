//! Other servers for ZooKeeper's ensemble. It takes a new list as a whole or not at all, and none of its servers is restarted for it.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pgha_zookeeper::{reconfiguration, reconfigured};

use crate::engine::apply::Run;
use crate::engine::gates::{ZOOKEEPER, asks_zookeeper};
use crate::host::ensemble::{Ensemble, Progress};
use crate::host::remote::Remote;
use crate::inventory::Role;
use crate::output::event::Failure;

const STEP: &str = "reconfigure the ZooKeeper ensemble";
/// How long the servers may take to know of each other what they have agreed on.
const PATIENCE: Duration = Duration::from_secs(15);

impl Run<'_> {
    /// Gives a vote to each server of the inventory that serves, and takes it from others.
    pub(crate) async fn reconfigure(&self, progress: Progress) -> Result<(), Failure> {
        if self.plan.ensemble.is_none() {
            return Ok(());
        }
        let mut serving = Vec::new();
        let mut now = None;
        for server in self.with(Role::Zookeeper) {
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
        let wanted = Ensemble { voters, lists_clients: false, ..ensemble };
        server.reconfigure(self.blueprint.secrets.get("zookeeper_password"), &wanted).await
    }
}

impl Remote<'_> {
    /// The ensemble that this host's server is part of, where that serves.
    pub(crate) async fn ensemble(&self) -> Result<Option<Ensemble>, Failure> {
        let output = self.run("check ZooKeeper", &asks_zookeeper("conf"), &[], Duration::from_secs(20)).await?;
        Ok(Ensemble::read(&output.stdout))
    }

    /// Asks this host's server for other servers in the place of those with this version, and waits until it has them.
    async fn reconfigure(&self, password: &str, wanted: &Ensemble) -> Result<(), Failure> {
        // The server ends the connection once it has answered.
        let script = format!("{ZOOKEEPER}\nzookeeper 30 | base64 -w0");
        let asked = reconfiguration(password, &wanted.voters.lines(), wanted.version);
        let output = self.run(STEP, &script, &asked, Duration::from_secs(60)).await?;
        let received = STANDARD.decode(output.stdout.trim()).unwrap_or_default();
        reconfigured(&received)
            .map_err(|why| self.failure(STEP, format!("the ensemble keeps its current servers: {why}")))?;
        let since = Instant::now();
        while since.elapsed() < PATIENCE {
            let now = self.ensemble().await?;
            if now.is_some_and(|now| now.voters == wanted.voters && !now.lists_clients) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Err(self.failure(STEP, "the ensemble does not list the requested servers after the reconfiguration"))
    }
}
