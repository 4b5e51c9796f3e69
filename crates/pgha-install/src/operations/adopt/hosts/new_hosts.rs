//! The jobs on new hosts. Each is an ordinary run of the installer, or a request to the agents.

use std::time::Duration;

use pgha_core::config::REWIND_USER;
use pgha_core::wire::rest::{BackupBody, BackupState};
use pgha_core::wire::site;

use crate::engine::behavior::Place;
use crate::engine::command::context::Context;
use crate::engine::command::converge::{converge, converge_standby};
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::agents::{SiteAgents, SiteHosts};
use crate::engine::workflow::WorkflowError as _;
use crate::host::agent::{authorized, explain, keep_refusal};
use crate::host::poll::{Schedule, Verdict, poll};
use crate::host::sql::Psql;
use crate::operations::adopt::runs;
use crate::operations::adopt::setup::DRAIN_ROLES;
use crate::operations::adopt::sides::Job;
use crate::operations::adopt::task::Goal;
use crate::output::Reporter;
use crate::output::event::{Event, Failure, refusal};

/// Counts only while no agent reports the backup.
const BACKUP: Schedule = Schedule::timeout(Duration::from_secs(60), Duration::from_secs(1));

/// `source` is the source's primary, which only [`Job::Install`] needs.
pub(super) async fn run(
    context: &Context,
    goal: Goal,
    job: Job,
    source: Option<Place<'_>>,
    hosts: SiteHosts<'_>,
    reporter: &Reporter,
) -> Result<Outcome, CommandError> {
    // An earlier step may have saved secrets and certificates, so each run loads them again.
    match job {
        Job::Install => {
            Box::pin(converge_standby(context, &runs::blueprint(context)?, source, goal != Goal::Cutover)).await
        }
        Job::Apply => Box::pin(converge(context, &runs::blueprint(context)?)).await,
        Job::StartBackup | Job::AwaitBackup => {
            let failed = |it| CommandError::from_failure(Failure { step: "take a backup".to_owned(), ..it }, reporter);
            Box::pin(back_up(context, hosts, reporter)).await.map(|()| Outcome::Done(0)).map_err(failed)
        }
        Job::Forget => {
            let outcome = Box::pin(runs::finish(context)).await?;
            if matches!(outcome, Outcome::Done(_)) {
                Box::pin(clean_up(hosts, reporter)).await;
            }
            Ok(outcome)
        }
        // They run from the installation on.
        Job::StartServices | Job::StopServices => Ok(Outcome::Done(0)),
    }
}

/// The archive host makes the first backup after a promotion a full one, and may have begun that already.
async fn back_up(context: &Context, hosts: SiteHosts<'_>, reporter: &Reporter) -> Result<(), Failure> {
    let (mut agents, secrets, mut request, mut reported) = (SiteAgents::new(hosts), hosts.secrets, None, 0);
    let check = async || {
        context.check_interrupt().map_err(|_| refusal("interrupted", "run again to continue"))?;
        agents.observe().await;
        let known = request;
        let answer = agents.ask(async |client| {
            let client = authorized(client, secrets);
            keep_refusal(match known {
                Some(id) => client.backup_status(id).await,
                None => client.request_backup(BackupBody::default()).await,
            })
        });
        let status = match answer.await {
            Some(Ok(status)) => status,
            Some(Err(error)) => return Ok(Verdict::Pending(explain(error))),
            None => return Ok(Verdict::Pending("no agent answers".to_owned())),
        };
        request = Some(status.id);
        let percent = status.attempts.last().map_or(0, |attempt| attempt.percent / 10 * 10);
        if std::mem::replace(&mut reported, percent) < percent {
            reporter.report(&Event::Remark { text: format!("backup: {percent} %") });
        }
        let attempts = status.attempts.into_iter();
        Ok(match status.state {
            BackupState::Queued | BackupState::Running => Verdict::Advanced,
            BackupState::Succeeded => {
                Verdict::Passed(attempts.filter_map(|it| it.label).collect::<Vec<_>>().join(", "))
            }
            BackupState::Failed => Verdict::Failed(attempts.filter_map(|it| it.error).collect::<Vec<_>>().join("\n")),
        })
    };
    let labels = poll(BACKUP, check).await?;
    let labels = labels.map_err(|unmet| refusal(unmet.why, "the cluster serves; fix its backups, and run again"))?;
    reporter.report(&Event::Verified { what: format!("backup {labels}") });
    Ok(())
}

/// Drops the source's slot, which an agent that was restarted takes for an operator's, and revokes what the drain needed.
async fn clean_up(hosts: SiteHosts<'_>, reporter: &Reporter) {
    let (psql, slot) = (Psql::member(hosts.cluster).timeout(Duration::from_secs(30)), site::slot());
    let statements = format!(
        "SELECT 'REVOKE {DRAIN_ROLES} FROM {REWIND_USER}' WHERE NOT pg_is_in_recovery() \\gexec\n\
         SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{slot}';\n"
    );
    let mut agents = SiteAgents::new(hosts);
    agents.observe().await;
    for member in agents.answering() {
        if psql.run(member, "drop the slot", &statements).await.is_err() {
            let text = format!("{}: drop the replication slot {slot} if it still exists", member.name());
            reporter.report(&Event::Remark { text });
        }
    }
}
