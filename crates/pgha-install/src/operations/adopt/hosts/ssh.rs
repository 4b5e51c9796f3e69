//! Carries the engine's commands to the servers and the agents.

use std::time::Duration;

use pgha_client::{Client, ClientError};
use pgha_commands::adopt::{self, Action, Activity, Change, Inspect, SlotCopy, State};
use pgha_core::postgres::slot_files::SLOT_FILES;
use pgha_core::wire::rest::HoldBody;
use pgha_inventory::model::Cluster;
use pgha_inventory::{Adoption, SourceHost};
use pgha_ssh::HostLock;
use tokio::sync::Mutex;

use super::in_place::Beside;
use super::new_hosts;
use crate::engine::behavior::{Comparison, Kind, Manager, Place, Purpose};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::agents::{SiteAgents, SiteHosts};
use crate::engine::site::state::Site;
use crate::host::agent::{Agent, explain};
use crate::host::agents::{Agents, members};
use crate::host::lock::lock_all;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::operations::adopt::sides::{Findings, Job, Request, Sides};
use crate::operations::adopt::situation::no_primary;
use crate::operations::adopt::task::Goal;
use crate::operations::adopt::{runs, source};
use crate::output::Reporter;
use crate::output::event::{Event, Failure, refusal};
use crate::roles::Blueprint;
use crate::roles::postgres::names::{AGENT_UNIT, POSTGRES_UNIT};

const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The agent first waits for long transactions.
const HOLD_TIMEOUT: Duration = Duration::from_secs(120);
/// The host's own waits end earlier.
const ACTION_TIMEOUT: Duration = Duration::from_secs(900);

pub(in crate::operations::adopt) struct Ssh<'a> {
    pub(crate) context: &'a Context,
    pub(crate) blueprint: &'a Blueprint,
    pub(crate) adoption: &'a Adoption,
    pub(crate) goal: Goal,
    pub(crate) reporter: &'a Reporter,
    pub(crate) servers: &'a [(&'a Remote<'a>, adopt::Server)],
    /// The cluster's reachable hosts.
    pub(crate) site: SiteHosts<'a>,
    pub(crate) agents: Mutex<SiteAgents<'a>>,
    /// `None` with new hosts.
    pub(crate) beside: Option<Beside<'a>>,
}

impl Ssh<'_> {
    fn find(&self, name: &str) -> Result<(&Remote<'_>, adopt::Server), Failure> {
        let found = self.servers.iter().find(|(remote, _)| remote.host.name.as_str() == name);
        let found = found.map(|(remote, server)| (*remote, server.clone()));
        found.ok_or_else(|| refusal(format!("{name} is unreachable"), "start it, and run again"))
    }

    /// The reachable servers of the source.
    fn sources(&self) -> Vec<(&Remote<'_>, &SourceHost)> {
        self.adoption.hosts.iter().filter_map(|it| Some((self.find(it.host.name.as_str()).ok()?.0, it))).collect()
    }

    fn comparison(&self, primary: &str) -> Result<Comparison<'_>, Failure> {
        let SiteHosts { cluster, secrets, remotes, .. } = self.site;
        let own: Vec<Place<'_>> = members(remotes).map(|it| (it, Manager::Pgha { cluster, secrets })).collect();
        let source: Vec<Place<'_>> =
            self.sources().into_iter().map(|(it, entry)| (it, Manager::Source(entry))).collect();
        let (kind, old, new) =
            if self.goal == Goal::Back { (Kind::Return, own, source) } else { (Kind::Adoption, source, own) };
        let old = old.into_iter().find(|(remote, _)| remote.name() == primary);
        let old = old.ok_or_else(|| refusal(format!("the primary has moved to {primary}"), "run again"))?;
        Ok(Comparison { kind, cluster, old, new })
    }

    async fn source_primary(&self) -> Option<Place<'_>> {
        for (remote, entry) in self.sources() {
            if self.inspect(&remote.name()).await.is_ok_and(|state| state.activity == Activity::Primary) {
                return Some((remote, Manager::Source(entry)));
            }
        }
        None
    }

    /// Any agent can hold or release the clients of all balancers. Without a pooler they are not held.
    async fn ask_balancers(&self, send: impl AsyncFn(&Client) -> Result<(), ClientError>) -> Result<(), String> {
        if self.site.cluster.pooler.is_none() {
            return Ok(());
        }
        // Another agent would only wait for the same transaction again.
        let keep_conflict = async |client: &Client| match send(client).await {
            Err(error) if error.status() == Some(409) => Ok(Err(explain(error))),
            result => result.map(Ok),
        };
        self.observe().await;
        let mut agents = Agents::new(self.agents.lock().await.answering().into_iter(), HOLD_TIMEOUT);
        Box::pin(agents.send(self.site.secrets, keep_conflict)).await.map_err(|it| it.cause)?
    }
}

