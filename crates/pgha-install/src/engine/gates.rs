//! Gates: what must hold of a host, or of the whole cluster, before a run goes on.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use pgha_core::diagnostics::reason::Reason;
use pgha_core::wire::rest::{FindingView, PghaStatus};
use serde::Deserialize;

use crate::engine::catch_up::CatchUp;
use crate::host::remote::Remote;
use crate::inventory::model::{Host, REST_PORT, ZOOKEEPER_TLS_PORT};
use crate::output::event::Failure;
use crate::roles::paths::PGHACTL;
use crate::roles::units;
use crate::ssh::{Output, quote};

/// How long a ZooKeeper server may take to find its ensemble.
const ENSEMBLE_SECONDS: u32 = 90;
/// How long a member may take to be primary or to follow one. Time in which data is copied or recovered does not count.
const MEMBER: Duration = Duration::from_secs(90);
/// What a member may take when nothing was changed.
const MEMBER_SETTLED: Duration = Duration::from_secs(5);
/// Between two steps of a member that copies data, such as its start.
const STEP: Duration = Duration::from_secs(30);
/// For how long one look at a member asks again.
const LOOK_SECONDS: u32 = 3;
/// For how long a step of `pghactl` may be silent: Postgres may take that to start.
const RESTART: Duration = Duration::from_secs(600);

/// Codes of findings that tell of settings without effect.
const OF_SETTINGS: [&str; 5] =
    ["setting_left_out", "hba_refused", "file_refused", "start_refused", "configuration_refused"];

/// Succeeds where data of a member is copied or rewound.
const COPIES: &str = "pgrep -u postgres -x 'pg_basebackup|pg_rewind|pgbackrest' -a | grep -Eqv ' (server|info)$'";

/// How a host's ZooKeeper server is spoken with.
pub(crate) const ZOOKEEPER: &str = include_str!("../host/scripts/zookeeper.sh");

/// What a member is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberRole {
    Primary,
    Replica,
}

/// An agent's last decision, from `GET /pgha`. Only the code is the same in every release.
#[derive(Deserialize)]
struct Decision {
    code: String,
    reason: String,
}

impl Decision {
    /// Any other text, such as the status of the agent's unit, is a reason without a code.
    fn of(said: &str) -> Self {
        let text = if said.is_empty() { "the agent reports no status" } else { said };
        serde_json::from_str(said).unwrap_or_else(|_| Self { code: String::new(), reason: text.to_owned() })
    }

    /// Whether the member is waited for without a limit, because data is copied or what was copied is replayed.
    fn is_part_of(&self, copying: &Copying) -> bool {
        // What was copied replays WAL before it answers.
        if self.code == Reason::ReplayingArchive.code() || (self.code == Reason::Starting.code() && copying.goes_on()) {
            copying.note();
            return true;
        }
        self.code == Reason::WaitingForCluster.code() && copying.goes_on()
    }
}

/// When a member was last seen to copy data, and when a recovery last advanced: others wait for either.
#[derive(Debug, Default)]
pub(crate) struct Copying(Mutex<Option<Instant>>, Mutex<Option<Instant>>);

impl Copying {
    fn note(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn goes_on(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|last| last.elapsed() < STEP)
    }

    fn note_recovery(&self) {
        *self.1.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn recovery_goes_on(&self) -> bool {
        self.1.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|last| last.elapsed() < STEP)
    }
}

