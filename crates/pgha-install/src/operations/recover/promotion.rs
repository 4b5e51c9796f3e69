//! Forces a failover to the most advanced survivor, unless the last leader resumes by itself.
//!
//! The agent does the rest: it waits out the old lease, replays the archive, and skips timeline IDs that may be taken.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use pgha_client::Client;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::PghaStatus;

use super::survey;
use crate::engine::stages::Hosts;
use crate::host::agent::Agent;
use crate::host::poll::{Schedule, Verdict, poll};
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::postgres::names::{AGENT_UNIT, PGHACTL};

const STEP: &str = "choose the primary";
const UNREPLAYED: &str = "it has not read all of its WAL yet";
const SCHEDULE: Schedule = Schedule::timeout(Duration::from_secs(120), Duration::from_secs(1));
/// The agent ends a failover request that makes no progress much sooner.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(3600);

/// A member's part in the election.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Standing {
    leads: bool,
    /// It is eligible, and waits for an operator's choice.
    waits: bool,
    position: Option<(Timeline, Lsn)>,
    /// The position is that of all WAL on its disk.
    is_complete: bool,
    /// Read only for a comparison. While it advances, the timeline may still change.
    replayed: Option<Lsn>,
}

impl Standing {
    fn of(status: &PghaStatus) -> Self {
        Self {
            leads: status.lease_ms.is_some_and(|left| left > 0),
            waits: status.code == Reason::RecordsLost { awaited: String::new() }.code(),
            position: status.timeline.zip(status.position),
            is_complete: status.position_complete,
            replayed: None,
        }
    }

    /// Corrects the agent's timeline with the result of [`survey::replayed`].
    fn confirmed(self, replayed: Option<(Timeline, Lsn)>) -> Self {
        let Some((timeline, lsn)) = replayed else { return Self { is_complete: false, ..self } };
        let position = self.position.map(|(reported, received)| (reported.max(timeline), received.max(lsn)));
        Self { position, replayed: Some(lsn), ..self }
    }

    fn has_advanced(&self, before: &Self) -> bool {
        before.is_complete == self.is_complete
            && before.position.is_some()
            && (self.position > before.position || self.replayed > before.replayed)
    }
}

/// The index of the member to promote. A former primary may have more WAL on an older timeline, so the timeline comes first.
fn choose(members: &[Standing], named: Option<usize>) -> Option<usize> {
    let are_comparable = members.len() == 1 || members.iter().all(|it| it.is_complete);
    let best = members.iter().enumerate().max_by_key(|(_, it)| (it.position, it.waits)).map(|(index, _)| index);
    named.or(best.filter(|_| are_comparable)).filter(|index| members[*index].waits)
}

/// Waits until a member's agent is connected to ZooKeeper.
pub(super) async fn await_ensemble(member: &Remote<'_>) -> Result<(), Failure> {
    let (step, mut agent) = ("connect to the new ensemble", Agent::new(&member.session, Duration::from_secs(3)));
    let check = async || {
        let status = agent.query(Client::status).await.map_err(|error| member.broken(step, &error))?.answer();
        Ok(if status.is_some_and(|it| it.dcs_last_seen.is_some()) { Verdict::Passed(()) } else { Verdict::Pending(()) })
    };
    if poll(SCHEDULE, check).await?.is_ok() {
        return Ok(());
    }
    Err(member.failure(step, format!("the agent does not reach ZooKeeper{}", member.journal(AGENT_UNIT).await)))
}