impl Sides for Ssh<'_> {
    async fn inspect(&self, server: &str) -> Result<State, Failure> {
        let (remote, server) = self.find(server)?;
        remote.ask("inspect the source", &Inspect(server), QUERY_TIMEOUT).await
    }

    async fn act(&self, server: &str, step: &str, action: Action) -> Result<adopt::Outcome, Failure> {
        let (remote, server) = self.find(server)?;
        remote.change(step, &Change { server, action }, ACTION_TIMEOUT).await
    }

    async fn is_primary(&self, server: &str) -> bool {
        let Ok((remote, _)) = self.find(server) else { return false };
        Box::pin(Agent::new(&remote.session, Duration::from_secs(2)).is_primary()).await.unwrap_or_default()
    }

    async fn logs(&self, server: &str) -> String {
        let Ok((remote, _)) = self.find(server) else { return String::new() };
        let agent = Box::pin(remote.journal(AGENT_UNIT)).await;
        agent + &Box::pin(remote.journal(POSTGRES_UNIT)).await
    }

    async fn observe(&self) -> Site {
        Box::pin(self.agents.lock().await.observe()).await
    }

    async fn request(&self, request: Request<'_>) -> Result<(), Failure> {
        let force = self.context.options.force;
        let sent = match request {
            Request::Site(request) => Box::pin(self.agents.lock().await.request(request)).await.map_err(|it| it.cause),
            Request::HoldClients => {
                self.ask_balancers(async |client| client.hold_source(HoldBody { force }).await).await
            }
            Request::ReleaseClients => self.ask_balancers(Client::release_source).await,
            Request::SwitchOver { head, members } => {
                let members = self.site.remotes.iter().filter(|it| members.contains(&it.host.name.as_str()));
                return Box::pin(super::in_place::switch_over(self.find(head)?.0, members, force)).await;
            }
            Request::Forget => return Box::pin(super::in_place::forget(self.site)).await,
        };
        sent.map_err(|cause| refusal(cause, "run again"))
    }

    async fn logical_slots(&self) -> Result<Vec<SlotCopy>, Failure> {
        let primary = self.agents.lock().await.answering().first().copied().ok_or_else(no_primary)?;
        let query = format!(
            "SELECT json_build_object('name', slot_name, 'read_at', pg_current_wal_flush_lsn() - '0/0',
                'restart_lsn', restart_lsn - '0/0', 'segment', substr(pg_walfile_name(restart_lsn + 1), 9),
                'state', state, 'snapshot', snapshot) FROM {SLOT_FILES}"
        );
        Box::pin(Psql::member(self.site.cluster).rows(primary, "read the logical slots", &query)).await
    }

    async fn lock_cluster(&self) -> Result<Vec<HostLock>, Failure> {
        Box::pin(lock(self.context, self.site.remotes)).await
    }

    async fn check(&self) -> Result<Findings, CommandError> {
        let survey = Box::pin(source::check(self.site.cluster, &self.sources(), self.site.remotes)).await;
        let survey = survey.map_err(|blockers| {
            for blocker in blockers {
                self.reporter.report(&Event::Failed(blocker));
            }
            CommandError::Stopped(Outcome::Failed)
        })?;
        match &self.beside {
            Some(beside) => Box::pin(beside.check()).await.map_err(CommandError::Stopped)?,
            None => Box::pin(runs::check_and_save(self.context, self.blueprint)).await?,
        }
        let readers = survey.servers.iter().flat_map(source::dcs_readers);
        Ok(Findings {
            bytes: survey.primary().map(|primary| primary.postgres.bytes),
            slots: super::in_place::member_slots(&survey),
            dcs_readers: readers.map(|it| format!("{}; {}", it.what, it.remedy)).collect(),
        })
    }

    async fn compare(&self, primary: &str) -> Result<(), Failure> {
        let (comparison, options) = (self.comparison(primary)?, &self.context.options);
        let purpose = match self.goal {
            _ if options.read_only => Purpose::Plan,
            Goal::Prepare => Purpose::Preview,
            _ => Purpose::Move,
        };
        // In place, the run has locked them all.
        let _locks = if self.beside.is_none() { self.lock_cluster().await? } else { Vec::new() };
        Box::pin(comparison.run(purpose, &options.acceptance, self.reporter)).await
    }

    async fn compare_access(&self, primary: &str) -> Result<(), Failure> {
        let (comparison, options) = (self.comparison(primary)?, &self.context.options);
        let purpose = if options.read_only { Purpose::Plan } else { Purpose::Move };
        Box::pin(comparison.run_for_access(purpose, &options.acceptance, self.reporter)).await
    }

    async fn run(&self, job: Job) -> Result<Outcome, CommandError> {
        let context = self.context;
        if let Some(beside) = &self.beside {
            let result = Box::pin(beside.run(job, &|dangers| context.confirm(dangers))).await;
            return Ok(result.err().unwrap_or(Outcome::Done(0)));
        }
        let source = if job == Job::Install { Box::pin(self.source_primary()).await } else { None };
        Box::pin(new_hosts::run(context, self.goal, job, source, self.site, self.reporter)).await
    }
}

/// `source` is `None` for a member that is not part of the source.
pub(in crate::operations::adopt) fn server(
    cluster: &Cluster,
    remote: &Remote<'_>,
    source: Option<&SourceHost>,
    data_dir: &str,
) -> adopt::Server {
    adopt::Server {
        data_dir: data_dir.into(),
        bin_dir: cluster.bin_dir(remote.host).into(),
        manager: source.map(|source| adopt::Manager {
            unit: source.unit.clone(),
            config_file: source.config_file.clone().into(),
            patroni_config: source.patroni_config.clone().map(Into::into),
        }),
        link: cluster.adoption_in_place().map(|_| cluster.data_dir(remote.host).into()),
    }
}

/// Locks the hosts until the result is dropped. A read-only run takes no locks.
pub(in crate::operations::adopt) async fn lock(
    context: &Context,
    remotes: &[Remote<'_>],
) -> Result<Vec<HostLock>, Failure> {
    let remotes = remotes.iter().filter(|_| !context.options.read_only).collect();
    let locks = lock_all(remotes, &context.operator, |remote, why| context.remark(format!("{}: {why}", remote.name())));
    locks.await.map_err(|mut failures| failures.remove(0))
}
