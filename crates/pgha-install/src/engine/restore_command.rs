//! Runs `pgha-agent restore` on a member, and parses its answers.

use std::time::Duration;

use pgha_core::restore::{Answer, CopyState, DatabaseDrop, Phase, Plan, Purpose, Refusal, Request, TestResult};
use pgha_ssh::{Output, quote};
use serde::de::DeserializeOwned;

use crate::host::manifest::Manifest;
use crate::host::operation::Operation;
use crate::host::remote::Remote;
use crate::host::scripts::PREPARE_COPY;
use crate::host::shell::Shell;
use crate::host::sql::AS_POSTGRES;
use crate::output::event::Failure;
use crate::resource::{Change, ChangeKind};
use crate::roles::postgres::names::{AGENT_BINARY, AGENT_UNIT};

/// Restores the requested copy and keeps it readable.
pub(crate) const WORKER_UNIT: &str = "pgha-restore.service";
pub(crate) const TEST_UNIT: &str = "pgha-restore-test.service";
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// For commands that read the repository, stop PostgreSQL or delete data. It counts from their last progress.
const WORK_TIMEOUT: Duration = Duration::from_secs(600);

/// A member's restored copy and its last restore test.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub(crate) state: Option<CopyState>,
    pub(crate) last_test: Option<TestResult>,
}

impl Copies {
    /// The command whose output [`Self::parse`] reads.
    pub(crate) fn command() -> String {
        format!("{} && {}", command(&["status"]), command(&["last-test"]))
    }

    pub(crate) fn parse(stdout: &str) -> Option<Self> {
        let (state, last_test) = stdout.trim().split_once('\n')?;
        Some(Self { state: answer(state)?.ok()?, last_test: answer(last_test)?.ok()? })
    }

    /// The copy that an operator has requested, unless it has become the member's data.
    pub(crate) fn requested(&self) -> Option<&CopyState> {
        self.state.as_ref().filter(|copy| copy.purpose == Purpose::Restore && copy.phase != Phase::Installed)
    }
}

fn words(arguments: &[impl AsRef<str>]) -> impl Iterator<Item = &str> {
    AS_POSTGRES.into_iter().chain([AGENT_BINARY, "restore"]).chain(arguments.iter().map(AsRef::as_ref))
}

fn command(arguments: &[impl AsRef<str>]) -> String {
    format!("cd / && {}", words(arguments).map(quote).collect::<Vec<_>>().join(" "))
}

fn with_request(subcommand: &str, request: &Request) -> Vec<String> {
    [subcommand.to_owned()].into_iter().chain(request.arguments()).collect()
}

fn answer<T: DeserializeOwned>(stdout: &str) -> Option<Result<T, Refusal>> {
    serde_json::from_str::<Answer<T>>(stdout).ok().map(Result::from)
}

/// Removes the copy of a host that is uninstalled, if its release can have one. A failure does not stop the uninstallation.
pub(crate) fn removal_on_uninstall(manifests: &[Manifest]) -> Option<Change> {
    let has_worker = manifests.iter().flat_map(|it| it.resources.keys()).any(|id| id.ends_with(WORKER_UNIT));
    let script = format!("systemctl stop 'pgha-restore*' 'pgha-upgrade-rehearsal*'; {} || true", command(&["remove"]));
    let summary = "remove the side copy, if there is one".to_owned();
    let operation = Operation::RunScript { summary, script, unit: None, timeout: WORK_TIMEOUT };
    has_worker.then(|| Change::new(ChangeKind::Remove, operation))
}

/// `None` if the member cannot tell.
pub(crate) async fn read_copies(remote: &Remote<'_>) -> Option<Copies> {
    Copies::parse(&remote.session.run(&Copies::command(), &[], READ_TIMEOUT).await.ok()?.stdout)
}

pub(crate) async fn poll_copy(
    remote: &Remote<'_>,
    shell: &mut Shell<'_>,
    step: &str,
) -> Result<Option<CopyState>, Failure> {
    let output = shell.run(&format!("{} 2>&1", command(&["status"])), READ_TIMEOUT).await?;
    parse_answer(remote, step, &output)?.map_err(|refusal| refusal_failure(remote, step, &refusal))
}

pub(crate) async fn plan_copy(
    remote: &Remote<'_>,
    step: &str,
    request: &Request,
) -> Result<Result<Plan, Refusal>, Failure> {
    run_restore(remote, step, &command(&with_request("plan", request))).await
}

