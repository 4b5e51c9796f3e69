//! The steps of a rehearsal. What would fail in the real upgrade is a blocker; any other failure is an error.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::upgrade::{Concern, Rehearsal, RehearsalRequest, RehearsalState};
use pgha_postgres::process::scratch;
use pgha_postgres::system::syncfs::FileSystems;

use super::outage::{Measured, millis};
use super::{copy, integrity, server, store};
use crate::major::concerns::concern::{self, blocker};
use crate::major::concerns::{extensions, settings, survey};
use crate::major::manifest::Manifest;
use crate::major::{new_cluster, pg_upgrade, statistics, warnings};
use crate::restore::verification;

pub(super) async fn rehearse(config: &Config, file: &Path, request: &RehearsalRequest) -> anyhow::Result<Rehearsal> {
    let (from, to, new_bin) = (config.postgres.version, request.to, &request.bin_dir);
    let incompatibilities = survey::incompatibilities(config, to, new_bin).await?;
    if !incompatibilities.is_empty() {
        return Ok(Rehearsal { concerns: concern::sorted(incompatibilities), pg_upgrade: None, outage: None });
    }
    let old = &server::describe(config, from, &config.postgres.bin_dir, copy::old_data(config));
    let new = &server::describe(config, to, new_bin, copy::new_data(config));
    let (old_data, new_data) = (&old.postgres.data_dir, &new.postgres.data_dir);
    let settings = settings::read(config).await?;
    copy::check_room(config)?;
    step(config, "copying the data", copy::create(config, file)).await?;
    let preparation = async {
        server::configure(old, &settings)?;
        let running = server::start(old).await?;
        scratch::lock_tablespaces(old_data, false)?;
        let collations = integrity::collations(old).await?;
        new_cluster::create(old, to, new_bin, new_data).await?;
        server::stop(old, running).await?;
        // Otherwise the measured steps would include writing the copy.
        sync(old_data).await?;
        Ok(collations)
    };
    let (collations, _) = step(config, "preparing the copy", Box::pin(preparation)).await?;

    let run = pg_upgrade::Run { config: old, old_data, to, new_bin, new_data };
    let pg_upgrade = match step(config, "running pg_upgrade", run.execute()).await {
        Ok(((), took)) => took,
        Err(error) => return Ok(blocked(&error, None)),
    };
    let rest_of_outage = async {
        let listing = async { Ok(Manifest::of(old_data, new_data, from, to)?.copied_bytes()) };
        let (copied_bytes, manifest) = step(config, "listing the files for the standbys", listing).await?;
        let ((), sync) = step(config, "syncing the new files", sync(new_data)).await?;
        server::configure(new, &settings)?;
        let (_, start) = step(config, "starting the new version", server::start(new)).await?;
        let ((), analyze) = step(config, "gathering statistics", statistics::gather(&new.postgres, None)).await?;
        let analyze = analyze.min(statistics::BUDGET);
        anyhow::Ok(Measured { pg_upgrade, manifest, copied_bytes, sync, start, analyze })
    };
    let measured = match Box::pin(rest_of_outage).await {
        Ok(measured) => measured,
        Err(error) => return Ok(blocked(&error, Some(pg_upgrade))),
    };

    let updates = extensions::update(new, |warning| warnings::add(new_data, warning));
    let (mut concerns, _) = step(config, "updating extensions", updates).await?;
    concerns.extend(warnings::stored(new_data)?);
    concerns.extend(step(config, "running pg_amcheck", integrity::check(new, &collations)).await?.0);
    concerns.extend(query(config, new, request).await);
    let concerns = concern::sorted(concerns);
    Ok(Rehearsal { concerns, pg_upgrade: Some(millis(pg_upgrade)), outage: Some(measured.outage()) })
}

/// Reports a step as the current one, and measures it.
async fn step<T>(
    config: &Config,
    name: &str,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, Duration)> {
    store::report(config, &RehearsalState::Running(name.to_owned()))?;
    let begun = Instant::now();
    let value = work.await.with_context(|| format!("the rehearsal on {} failed while {name}", config.name))?;
    let took = begun.elapsed();
    tracing::info!(?took, "finished {name}");
    Ok((value, took))
}

fn blocked(error: &anyhow::Error, pg_upgrade: Option<Duration>) -> Rehearsal {
    let what = format!("{error:#}");
    // Minor releases from 15.20 and 17.12 on set this option on columns, and earlier ones reject it.
    let remedy = if what.contains("\"pg_attver\"") {
        "install the latest minor release of the new version, and rehearse again"
    } else {
        "change or remove what the message names, and rehearse again"
    };
    Rehearsal { concerns: vec![blocker(what, remedy)], pg_upgrade: pg_upgrade.map(millis), outage: None }
}

async fn sync(data_dir: &Path) -> anyhow::Result<()> {
    let disks = FileSystems::of(data_dir)?;
    Ok(tokio::task::spawn_blocking(move || disks.sync()).await??)
}

async fn query(config: &Config, new: &Config, request: &RehearsalRequest) -> Option<Concern> {
    let query = request.query.as_ref().or(config.restore.test_query.as_ref())?;
    let database = request.database.as_deref().or(config.restore.test_database.as_deref());
    let error = step(config, "running the query", verification::query(new, query, database)).await.err()?;
    Some(blocker(format!("{error:#}"), format!("adapt the query or the database to PostgreSQL {}", request.to)))
}
