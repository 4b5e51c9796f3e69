//! The checks right before a rewind or a clone: a job that cannot finish must not start.
//!
//! Both sides scan their files at that moment, because a finding can be minutes old. The source's agent does so on request.
//! If it does not answer, only this side is checked.

use pgha_client::Client;
use pgha_core::wire::rest::SourceReport;

use super::obstacle::Obstacle;
use super::scan::{Depth, Scan};
use super::space::{self, Shortage};
use crate::context::Context;

/// What another member needs to know before it takes data from this one. Waits for the disk.
pub(crate) fn source_report(context: &Context) -> SourceReport {
    let scan = Scan::of(&context.config.postgres.data_dir, Depth::Full, context.config.postgres.version);
    SourceReport {
        rewind_obstacle: scan.blocking(|it| it.rewind_source).map(Obstacle::to_string),
        clone_obstacle: scan.blocking(|it| it.clone_source).map(Obstacle::to_string),
        bytes: scan.bytes,
        files: Some(scan.files),
    }
}

/// Why a rewind was not started.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// An operator has to fix it.
    UntilFixed(String),
    /// The source has a file that only `pg_rewind` cannot read.
    NeedsClone(String),
}

/// Why a rewind from the member `name`, whose agent is `agent`, cannot finish. Waits for the disk.
pub(crate) async fn rewind(context: &Context, name: &str, agent: Option<&Client>) -> Result<(), Blocked> {
    let data_dir = &context.config.postgres.data_dir;
    let (dir, version) = (data_dir.clone(), context.config.postgres.version);
    let own = async {
        let scan = tokio::task::spawn_blocking(move || Scan::of(&dir, Depth::Full, version)).await;
        let scan = scan.map_err(|error| format!("cannot check this member's files: {error}"))?;
        match scan.blocking(|it| it.rewind_target) {
            Some(obstacle) => Err(refusal("rewind", "this member", obstacle)),
            None => Ok(scan),
        }
    };
    // At the same time, because each scan takes seconds with 100,000 tables.
    let (own, source) = tokio::try_join!(own, async { Ok(ask(name, agent).await) }).map_err(Blocked::UntilFixed)?;
    let Some(source) = source else { return Ok(()) };
    if let Some(obstacle) = &source.rewind_obstacle {
        let why = refusal("rewind", name, obstacle);
        return Err(if source.clone_obstacle.is_none() { Blocked::NeedsClone(why) } else { Blocked::UntilFixed(why) });
    }
    let shortage = space::for_rewind(data_dir, &own.bytes, &source.bytes);
    shortage.map_or(Ok(()), |it| Err(Blocked::UntilFixed(no_space("rewind", &it, "free some space"))))
}

/// The same for `pg_basebackup` from a member that has made this report.
pub(crate) fn clone(context: &Context, name: &str, source: Option<&SourceReport>) -> Result<(), String> {
    let data_dir = &context.config.postgres.data_dir;
    if data_dir.exists()
        && let Some(obstacle) =
            Scan::of(&context.old_data_dir(), Depth::Full, context.config.postgres.version).blocking(|it| it.removal)
    {
        return Err(refusal("clone", "this member", obstacle));
    }
    let Some(source) = source else { return Ok(()) };
    if let Some(obstacle) = &source.clone_obstacle {
        return Err(refusal("clone", name, obstacle));
    }
    let advice = format!("free some space, or move the old data ({}) to another disk", data_dir.display());
    space::for_clone(data_dir, &source.bytes).map_or(Ok(()), |it| Err(no_space("clone", &it, &advice)))
}

/// Has the agent of the member `name` scan its files.
pub(crate) async fn ask(name: &str, agent: Option<&Client>) -> Option<SourceReport> {
    let report = agent?.source().await;
    report.inspect_err(|error| tracing::warn!(source = name, %error, "cannot check the source's files")).ok()
}

fn refusal(job: &str, member: &str, obstacle: impl std::fmt::Display) -> String {
    format!("the {job} was not started because it could not finish: on {member}, {obstacle}; fix or remove that file")
}

fn no_space(job: &str, Shortage { directory, needed, free }: &Shortage, advice: &str) -> String {
    let (needed, free) = (needed.div_ceil(1 << 20), free >> 20);
    format!(
        "the {job} was not started because it needs {needed} MB on the disk of {}, which has {free} MB free; {advice}",
        directory.display()
    )
}