/// A standby leader holds the lock without a lease.
async fn has_standby_leader(members: &[&Remote<'_>]) -> bool {
    let queries = members.iter().map(|member| async move {
        Agent::new(&member.session, Duration::from_secs(3)).query(Client::site).await.ok()?.answer()?.standby_leader
    });
    join_all(queries).await.iter().any(Option::is_some)
}

/// Returns once a member holds the leader lock.
pub(super) async fn ensure_primary(
    hosts: &Hosts<'_>,
    members: &[&Remote<'_>],
    candidate: Option<&str>,
) -> Result<(), Failure> {
    let named = members.iter().position(|member| Some(member.host.name.as_str()) == candidate);
    let mut before: Vec<Standing> = Vec::new();
    let check = async || {
        let answers = try_join_all(members.iter().map(|member| survey::status(member))).await?;
        let mut now: Vec<Standing> =
            answers.iter().map(|it| it.as_ref().map(Standing::of).unwrap_or_default()).collect();
        let is_standby = answers.iter().flatten().filter_map(|it| it.site.as_ref()).any(|site| site.mode.is_standby());
        if now.iter().any(|it| it.leads) || (is_standby && has_standby_leader(members).await) {
            return Ok(Verdict::Passed(None));
        }
        let mut reasons = Vec::new();
        // The reason of one that waits asks for the lost members, and for the failover that follows here.
        for ((member, answer), _) in members.iter().zip(&answers).zip(&now).filter(|(_, it)| !it.waits) {
            let reason = answer.as_ref().map_or("the agent does not answer", |it| it.reason.as_str());
            hosts.report_wait(member, STEP, reason);
            reasons.push(format!("{}: {reason}", member.name()));
        }
        if named.is_none() && members.len() > 1 {
            let replaying = members.iter().zip(&now).filter(|(_, it)| it.waits && !it.is_complete);
            for (member, _) in replaying {
                hosts.report_wait(member, STEP, UNREPLAYED);
                reasons.push(format!("{}: {UNREPLAYED}", member.name()));
            }
            for (member, standing) in members.iter().zip(&mut now).filter(|(_, it)| it.is_complete) {
                let replayed = survey::replayed(member, &hosts.blueprint.cluster).await?;
                reasons.extend(replayed.as_ref().err().map(|why| format!("{}: {why}", member.name())));
                *standing = standing.confirmed(replayed.ok());
            }
        }
        let replays = now.iter().zip(&before).any(|(now, before)| now.has_advanced(before));
        // The same choice twice leaves the last leader time to resume.
        let chosen = choose(&now, named).filter(|index| !before.is_empty() && choose(&before, named) == Some(*index));
        before = now;
        Ok(match chosen {
            _ if replays => Verdict::Advanced,
            Some(index) => Verdict::Passed(Some(index)),
            None => Verdict::Pending(reasons.join("\n")),
        })
    };
    let chosen = poll(SCHEDULE, check).await?.map_err(|unmet| Failure {
        host: None,
        step: STEP.to_owned(),
        cause: format!("the most advanced member is unknown or cannot be promoted:\n{}", unmet.why),
        hint: Some("fix the cause and run again, or name a member with --candidate and lose what it lacks".to_owned()),
    })?;
    let Some(member) = chosen.map(|index| members[index]) else { return Ok(()) };
    let (step, command) = ("promote", format!("{PGHACTL} failover --yes --candidate {}", member.name()));
    let promote = async {
        let output = member.run(step, &command, &[], FAILOVER_TIMEOUT).await?;
        if output.ok() {
            return Ok(());
        }
        Err(member.failure(step, format!("{}{}", output.error_summary(), member.journal(AGENT_UNIT).await)))
    };
    hosts.timed_step(member, step, promote).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(timeline: u32, lsn: u64) -> Standing {
        Standing {
            leads: false,
            waits: true,
            position: Some((Timeline(timeline), Lsn(lsn))),
            is_complete: true,
            replayed: None,
        }
    }

    #[test]
    fn a_standby_whose_control_file_lags_is_not_passed_over() {
        let lagging = |timeline, lsn| at(1, 9).confirmed(Some((Timeline(timeline), Lsn(lsn))));
        assert_eq!(choose(&[at(2, 6), lagging(2, 9)], None), Some(1));
        assert_eq!(choose(&[at(2, 6), at(1, 9).confirmed(None)], None), None);
        assert!(lagging(1, 3).has_advanced(&lagging(1, 2)), "it may yet replay a timeline switch");
        assert!(!lagging(1, 3).has_advanced(&lagging(1, 3)));
    }

    #[test]
    fn only_an_operator_passes_over_a_member_that_may_have_more_commits() {
        assert_eq!(choose(&[at(2, 6), at(2, 5), at(1, 9)], None), Some(0));
        let (ineligible, replaying) =
            (Standing { waits: false, ..at(2, 6) }, Standing { is_complete: false, ..at(2, 1) });
        for other in [ineligible, replaying, Standing::default()] {
            assert_eq!(choose(&[at(2, 5), other], None), None);
            assert_eq!(choose(&[at(2, 5), other], Some(0)), Some(0));
        }
        assert_eq!(choose(&[at(2, 6), ineligible], None), Some(0));
        assert_eq!(choose(&[replaying], None), Some(0));
    }
}
