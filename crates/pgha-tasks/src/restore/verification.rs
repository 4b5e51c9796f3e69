//! `pgha-agent restore test`: proves that the newest backup and the WAL since then restore to a sound database.

use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use jiff::Timestamp;
use pgha_core::config::Config;
use pgha_core::restore::{Cause, Listing, Plan, Purpose, Refusal, Request, Target, TestResult};
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::site_state::SiteState;
use tokio::process::Command;

use super::test_turn::{self, Turn};
use super::{cluster, locks, planning, removal, server, store, worker};

/// How many lines of a failed check are kept.
const LINES: usize = 3;

/// Runs a test and stores its result. A test that cannot start, or that an operator's request cancels, has none.
/// `None` if it is left to the next member, or the site was demoted meanwhile.
pub(super) async fn test(config: &Config, turn: Turn) -> anyhow::Result<Option<TestResult>> {
    let pgbackrest = Pgbackrest::of(config)?;
    let busy = || Refusal::new(Cause::Busy, format!("a restore or a restore test is running on {}", config.name));
    let _claim = store::claim(config, Duration::from_secs(1)).await?.ok_or_else(busy)?;
    ensure_no_copy(config)?;
    let _running = store::begin_test(config)?;
    let (started, clock, mut repository, mut backup) = (Timestamp::now(), Instant::now(), None, None);
    let outcome = async {
        removal::delete_files(config).await?;
        let repositories = pgbackrest.info(&[]).await?.repositories();
        let others = test_turn::results(config).await.unwrap_or_default();
        let results = TestResult::per_repository(store::tests(config).into_iter().chain(others));
        repository = TestResult::next_repository(&results, &repositories, turn != Turn::Requested);
        let only_that = |listing: &mut Listing| listing.repositories.retain(|it| Some(it.number) == repository);
        let plan = planning::plan_with(config, &Request::to(Target::Latest), only_that).await?;
        backup = Some(plan.route.backup.label.clone());
        let point = cluster::restore_point(config).await.context("cannot make a restore point on the primary")?;
        let record = planning::new_record(config, Plan { fallbacks: Vec::new(), ..plan }, Purpose::Test, Some(point));
        let id = record.state.id.clone();
        ensure_no_copy(config)?;
        store::create(config, &record)?;
        let work = async {
            worker::build(config, record).await?;
            // `pg_amcheck` has to create its extension.
            locks::end_recovery(config, None).await?;
            let copy = server::as_member(config);
            amcheck(&copy).await?;
            let Some(text) = &config.restore.test_query else { return Ok(()) };
            query(&copy, text, config.restore.test_database.as_deref()).await
        };
        let outcome = worker::watched(config, &id, false, work).await;
        removal::delete_files(config).await?;
        store::forget(config)?;
        outcome
    };
    let failure = match Box::pin(outcome).await.map_err(worker::refusal) {
        Err(refusal) if refusal.cause == Cause::Busy => bail!(refusal),
        Err(refusal) if refusal.cause == Cause::NoRoom && turn == Turn::Scheduled => {
            tracing::warn!("leaving the restore test to the next member: {refusal}");
            return store::decline_test(config).map(|()| None);
        }
        Err(refusal) if SiteState::Standby.holds(config) => {
            ensure!(turn != Turn::Requested, "the site was demoted during the restore test: {refusal}");
            return Ok(None);
        }
        outcome => outcome.err().map(|refusal| refusal.message),
    };
    let duration_seconds = clock.elapsed().as_secs();
    let result = TestResult { member: config.name.clone(), started, duration_seconds, repository, backup, failure };
    store::save_test(config, &result)?;
    Ok(Some(result))
}

fn ensure_no_copy(config: &Config) -> anyhow::Result<()> {
    match store::read(config)?.filter(|state| planning::is_in_use(state) || store::is_in_place(config)) {
        Some(state) => bail!(planning::busy(config, &state)),
        None => Ok(()),
    }
}

/// Runs a client program on the copy that `config` describes, and returns its output.
async fn client(config: &Config, program: &str, arguments: &[&str], database: Option<&str>) -> anyhow::Result<String> {
    let mut command = Command::new(config.postgres.bin_dir.join(program));
    command.args(arguments).env("PGHOST", &config.postgres.socket_dir).env("PGPORT", config.postgres.port.to_string());
    command.env("PGUSER", &config.postgres.superuser).envs(database.map(|name| ("PGDATABASE", name)));
    // A database may have defaults and event triggers that are meant for applications.
    let options = "-c statement_timeout=0 -c default_transaction_read_only=off -c session_replication_role=replica";
    let timeout = if config.postgres.version.has_transaction_timeout() { " -c transaction_timeout=0" } else { "" };
    command.env("PGOPTIONS", [options, timeout].concat()).current_dir("/");
    let ended = command.kill_on_drop(true).output().await;
    let Output { status, stdout, stderr } = ended.with_context(|| format!("cannot run {program}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    let first: Vec<&str> = stdout.lines().chain(stderr.lines()).map(str::trim).take(LINES).collect();
    ensure!(status.success(), "{}", first.join(" "));
    Ok(stdout.into_owned())
}

async fn amcheck(config: &Config) -> anyhow::Result<()> {
    client(config, "pg_amcheck", &["--all", "--install-missing"], None).await.map(drop).context("pg_amcheck failed")
}

/// Runs the operator's query on the copy that `config` describes.
pub(crate) async fn query(config: &Config, query: &str, database: Option<&str>) -> anyhow::Result<()> {
    let command = format!("--command={query}");
    let arguments = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--pset=null=f", &command];
    let database = database.unwrap_or("postgres");
    let output = client(config, "psql", &arguments, Some(database)).await.context("the test query failed")?;
    let row = output.lines().next().context("the test query returned no rows")?;
    ensure!(row.split('|').next() != Some("f"), "the test query returned false or null");
    Ok(())
}