impl Remote<'_> {
    /// Waits until this server is part of an ensemble that serves.
    pub(crate) async fn await_zookeeper(&self) -> Result<(), Failure> {
        let step = "wait for ZooKeeper";
        let script = format!(
            "for i in $(seq {}); do if {}; then exit 0; fi; sleep 0.25; done; exit 1",
            ENSEMBLE_SECONDS * 4,
            serves_zookeeper()
        );
        let patience = Duration::from_secs(u64::from(ENSEMBLE_SECONDS) * 12);
        if self.run(step, &script, &[], patience).await?.ok() {
            return Ok(());
        }
        let cause = format!(
            "the server has no quorum; check that port 3888 is open between the ZooKeeper hosts{}",
            self.journal(units::ZOOKEEPER).await
        );
        Err(self.failure(step, cause))
    }

    /// Whether this server is part of an ensemble that serves, now.
    pub(crate) async fn serves_zookeeper(&self) -> Result<bool, Failure> {
        let looked = self.run("check ZooKeeper", &serves_zookeeper(), &[], Duration::from_secs(20)).await?;
        Ok(looked.ok())
    }

    /// An error where this member cannot connect to one of the ensemble's servers, by the port that its agent is about to use.
    pub(crate) async fn reaches(&self, servers: &[&Host]) -> Result<(), Failure> {
        let step = "check TLS access to ZooKeeper";
        for server in servers {
            let script = format!(
                "timeout 5 bash -c 'exec 3<>/dev/tcp/{}/{ZOOKEEPER_TLS_PORT}' 2>&1 || {{ echo no answer; exit 1; }}",
                server.cluster_address
            );
            let output = self.run(step, &script, &[], Duration::from_secs(20)).await?;
            if !output.ok() {
                return Err(Failure {
                    hint: Some("open that port between the hosts, like port 2181, and run again".to_owned()),
                    ..self
                        .failure(step, format!("port {ZOOKEEPER_TLS_PORT} of {}: {}", server.name, output.complaint()))
                });
            }
        }
        Ok(())
    }

    /// Waits until this member is the primary or follows one; tells what it does meanwhile.
    pub(crate) async fn await_member(
        &self,
        postgres_port: u16,
        settled: bool,
        copying: &Copying,
        tell: impl Fn(&str),
    ) -> Result<MemberRole, Failure> {
        let step = "wait for the member";
        let script = look_at_member(REST_PORT);
        let limit = if settled { MEMBER_SETTLED } else { MEMBER };
        let (mut waited, mut recovery) = (Duration::ZERO, None);
        loop {
            let began = Instant::now();
            let output = self.run(step, &script, &[], Duration::from_secs(60)).await?;
            let decision = match output.stdout.trim() {
                "primary" => return Ok(MemberRole::Primary),
                "replica" => return Ok(MemberRole::Replica),
                "copying" => {
                    copying.note();
                    tell("cloning or rewinding");
                    continue;
                }
                said => Decision::of(said),
            };
            tell(&decision.reason);
            if decision.is_part_of(copying) {
                continue;
            }
            waited += began.elapsed();
            let now = self.run(step, &look_at_recovery(postgres_port), &[], Duration::from_secs(20)).await?.stdout;
            // A recovery that crashes and starts over does not get any further.
            if recovery.as_ref().is_none_or(|furthest| now > *furthest) && recovery.replace(now).is_some() {
                copying.note_recovery();
            }
            if copying.recovery_goes_on() {
                waited = Duration::ZERO;
            }
            if waited >= limit {
                let cause = format!(
                    "neither primary nor replica after {} s: {}{}{}",
                    waited.as_secs(),
                    decision.reason,
                    self.journal(units::AGENT).await,
                    self.journal(units::POSTGRES).await
                );
                return Err(self.failure(step, cause));
            }
        }
    }

    /// Whether this member is neither primary nor standby, and copies nothing: its agent says so, or does not run. One that is slow to answer
    /// may be either.
    pub(crate) async fn is_useless(&self) -> Result<bool, Failure> {
        let script = format!(
            "for path in primary replica readiness; do \
             curl -sf -m 5 -o /dev/null http://127.0.0.1:{REST_PORT}/$path; case $? in 7|22) ;; *) exit 1 ;; esac; done; ! {COPIES}"
        );
        Ok(self.run("query the agent", &script, &[], Duration::from_secs(30)).await?.ok())
    }

    /// Waits until the cluster is whole, and stays so for a while: the members of `agents` answer, run and stream, and commits wait for a
    /// standby.
    pub(crate) async fn await_whole(
        &self,
        agents: &[String],
        limit: Duration,
        settle: Duration,
    ) -> Result<(), Failure> {
        let output = self.wait_while_catching_up(agents, limit, settle).await?;
        // A `pghactl` of before this run may not know the command: the host's own gate comes later.
        if output.ok() || output.status == 2 {
            return Ok(());
        }
        Err(Failure {
            hint: Some("the remaining hosts are unchanged; fix the problem and run again".to_owned()),
            ..self.failure("wait for a healthy cluster", output.complaint())
        })
    }

    /// Runs `pghactl wait`, and again for as long as a standby has come nearer to the primary meanwhile.
    async fn wait_while_catching_up(
        &self,
        agents: &[String],
        limit: Duration,
        settle: Duration,
    ) -> Result<Output, Failure> {
        let step = "wait for a healthy cluster";
        let wait = format!("{} wait --timeout {}s --settle {}s", pghactl(agents), limit.as_secs(), settle.as_secs());
        let lags = format!("curl -s -m 5 http://127.0.0.1:{REST_PORT}/cluster");
        let mut catch_up = CatchUp::default();
        catch_up.progresses(&self.run(step, &lags, &[], Duration::from_secs(20)).await?.stdout);
        loop {
            let output = self.run(step, &wait, &[], limit + Duration::from_secs(30)).await?;
            if output.ok()
                || output.status == 2
                || !catch_up.progresses(&self.run(step, &lags, &[], Duration::from_secs(20)).await?.stdout)
            {
                return Ok(output);
            }
        }
    }

    /// Waits until the agent knows that a changed setting waits for a restart of Postgres; one that comes to the same value does not.
    pub(crate) async fn await_pending(&self) -> Result<(), Failure> {
        let script = format!("for i in $(seq 40); do if {}; then exit 0; fi; sleep 0.25; done; exit 0", is_pending());
        self.run("wait for the member", &script, &[], Duration::from_secs(120)).await.map(drop)
    }

    /// Whether Postgres runs with old values until it is restarted.
    pub(crate) async fn is_pending(&self) -> Result<bool, Failure> {
        Ok(self.run("query the agent", &is_pending(), &[], Duration::from_secs(20)).await?.ok())
    }

    /// What the member's agent finds wrong.
    pub(crate) async fn findings(&self) -> Result<Vec<FindingView>, Failure> {
        let script = format!("curl -s -m 5 http://127.0.0.1:{REST_PORT}/pgha");
        let output = self.run("query the agent", &script, &[], Duration::from_secs(20)).await?;
        Ok(PghaStatus::parse(output.stdout.as_bytes()).map(|status| status.findings).unwrap_or_default())
    }

    /// An error where the member cannot use what it has been given; `before` are its findings of before.
    pub(crate) async fn takes_settings(&self, before: &[FindingView]) -> Result<(), Failure> {
        match newly_refused(before, &self.findings().await?) {
            Some(finding) => Err(Failure {
                hint: Some(format!("{}; the remaining hosts are unchanged", finding.advice)),
                ..self.failure("check that the member applied its settings", finding.text.clone())
            }),
            None => Ok(()),
        }
    }

    /// Has Postgres restarted where a changed setting waits for that, a standby taking over before a primary is, and waits until the
    /// cluster is whole again.
    pub(crate) async fn settle(&self, agents: &[String], tell: impl Fn(&str)) -> Result<(), Failure> {
        let script = format!("{} restart --cluster --pending --yes --wait 90s --settle 2s", pghactl(agents));
        let hear = |line: &str| {
            // For display only: `   3 s  db2: restarting (standby)`
            if let Some((_, step)) = line.split_once(" s  ") {
                tell(step);
            }
        };
        // `--wait` is a hard limit, and a standby may need longer to catch up.
        let mut output = self.wait_while_catching_up(agents, Duration::from_secs(90), Duration::ZERO).await?;
        if output.ok() || output.status == 2 {
            output = self.run_aloud("wait for a healthy cluster", &script, RESTART, hear).await?;
        }
        if output.ok() {
            return Ok(());
        }
        Err(Failure {
            hint: Some("the other hosts are unchanged; fix the problem or revert the change, and run again".to_owned()),
            ..self.failure("wait for a healthy cluster", output.complaint())
        })
    }
}