/// Searches the archive for the last drop of a database.
pub(crate) async fn find_drop(
    remote: &Remote<'_>,
    step: &str,
    database: &str,
    on_progress: impl Fn(&str),
) -> Result<DatabaseDrop, Failure> {
    let script = command(&["find-drop", &format!("--database={database}")]);
    let output = remote.run_streaming(step, &script, WORK_TIMEOUT, on_progress).await?;
    parse_answer(remote, step, &output)?.map_err(|refusal| refusal_failure(remote, step, &refusal))
}

/// Starts or resumes the work on a copy. For one in place, it stops the member first.
pub(crate) async fn request_copy(
    remote: &Remote<'_>,
    step: &str,
    request: &Request,
) -> Result<Result<CopyState, Refusal>, Failure> {
    let (arguments, stopped) = (with_request("prepare", request), if request.in_place { AGENT_UNIT } else { "" });
    let script = PREPARE_COPY.command([WORKER_UNIT, stopped].into_iter().chain(words(&arguments)));
    run_restore(remote, step, &format!("cd /\n{script}")).await
}

/// Makes all tables of a ready side copy readable, and returns whether that ended its recovery.
pub(crate) async fn release_copy_locks(remote: &Remote<'_>, step: &str) -> Result<bool, Failure> {
    run_restore(remote, step, &command(&["release-locks"]))
        .await?
        .map_err(|refusal| refusal_failure(remote, step, &refusal))
}

/// A member whose data the copy has replaced then clones the primary.
pub(crate) async fn remove_copy(remote: &Remote<'_>, step: &str, copy: &CopyState) -> Result<(), Failure> {
    let removed = run_restore::<bool>(remote, step, &command(&["remove"])).await?;
    removed.map_err(|refusal| refusal_failure(remote, step, &refusal))?;
    restart_agent_after(remote, step, &copy.plan.request).await
}

/// Starts the agent that a request in place has stopped.
pub(crate) async fn restart_agent_after(remote: &Remote<'_>, step: &str, request: &Request) -> Result<(), Failure> {
    if request.in_place { remote.run_checked(step, &format!("systemctl start {AGENT_UNIT}")).await } else { Ok(()) }
}

pub(crate) fn refusal_failure(remote: &Remote<'_>, step: &str, refusal: &Refusal) -> Failure {
    Failure { host: Some(remote.name()), step: step.to_owned(), cause: refusal.to_string(), hint: None }
}

async fn run_restore<T: DeserializeOwned>(
    remote: &Remote<'_>,
    step: &str,
    script: &str,
) -> Result<Result<T, Refusal>, Failure> {
    parse_answer(remote, step, &remote.run_streaming(step, script, WORK_TIMEOUT, |_| {}).await?)
}

fn parse_answer<T: DeserializeOwned>(
    remote: &Remote<'_>,
    step: &str,
    output: &Output,
) -> Result<Result<T, Refusal>, Failure> {
    answer(output.stdout.trim().lines().last().unwrap_or_default())
        .ok_or_else(|| remote.failure(step, output.error_summary()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::process::Command;

    use pgha_core::restore::Target;

    use super::*;

    #[test]
    fn the_name_of_a_restore_point_stays_one_argument() {
        let request = Request::to(Target::name("it's $(here); -x").unwrap());
        let words = shlex::split(&command(&with_request("plan", &request))).unwrap();
        assert_eq!(words[words.len() - 2..], ["plan", "--name=it's $(here); -x"]);
    }

    #[test]
    fn a_refused_request_in_place_restarts_the_agent_and_starts_no_worker() {
        let directory = tempfile::tempdir().unwrap();
        let systemctl = directory.path().join("systemctl");
        std::fs::write(&systemctl, "#!/bin/sh\necho \"$@\"\n").unwrap();
        std::fs::set_permissions(&systemctl, std::fs::Permissions::from_mode(0o755)).unwrap();
        let run = |stopped: &str, answer: &str| {
            let script = PREPARE_COPY.command(["worker", stopped, "/bin/sh", "-c", answer]);
            let output = Command::new("/bin/sh").args(["-c", &script]).env("PATH", directory.path()).output().unwrap();
            String::from_utf8(output.stdout).unwrap()
        };
        assert_eq!(run("", "echo ok"), "start worker\nok\n");
        assert_eq!(run("", "echo no; exit 1"), "no\n");
        assert_eq!(run("agent", "echo ok"), "stop agent\nstart worker\nok\n");
        assert_eq!(run("agent", "echo no; exit 1"), "stop agent\nstart agent\nno\n");
    }
}
