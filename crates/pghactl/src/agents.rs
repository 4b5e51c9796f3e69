//! Queries the agents in parallel, and records which of them did not respond.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use pgha_client::{Answer, Client, ClientError};
use pgha_core::types::name::{NodeName, SystemId};
use pgha_core::wire::rest::{MemberView, SiteStatus, ViewRole};
use pgha_core::wire::{ClusterView, MemberRole, PatroniStatus};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::failure::{Failure, Unanswered};
use crate::screen;
use crate::settings::{Credentials, Settings};
use crate::site;

/// How long the other agents are awaited after the first response.
const GRACE: Duration = Duration::from_millis(700);

/// The cluster, as the agent that knows it best sees it.
pub(crate) struct Snapshot {
    pub(crate) view: ClusterView,
    pub(crate) system_id: Option<SystemId>,
    /// Agents that gave no usable answer.
    pub(crate) unanswered: Vec<Unanswered>,
    /// No responding agent reaches ZooKeeper, so the view is the last known one.
    is_stale: bool,
}

impl Snapshot {
    /// Asks every agent for its view and takes that of the one that has heard from `ZooKeeper` last.
    pub(crate) async fn take(settings: &Settings) -> Result<Self, Failure> {
        let answers =
            ask_each(&settings.agents, |agent| async move { tokio::try_join!(agent.cluster(), agent.status()) });
        let mut unanswered = Vec::new();
        let mut best: Option<(ClusterView, PatroniStatus)> = None;
        let mut system_id = None;
        // Each agent reports its own lag behind the source, and the standby leader's stands for the site.
        let mut leader_site: Option<SiteStatus> = None;
        for (agent, answer) in answers.await {
            match answer {
                Err(error) => unanswered.push(error),
                Ok((view, _)) if is_other_cluster(settings, &view) => unanswered.push(Unanswered(format!(
                    "{agent}: this agent belongs to cluster `{}`: correct `agents` in pghactl.toml",
                    view.scope
                ))),
                Ok((view, status)) => {
                    system_id = system_id.or(status.database_system_identifier);
                    if status.role == MemberRole::StandbyLeader {
                        leader_site.clone_from(&view.pgha_site);
                    }
                    let older = best.as_ref().is_some_and(|(_, best)| best.dcs_last_seen >= status.dcs_last_seen);
                    if !older {
                        best = Some((view, status));
                    }
                }
            }
        }
        match best {
            Some((mut view, status)) => {
                view.pgha_site =
                    view.pgha_site.map(|site| leader_site.filter(|it| it.mode == site.mode).unwrap_or(site));
                Ok(Self { view, system_id, unanswered, is_stale: status.dcs_last_seen.is_none() })
            }
            None => Err(Failure::NoAnswer(unanswered)),
        }
    }

    /// Like [`Self::take`], but shows a frozen primary, which cannot update its znode, in the state `frozen`.
    pub(crate) async fn for_display(settings: &Settings) -> Result<Self, Failure> {
        let mut snapshot = Self::take(settings).await?;
        if snapshot.is_stale
            && let Some(leader) = snapshot.view.members.iter_mut().find(|member| member.role == ViewRole::Leader)
            && let Ok(agent) = agent_of(settings, leader)
            && let Ok(Ok(status)) = tokio::time::timeout(GRACE, agent.pgha()).await
            && status.is_frozen()
        {
            leader.state = status.code;
        }
        Ok(snapshot)
    }

    /// What the holder of the leader lock is called.
    pub(crate) fn leader_title(&self) -> &'static str {
        site::leader_title(self.view.is_standby_cluster())
    }

    /// The reasons not to rely on the view.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        const STALE: &str = "no responding agent reaches ZooKeeper, so this is the last known state; see `pghactl why`";
        self.unanswered.iter().map(ToString::to_string).chain(self.is_stale.then(|| STALE.to_owned()))
    }

    /// Prints the warnings on standard error.
    pub(crate) fn warn(&self) -> Result<(), Failure> {
        Ok(self.warnings().try_for_each(|warning| screen::warn(&warning))?)
    }

    /// The member of that name; the failure lists those there are.
    pub(crate) fn member(&self, name: &str) -> Result<&MemberView, Failure> {
        self.view.member(name).ok_or_else(|| {
            let names: Vec<&str> = self.view.members.iter().map(|member| member.name.as_str()).collect();
            Failure::Refused(format!(
                "`{name}` is not a member of cluster {}; its members are: {}",
                self.view.scope,
                if names.is_empty() { "none".to_owned() } else { names.join(", ") }
            ))
        })
    }
}

/// Whether an agent that is configured belongs to another cluster.
pub(crate) fn is_other_cluster(settings: &Settings, view: &ClusterView) -> bool {
    let expected = settings.cluster.as_deref();
    !view.scope.is_empty() && expected.is_some_and(|expected| expected != view.scope)
}