/// Succeeds where a ZooKeeper server has a quorum: only then does `srvr` answer with a mode.
fn serves_zookeeper() -> String {
    format!("{} | grep -q '^Mode: '", asks_zookeeper("srvr"))
}

/// Prints what the host's ZooKeeper server answers to a word.
pub(crate) fn asks_zookeeper(word: &str) -> String {
    format!("{{ {ZOOKEEPER}\necho {word} | zookeeper 2; }}")
}

/// Succeeds where a changed setting waits for a restart of Postgres.
fn is_pending() -> String {
    format!("curl -s -m 2 http://127.0.0.1:{REST_PORT}/patroni | grep -Eq '\"pending_restart\": ?true'")
}

fn pghactl(agents: &[String]) -> String {
    agents.iter().fold(PGHACTL.to_owned(), |text, agent| format!("{text} --agent {}", quote(agent)))
}

/// Prints the WAL segment that recovery is replaying, from the title of the startup process. Every standby has such a title, so it
/// counts only while PostgreSQL rejects connections (status 1 of `pg_isready`).
fn look_at_recovery(port: u16) -> String {
    format!(
        "runuser -u postgres -- pg_isready -q -h /var/run/postgresql -p {port}; [ $? = 1 ] && \
         pgrep -u postgres -a -x postgres | grep -Eo 'startup recovering [0-9A-F]{{24}}'"
    )
}

