//! A cluster with a real pgBackRest repository, and the commands of `pgha-agent restore`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use pgha_core::restore::{Answer, CopyState, Phase, Refusal, Request};
use serde::de::DeserializeOwned;

use super::SOON;
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::server::require_pgbackrest;
use crate::world::{MemberProcess, World};

/// An encrypted repository that all members reach as a directory.
pub(crate) struct Repository {
    pub(crate) path: PathBuf,
}

/// Returns the primary and the standbys, which are streaming. The stanza exists, and has no backup.
pub(crate) async fn cluster(names: &[&str]) -> (World, Repository, String, Vec<String>) {
    require_pgbackrest();
    let mut world = World::new();
    let repository = Repository { path: world.archive() };
    for name in names {
        repository.add_member(&mut world, name);
        world.member(name).start();
    }
    let primary = world.await_primary(&[], SOON).await;
    pgbackrest(world.member(&primary), &["stanza-create"]);
    let standbys: Vec<&str> = names.iter().copied().filter(|name| *name != primary).collect();
    world.await_standbys(&standbys, 2 * SOON).await;
    let standbys = standbys.into_iter().map(str::to_owned).collect();
    (world, repository, primary, standbys)
}

impl Repository {
    /// A member that archives to it; not started yet.
    pub(crate) fn add_member(&self, world: &mut World, name: &str) {
        world.add(name);
        let member = world.member(name);
        let (dir, repository, port) = (member.dir.display(), self.path.display(), member.postgres_port);
        let config = format!(
            "[global]\nrepo1-path={repository}\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=right\nrepo1-bundle=y\n\
             repo1-retention-full=9\ncompress-type=lz4\nstart-fast=y\nlock-path={dir}/run\nspool-path={dir}/run\n\
             log-level-file=off\n[test]\npg1-path={dir}/data\npg1-port={port}\npg1-socket-path={dir}/run\n"
        );
        write_for_postgres(&member.dir.join("pgbackrest.conf"), &config);
        member.edit(|text| {
            let kind = format!("kind = \"pgbackrest\"\nstanza = \"test\"\nconfig = \"{dir}/pgbackrest.conf\"");
            let text =
                text.replace("[postgres.parameters]", "[postgres.parameters]\nmax_prepared_transactions = \"2\"");
            text.replace("kind = \"directory\"", &kind).replace(&format!("path = \"{repository}\""), "")
        });
    }

    /// Takes a full backup, and returns its directory.
    pub(crate) fn backup(&self, primary: &MemberProcess) -> PathBuf {
        pgbackrest(primary, &["--type=full", "backup"]);
        self.path.join("backup/test/latest").canonicalize().unwrap()
    }

    /// Takes a full backup as the archive host does.
    pub(crate) fn scheduled_backup(&self, primary: &MemberProcess) {
        let mut command = as_postgres(&primary.program);
        command.args(["backup", "take"]).env("CONFIG", primary.dir.join("pgbackrest.conf")).env("STANZA", "test");
        command.env("REPOSITORIES", format!("1={}", self.path.display())).env("BACKUP_TYPE", "full");
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Leaves a full backup that was aborted after its last file.
    pub(crate) fn aborted_backup(&self, primary: &MemberProcess) {
        let infos = ["backup.info", "backup.info.copy"].map(|name| self.path.join("backup/test").join(name));
        let before = fs::read(&infos[0]).unwrap();
        fs::remove_file(self.backup(primary).join("backup.manifest")).unwrap();
        for info in infos {
            fs::write(info, &before).unwrap();
        }
    }

    /// The file of a segment, once it is archived.
    pub(crate) async fn segment(&self, name: &str) -> PathBuf {
        let entries = |path: &Path| fs::read_dir(path).into_iter().flatten().map(|entry| entry.unwrap().path());
        let files = || entries(&self.path.join("archive/test")).flat_map(|id| entries(&id.join(&name[..16])));
        let is_it = |path: &PathBuf| {
            path.to_string_lossy().contains(&format!("/{name}-")) && path.extension().is_some_and(|it| it == "lz4")
        };
        wait_for!(files().find(is_it), SOON, "{name} is not archived")
    }
}

pub(crate) fn pgbackrest(member: &MemberProcess, arguments: &[&str]) {
    let mut command = as_postgres(Path::new("pgbackrest"));
    command.arg(format!("--config={}/pgbackrest.conf", member.dir.display())).arg("--stanza=test").args(arguments);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// The server's clock.
pub(crate) async fn now(client: &tokio_postgres::Client) -> Timestamp {
    let row = client.query_one("SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint", &[]).await.unwrap();
    Timestamp::from_microsecond(row.get(0)).unwrap()
}

fn command(member: &MemberProcess, subcommand: &str) -> Command {
    let mut command = as_postgres(&member.program);
    command.args(["restore", subcommand, "--config"]).arg(member.dir.join("agent.toml"));
    command
}

/// Runs `pgha-agent restore SUBCOMMAND`.
pub(crate) fn ask<T: DeserializeOwned>(
    member: &MemberProcess,
    subcommand: &str,
    arguments: &[String],
) -> Result<T, Refusal> {
    let output = command(member, subcommand).args(arguments).output().unwrap();
    let answer = output.stdout.trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap();
    serde_json::from_slice::<Answer<T>>(answer).unwrap_or_else(|_| panic!("{output:?}")).into()
}

/// Starts what the unit `pgha-restore` runs.
pub(crate) fn start_worker(member: &MemberProcess) -> Child {
    let path = member.dir.join("restore.log");
    let log = fs::File::options().create(true).append(true).open(&path).unwrap();
    give_to_postgres(&path);
    command(member, "run").stdout(Stdio::null()).stderr(log).spawn().unwrap()
}

/// Waits until the state of the copy is as wanted.
pub(crate) async fn await_copy(member: &MemberProcess, is_wanted: impl Fn(&CopyState) -> bool) -> CopyState {
    let begun = Instant::now();
    loop {
        let state = ask::<Option<CopyState>>(member, "status", &[]).unwrap().unwrap();
        if is_wanted(&state) {
            return state;
        }
        let log = |name: &str| fs::read_to_string(member.dir.join(name)).unwrap_or_default();
        let is_over = state.phase == Phase::Failed || begun.elapsed() > 4 * SOON;
        assert!(!is_over, "{state:#?}\n{}\n{}", log("restore.log"), log("data.restore/postgres.log"));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Requests a copy, and waits until it is ready or has failed.
pub(crate) async fn copy(member: &MemberProcess, request: &Request) -> Result<CopyState, Refusal> {
    ask::<CopyState>(member, "prepare", &request.arguments())?;
    let mut worker = start_worker(member);
    std::thread::spawn(move || worker.wait());
    let state = await_copy(member, |state| matches!(state.phase, Phase::Ready | Phase::Failed)).await;
    state.failure.clone().map_or(Ok(state), Err)
}

/// A copy that is paused at its target.
pub(crate) async fn ready_copy(member: &MemberProcess, request: &Request) -> CopyState {
    copy(member, request).await.unwrap()
}
