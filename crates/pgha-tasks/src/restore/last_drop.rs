//! `pgha-agent restore find-drop`: searches the archive, from its end backwards, for the last drop of a database.
//!
//! Lines of progress precede its answer.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures_util::{StreamExt as _, stream};
use pgha_core::config::Config;
use pgha_core::restore::{Cause, DatabaseDrop, Listing, Refusal, Span, format_time};
use pgha_core::types::lsn::{Lsn, Segment};
use pgha_host::files;
use pgha_postgres::archive::fetch::{Fetched, fetch};
use pgha_postgres::archive::listing;
use pgha_postgres::datadir::wal_drops;
use pgha_postgres::system::wait::Wait;

use super::cluster;

/// How long the primary may take to archive its current segment.
const ARCHIVING: Duration = Duration::from_secs(60);

/// How many segments are fetched at once.
const PARALLEL: usize = 4;

pub(super) async fn find(config: &Config, name: &str) -> anyhow::Result<DatabaseDrop> {
    let (listing, spans) = archived(config).await?;
    for span in spans.iter().rev() {
        let Some(found) = Box::pin(search(config, &listing, span, name)).await? else { continue };
        if spans.last() == Some(span) {
            return Ok(found);
        }
        let lsn = found.lsn;
        let message = format!("a gap in the archive may hide a later drop than that at LSN {lsn}");
        bail!(Refusal::new(Cause::Gap, format!("{message}; to undo that one, use --lsn {lsn} --exclusive")));
    }
    let since = spans.first().map(|span| format_time(span.from)).unwrap_or_default();
    let message =
        format!("the WAL since {since} shows no drop of the database {name:?}; check the name, or use --time");
    bail!(Refusal::new(Cause::NotFound, message))
}

/// The recovery window of the current timeline, once it has all that the primary has written.
async fn archived(config: &Config) -> anyhow::Result<(Listing, Vec<Span>)> {
    let point = cluster::restore_point(config).await.context("cannot have the primary archive its WAL")?;
    let wait = Wait::up_to(ARCHIVING, Duration::from_millis(500));
    loop {
        let mut listing = listing::read(config).await?;
        listing.own_timelines.extend(point.timeline);
        if listing.repositories.iter().all(|repository| repository.backups.is_empty()) {
            bail!(Refusal::new(Cause::NoBackup, "there is no backup; take one with `pghactl backup`"));
        }
        let spans = listing.catalog().windows.pop().map(|window| window.spans).unwrap_or_default();
        if spans.last().is_some_and(|span| span.to_lsn >= point.lsn) {
            return Ok((listing, spans));
        }
        if !wait.again().await {
            let message = "the archive lacks recent WAL, which may have the drop; see `pghactl backups`, or use --time";
            bail!(Refusal::new(Cause::AfterWindow, message));
        }
    }
}

/// All segments get the name of one timeline. Each is kept while the one before it is read, whose last record may end in it.
async fn search(config: &Config, listing: &Listing, span: &Span, name: &str) -> anyhow::Result<Option<DatabaseDrop>> {
    let home = config.postgres.data_dir.parent().context("the data directory has no parent")?;
    let temporary =
        tempfile::Builder::new().prefix("pgha-search-").permissions(Permissions::from_mode(0o700)).tempdir_in(home)?;
    let directory = temporary.path();
    let (branch, size) = (&listing.current_branch(), listing.segment_size);
    let local = |number: u64| Segment::of(branch.timeline, Lsn(number * size.bytes()), size);
    let path = |number: u64| directory.join(local(number).to_string());
    let provide = async |number: u64| {
        let archived = branch.segment_at(local(number).start(size), size);
        if let Some(at) = listing.repositories.iter().find_map(|repository| repository.segments.get(&archived)) {
            // This fails once the installer has gone, which ends the search.
            writeln!(io::stdout(), "reading the WAL of {}", format_time(*at))?;
        }
        let fetched = fetch(config, &archived.to_string(), &path(number)).await?;
        ensure!(fetched == Fetched::Found, "the segment {archived} is not readable in the archive; use --time");
        anyhow::Ok(number)
    };
    let numbers = span.from_lsn.0 / size.bytes()..span.to_lsn.0 / size.bytes();
    let mut segments = stream::iter(numbers.rev()).map(|number| Box::pin(provide(number))).buffered(PARALLEL);
    while let Some(number) = segments.next().await.transpose()? {
        if let Some(found) = wal_drops::last_in(directory, local(number), size, name)? {
            return Ok(Some(found));
        }
        files::remove(&path(number + 1))?;
    }
    Ok(None)
}
