//! `pgha-agent restore plan` and `prepare`: checks a request against the archive and the disks, and records it.

use std::time::Duration;

use jiff::Timestamp;
use pgha_core::config::Config;
use pgha_core::restore::{Cause, CopyId, CopyState, Listing, Phase, Plan, Progress, Purpose, Refusal, Request, Target};
use pgha_core::wire::rest::RestorePoint;
use pgha_host::postmaster::Postmaster;
use pgha_postgres::archive::listing;
use pgha_postgres::archive::site_state::needs_primary;

use super::partial::Partial;
use super::store::{self, Record};
use super::{backup, cluster, layout, programs, removal, space};

/// Parallel archiving closes a gap just below the newest segment within this time.
const REORDERING: Duration = Duration::from_secs(2);

/// A request that is not refused here can fail only during the restore itself.
pub(super) async fn plan(config: &Config, request: &Request) -> anyhow::Result<Plan> {
    plan_with(config, request, |_| ()).await
}

/// The same for an adjusted listing of the repositories.
pub(super) async fn plan_with(
    config: &Config,
    request: &Request,
    adjust: impl Fn(&mut Listing),
) -> anyhow::Result<Plan> {
    if let Some(why) = needs_primary(config, "a restore in place").filter(|_| request.in_place) {
        return Err(Refusal::new(Cause::Failed, why).into());
    }
    let read = async || {
        let mut listing = listing::read(config).await?;
        adjust(&mut listing);
        anyhow::Ok(listing)
    };
    let mut listing = read().await?;
    check_version(config, &listing)?;
    let mut routes = listing.routes_of_any_version(request, Timestamp::now(), None);
    match routes.as_ref().err().map(|refusal| refusal.cause) {
        Some(Cause::AfterWindow) => {
            let written = cluster::restore_point(config).await.ok().map(|point| point.lsn);
            routes = listing.routes_of_any_version(request, Timestamp::now(), written);
        }
        Some(Cause::Gap) => {
            tokio::time::sleep(REORDERING).await;
            let first = std::mem::replace(&mut listing, read().await?);
            listing.truncate_to(&first);
            routes = listing.routes_of_any_version(request, Timestamp::now(), None);
        }
        _ => {}
    }
    let (route, fallbacks) = routes.map_err(|refusal| with_site_hint(config, refusal))?;
    if request.in_place {
        route.require_current_version()?;
    }
    programs::for_route(config, &route)?;
    let skipped = Partial::of(config, request, &route.backup).await?.map_or(0, |it| it.skipped_bytes(config));
    let room = space::tightest(config, &route, skipped, request.in_place)?;
    room.check(config)?;
    Ok(Plan {
        request: request.clone(),
        route,
        fallbacks,
        current_timeline: listing.current_timeline(),
        directory: layout::data(config),
        needed_bytes: room.needed,
        available_bytes: room.available,
    })
}

/// A member with data differs from the archive only during a major upgrade.
fn check_version(config: &Config, listing: &Listing) -> Result<(), Refusal> {
    let (name, own) = (&config.name, config.postgres.version);
    let Some(archived) = listing.version.filter(|it| *it != own && config.postgres.data_dir.exists()) else {
        return Ok(());
    };
    let message = format!(
        "{name} has PostgreSQL {own}, but the archive is that of PostgreSQL {archived}: use another member, or complete the \
         upgrade with `pgha-install upgrade --major`"
    );
    Err(Refusal::new(Cause::Failed, message))
}

fn with_site_hint(config: &Config, mut refusal: Refusal) -> Refusal {
    let is_uncovered = matches!(refusal.cause, Cause::NoBackup | Cause::BeforeWindow | Cause::AfterWindow | Cause::Gap);
    if is_uncovered && config.site.is_some() {
        refusal.message +=
            "; a standby site archives nothing, so if the other site had the primary at that time, restore there";
    }
    refusal
}

/// Records an operator's request for the worker. The same request again returns the existing copy, unless that has
/// left recovery.
pub(super) async fn prepare(config: &Config, request: &Request) -> anyhow::Result<CopyState> {
    if store::record(config)?.is_some_and(|record| record.has_left_recovery && record.state.plan.request == *request) {
        removal::remove(config).await?;
    }
    let existing = store::read(config)?.filter(is_in_use);
    if let Some(state) = existing {
        return if state.plan.request == *request { Ok(state) } else { Err(busy(config, &state).into()) };
    }
    if request.in_place && Postmaster::find(&config.postgres.data_dir).is_some() {
        let message = format!("PostgreSQL is running on {}; stop pgha-agent there to restore in place", config.name);
        return Err(Refusal::new(Cause::Busy, message).into());
    }
    let mut plan = plan(config, request).await?;
    // What a failed restore in place has left still saves time, and is all that the member has.
    if !(request.in_place && store::is_in_place(config)) {
        removal::remove(config).await?;
    }
    let mut warnings = Vec::new();
    let mut point = None;
    if plan.reaches_primary() {
        match cluster::restore_point(config).await {
            Ok(made) => {
                // A member whose agent is stopped has not seen the latest failovers and restores.
                if made.timeline > Some(plan.current_timeline) {
                    plan = plan_with(config, request, |listing| listing.own_timelines.extend(made.timeline)).await?;
                }
                point = plan.reaches_primary().then_some(made);
            }
            Err(error) if request.target == Target::Latest || request.in_place => {
                warnings.push(format!("WAL that the primary has not archived yet is not restored: {error:#}"));
            }
            Err(error) => tracing::info!("cannot switch WAL on the primary: {error:#}"),
        }
    }
    if request.in_place
        && point.is_none()
        && let Some(kept) = backup::keep_unarchived_wal(config, plan.route.wal_end)?
    {
        let (name, kept) = (&config.name, kept.display());
        warnings
            .push(format!("the WAL of {name} beyond the archive is kept in {kept}; delete it when it is not needed"));
    }
    let mut record = new_record(config, plan, Purpose::Restore, point);
    record.state.warnings = warnings;
    store::create(config, &record)?;
    if request.in_place {
        backup::take_member_data(config)?;
    }
    Ok(record.state)
}

/// Whether an operator may still want this copy.
pub(super) fn is_in_use(state: &CopyState) -> bool {
    state.purpose == Purpose::Restore && !matches!(state.phase, Phase::Failed | Phase::Installed)
}

pub(super) fn busy(config: &Config, state: &CopyState) -> Refusal {
    let (name, target) = (&config.name, &state.plan.request.target);
    Refusal::new(
        Cause::Busy,
        format!("{name} already has a copy, restored to {target}; remove it, or use another member"),
    )
}

pub(super) fn new_record(config: &Config, plan: Plan, purpose: Purpose, point: Option<RestorePoint>) -> Record {
    let started = Timestamp::now();
    let state = CopyState {
        id: CopyId(format!("{}-{}", config.name, started.strftime("%Y%m%dT%H%M%S%.3fZ"))),
        purpose,
        progress: Progress { restored_bytes: 0, ..backup::restored(&plan.route) },
        plan,
        phase: Phase::Restoring,
        started,
        replay_lsn: None,
        timeline: None,
        last_commit: None,
        first_discarded: None,
        connection: layout::connection(config),
        warnings: Vec::new(),
        failure: None,
        is_running: false,
    };
    Record { state, point, is_at_end: false, has_left_recovery: false, stop_before: None, needs_all_databases: false }
}