/// A finding about settings of whose kind there are more than before. A new agent may word the old ones differently.
fn newly_refused<'a>(before: &[FindingView], now: &'a [FindingView]) -> Option<&'a FindingView> {
    let count = |findings: &[FindingView], code: &str| findings.iter().filter(|finding| finding.code == code).count();
    let has_grown = |code: &str| OF_SETTINGS.contains(&code) && count(now, code) > count(before, code);
    let grown = now.iter().filter(|finding| has_grown(&finding.code));
    grown.min_by_key(|finding| before.iter().any(|old| old.text == finding.text))
}

/// Prints the role of the member whose agent has this port, or what it does instead. The clock ends the look, because each
/// question to an agent that is mute takes seconds. So does a count, because a host's clock may be set back.
fn look_at_member(port: u16) -> String {
    format!(
        "end=$(($(date +%s) + {LOOK_SECONDS})); for i in $(seq {}); do for role in primary replica; do \
         if curl -sf -m 2 -o /dev/null http://127.0.0.1:{port}/$role; then echo $role; exit 0; fi; done; \
         if curl -s -m 2 http://127.0.0.1:{port}/patroni | grep -Eq '\"replication_state\": ?\"streaming\"'; \
         then echo replica; exit 0; fi; \
         [ $(date +%s) -lt $end ] || break; sleep 0.25; done; \
         if {COPIES}; then echo copying; exit 0; fi; \
         curl -sf -m 2 http://127.0.0.1:{port}/pgha || systemctl show -P StatusText {}",
        LOOK_SECONDS * 4,
        units::AGENT
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_a_reason_decides_and_not_its_sentence() {
        let copying = Copying::default();
        let waits = |code: &str| Decision::of(&format!(r#"{{"code":"{code}","reason":"x"}}"#)).is_part_of(&copying);
        assert!(!Decision::of(&Reason::ReplayingArchive.to_string()).is_part_of(&copying));
        let codes = ["starting", "waiting_for_cluster", "replaying_archive", "starting", "waiting_for_cluster", "busy"];
        assert_eq!(codes.map(waits), [false, false, true, true, true, false]);
    }

    #[test]
    fn a_reworded_finding_is_not_new() {
        let findings = |texts: &[&str]| -> Vec<FindingView> {
            let finding = |text| serde_json::json!({ "code": "setting_left_out", "text": text, "advice": "", "since": "2026-01-01T00:00:00+00:00" });
            texts.iter().map(|text| serde_json::from_value(finding(text)).unwrap()).collect()
        };
        assert!(newly_refused(&findings(&["a"]), &findings(&["A"])).is_none());
        assert_eq!(newly_refused(&findings(&["a"]), &findings(&["a", "b"])).unwrap().text, "b");
    }

    /// The installer would give the host up, and tell nothing of the agent.
    #[test]
    fn a_look_at_an_agent_that_is_mute_ends_in_time() {
        let mute = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let script = look_at_member(mute.local_addr().unwrap().port());
        let begun = Instant::now();
        std::process::Command::new("sh").args(["-c", &script]).env("no_proxy", "*").output().unwrap();
        assert!(begun.elapsed() < Duration::from_secs(30), "{:?}", begun.elapsed());
        mute.set_nonblocking(true).unwrap();
        assert!(mute.accept().is_ok(), "nobody has asked");
    }
}
