//! Creates a member's upgrade state before the outage, and removes it afterwards.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use pgha_core::config::Config;
use pgha_core::observation::UpgradeStage;
use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::SystemId;
use pgha_core::upgrade::{Installation, UpgradeState};
use pgha_core::wire::Identity;
use pgha_host::postmaster::Postmaster;
use pgha_host::{files, upgrade_state, version};
use pgha_postgres::client::connection::Connection;
use pgha_postgres::datadir::auto_conf;
use pgha_postgres::datadir::{control, external, own_files};
use pgha_postgres::system::syncfs::FileSystems;

use super::layout::{self, CONTROL, INSTALL_USER, SAVED, WARNINGS};
use super::pg_upgrade::Run;
use super::{new_cluster, placement, processes, records};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The new identifier until `initdb` has run. No plan names it.
const UNKNOWN: SystemId = SystemId(0);

#[derive(Debug, Args)]
pub struct Request {
    /// New major version.
    #[arg(long)]
    to: PgVersion,
    /// Directory of its programs [default: `postgres.bin_dir` with the new version's number].
    #[arg(long)]
    bin_dir: Option<PathBuf>,
    /// Its data directory [default: VERSION/pgha beside the current version's directory].
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// System identifier of the new cluster; without it, this member is the primary and creates that cluster.
    #[arg(long)]
    system_id: Option<u64>,
}

/// `named` is the old data directory as configured.
pub(super) async fn stage(config: &Config, named: &Path, request: Request) -> anyhow::Result<UpgradeState> {
    let staged = Box::pin(prepare(config, named, request)).await;
    staged.with_context(|| format!("cannot stage the upgrade on {}", config.name))
}

async fn prepare(config: &Config, named: &Path, request: Request) -> anyhow::Result<UpgradeState> {
    let (old, version) = (&config.postgres, request.to);
    ensure!(version > old.version, "PostgreSQL {version} is not newer than {}", old.version);
    let to = Installation {
        identity: Identity { version, system_id: request.system_id.map_or(UNKNOWN, SystemId) },
        bin_dir: std::path::absolute(request.bin_dir.unwrap_or_else(|| old.version.bin_dir_of(version, &old.bin_dir)))?,
        data_dir: request.data_dir.unwrap_or_else(|| old.version.data_dir_of(version, named)),
    };
    let program = to.bin_dir.join("postgres");
    ensure!(program.exists(), "{} is missing: install PostgreSQL {version}", program.display());
    version::check_programs(&to.bin_dir, version)?;
    let copy = old.data_dir.with_added_extension("restore");
    ensure!(
        !copy.exists(),
        "{} is a restored copy: wait for its test, or run `pgha-agent restore remove`",
        copy.display()
    );
    if let Some(earlier) = upgrade_state::read(&config.state_dir)? {
        ensure!(earlier.stage == UpgradeStage::Staged, "an earlier upgrade is not finished");
        let dir = layout::data(&earlier.to);
        let is_unused = earlier.to.identity.system_id == UNKNOWN || dir.join(INSTALL_USER).exists();
        ensure!(
            is_unused || !dir.join(CONTROL).exists(),
            "{} has the commits that a revert has discarded: save what you need, and run `pgha-agent major clean`",
            dir.display()
        );
        remove(config, &earlier)?;
    }
    let system_id = control::read(&old.bin_dir, &old.data_dir, TIMEOUT).await?.0.system_id;
    let identity = Identity { version: old.version, system_id };
    let from = Installation { identity, bin_dir: old.bin_dir.clone(), data_dir: named.to_owned() };
    let mut state = UpgradeState { from, to, stage: UpgradeStage::Staged };
    placement::prepare(&state, old.supervisor)?;
    // Before `initdb`, so that the next attempt may remove what an interrupted one has left.
    upgrade_state::write(&config.state_dir, &state)?;
    if request.system_id.is_none() {
        match create(config, &state.to).await {
            Ok(id) => state.to.identity.system_id = id,
            Err(error) => return remove(config, &state).with_context(|| format!("{error:#}")).and(Err(error)),
        }
        upgrade_state::write(&config.state_dir, &state)?;
    }
    Ok(state)
}

async fn create(config: &Config, new: &Installation) -> anyhow::Result<SystemId> {
    let (old_data, new_data, to) = (&config.postgres.data_dir, &layout::data(new), new.identity.version);
    ensure!(!old_data.join("standby.signal").exists(), "it is a standby, and so needs --system-id");
    if auto_conf::read(old_data)?.get("max_slot_wal_keep_size").is_some_and(|it| it != "-1") {
        let affected = "SELECT (current_setting('server_version_num')::int BETWEEN 170000 AND 170005)::text";
        ensure!(
            Connection::new(config, TIMEOUT).text(affected).await?.as_deref() != Some("true"),
            "pg_upgrade cannot start PostgreSQL 17.0 to 17.5 with this setting: run ALTER SYSTEM RESET max_slot_wal_keep_size"
        );
    }
    let wal = external::wal::fresh(config.postgres.wal_dir.as_deref(), &[old_data]);
    let id = new_cluster::create_with_wal(config, to, &new.bin_dir, new_data, wal.as_deref()).await?;
    // Otherwise `pg_upgrade` would start it.
    ensure!(Postmaster::find(old_data).is_some(), "PostgreSQL has stopped");
    Run { config, old_data, to, new_bin: &new.bin_dir, new_data }.check().await?;
    FileSystems::of(new_data)?.sync()?;
    Ok(id)
}

/// `file` is `agent.toml`, which alone selects the version afterwards.
pub(super) fn clean(config: &Config, file: &Path) -> anyhow::Result<()> {
    let Some(state) = upgrade_state::read(&config.state_dir)? else { return Ok(()) };
    let (host, active) = (&config.name, state.active());
    ensure!(matches!(state.stage, UpgradeStage::Staged | UpgradeStage::Open), "the upgrade is in progress on {host}");
    let written = Config::parse(&std::fs::read_to_string(file)?).map_err(|error| anyhow::anyhow!("{error}"))?.postgres;
    ensure!(
        (written.version, &written.data_dir) == (active.identity.version, &active.data_dir),
        "{host} runs PostgreSQL {} in {}, which {} does not name yet: run `pgha-install upgrade --major` again",
        active.identity.version,
        active.data_dir.display(),
        file.display()
    );
    remove(config, &state).with_context(|| format!("cannot remove the other version's data on {host}"))
}

fn remove(config: &Config, state: &UpgradeState) -> anyhow::Result<()> {
    let dir = layout::data(if state.stage.runs_new() { &state.from } else { &state.to });
    if state.to.identity.system_id == UNKNOWN {
        processes::end(None, &dir)?;
    }
    ensure!(Postmaster::find(&dir).is_none(), "PostgreSQL is running in {}: stop it", dir.display());
    if state.stage.runs_new() { layout::remove(&state.from, &state.to) } else { layout::remove_new(state) }?;
    files::remove(&own_files::aside(&dir))?;
    SAVED.iter().try_for_each(|name| files::remove(&config.state_dir.join(name)))?;
    // A clone may have brought them along.
    records::forget_warm_up(config)?;
    files::remove(&config.postgres.data_dir.join(WARNINGS))?;
    Ok(upgrade_state::remove(&config.state_dir)?)
}
