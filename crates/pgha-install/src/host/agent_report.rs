//! The part of a host's facts that its agent reports.

use std::collections::BTreeMap;
use std::time::Duration;

use pgha_client::Client;
use pgha_core::wire::{ClusterConfig, ClusterView, PatroniStatus, PghaStatus};

use crate::host::agent::{Agent, Reply};
use crate::ssh::{Session, SshError};

const TIMEOUT: Duration = Duration::from_secs(3);

/// An agent's answers. What it has not answered is absent.
#[derive(Debug, Default)]
pub(crate) struct AgentReport {
    /// Status codes of the health checks, by path without the slash.
    pub(crate) checks: BTreeMap<String, u16>,
    pub(crate) status: Option<PatroniStatus>,
    pub(crate) pgha: Option<PghaStatus>,
    pub(crate) cluster: Option<ClusterView>,
    /// Read only on the primary.
    pub(crate) config: Option<ClusterConfig>,
}

impl AgentReport {
    pub(crate) async fn collect(session: &Session) -> Result<Self, SshError> {
        let (mut agent, mut report) = (Agent::new(session, TIMEOUT), Self::default());
        for check in ["primary", "replica", "readiness"] {
            match agent.probe(&format!("/{check}")).await? {
                Reply::Answer(code) => _ = report.checks.insert(check.to_owned(), code),
                Reply::NotListening => return Ok(report),
                Reply::Failed => {}
            }
        }
        report.status = agent.query(Client::status).await?.answer();
        report.pgha = agent.query(Client::pgha).await?.answer();
        report.cluster = agent.query(Client::cluster).await?.answer();
        if report.is_primary() {
            report.config = agent.query(Client::config).await?.answer();
        }
        Ok(report)
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.checks.get("primary") == Some(&200)
    }
}