/// The agent of a member.
pub(crate) fn agent_of(settings: &Settings, member: &MemberView) -> Result<Client, Failure> {
    let address = member.agent().ok_or_else(|| {
        Failure::Refused(format!(
            "member {} has no valid agent address (api_url = {:?})",
            member.name,
            member.api_url.as_deref().unwrap_or_default()
        ))
    })?;
    Ok(settings.client(&address)?)
}

/// The agent of one member, or those of all, by name. With all come the configured agents that do not respond, because a member
/// that is down is not in the cluster's view.
pub(crate) async fn agents_of(
    settings: &Settings,
    member: Option<&NodeName>,
) -> Result<(BTreeMap<String, Client>, Vec<Unanswered>), Failure> {
    let snapshot = Snapshot::take(settings).await;
    let Some(name) = member else {
        let (members, unanswered) = snapshot.map(|it| (it.view.members, it.unanswered)).unwrap_or_default();
        return Ok((by_name(settings, &members), unanswered));
    };
    let agent = agent_of(settings, snapshot?.member(name.as_str())?)?;
    Ok((BTreeMap::from([(name.to_string(), agent)]), Vec::new()))
}

/// The agents of all members.
pub(crate) async fn every_agent(settings: &Settings) -> BTreeMap<String, Client> {
    by_name(settings, &Snapshot::take(settings).await.map(|it| it.view.members).unwrap_or_default())
}

/// Without members, the configured agents: each can still say why it knows of no cluster.
fn by_name(settings: &Settings, members: &[MemberView]) -> BTreeMap<String, Client> {
    let known: BTreeMap<String, Client> =
        members.iter().filter_map(|member| Some((member.name.clone(), agent_of(settings, member).ok()?))).collect();
    if known.is_empty() {
        let configured = settings.agents.iter();
        return configured.map(|agent| (agent.address().to_owned(), agent.clone())).collect();
    }
    known
}

/// Makes one call to every agent, all at once; the answers come in the agents' order.
pub(crate) async fn ask_each<T, F>(
    agents: &[Client],
    call: impl Fn(Client) -> F,
) -> Vec<(String, Result<T, Unanswered>)>
where
    T: Send + 'static,
    F: Future<Output = Result<T, ClientError>> + Send + 'static,
{
    let mut calls = JoinSet::new();
    for (index, agent) in agents.iter().enumerate() {
        let answer = call(agent.clone());
        calls.spawn(async move { (index, answer.await) });
    }
    let mut answers: Vec<Option<Result<T, ClientError>>> = agents.iter().map(|_| None).collect();
    let mut deadline: Option<Instant> = None;
    loop {
        let next = match deadline {
            None => calls.join_next().await,
            Some(end) => tokio::select! {
                next = calls.join_next() => next,
                () = sleep_until(end) => None,
            },
        };
        match next {
            None => break,
            Some(Ok((index, answer))) => {
                if answer.is_ok() && deadline.is_none() {
                    deadline = Some(Instant::now() + GRACE);
                }
                if let Some(place) = answers.get_mut(index) {
                    *place = Some(answer);
                }
            }
            // The call panicked; its place stays empty and the agent counts as not answering.
            Some(Err(_)) => {}
        }
    }
    let named = agents.iter().zip(answers).map(|(agent, answer)| {
        let answer = match answer {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(error)) => Err(Unanswered(error.to_string())),
            None => Err(Unanswered(format!("{}: no response within {GRACE:?} of another agent's", agent.address()))),
        };
        (agent.address().to_owned(), answer)
    });
    named.collect()
}

/// An agent that runs answers within this. Where none does, its port may be open all the same: systemd keeps it.
const PRESENCE: Duration = Duration::from_secs(2);

/// Sends a request that any agent can take: to `first`, then, as long as it cannot have been sent, to the others.
pub(crate) async fn ask_any<F>(
    first: Option<Client>,
    settings: &Settings,
    credentials: &Credentials,
    call: impl Fn(Client) -> F,
) -> Result<Answer, Failure>
where
    F: Future<Output = Result<Answer, ClientError>>,
{
    let first_address = first.as_ref().map(|agent| agent.address().to_owned());
    let others = settings.agents.iter().filter(|agent| Some(agent.address()) != first_address.as_deref());
    let mut unanswered = Vec::new();
    for agent in first.into_iter().chain(others.cloned()) {
        if tokio::time::timeout(PRESENCE, agent.pgha()).await.is_err() {
            let why = format!("no response within {PRESENCE:?}; check `systemctl status pgha-agent` on that host");
            unanswered.push(Unanswered(format!("{}: {why}", agent.address())));
            continue;
        }
        match call(credentials.give_to(agent)).await {
            Ok(answer) => return Ok(answer),
            Err(error) if error.was_not_sent() => unanswered.push(Unanswered(error.to_string())),
            Err(error) => return Err(error.into()),
        }
    }
    Err(Failure::NoAnswer(unanswered))
}
