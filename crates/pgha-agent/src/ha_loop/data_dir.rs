//! Determines from its files whether the data directory is empty, stopped or in use. It runs on an I/O worker, because
//! the disk may hang.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pgha_core::observation::{Control, Postgres};
use pgha_core::types::lsn::{Lsn, Segment};
use pgha_host::postmaster::{Postmaster, Startup};
use pgha_host::version;
use pgha_postgres::datadir::control::{self, ControlError};
use pgha_postgres::datadir::external;
use pgha_tasks::restore::store;

use crate::context::Context;

/// The state of the data directory.
#[derive(Debug, Clone)]
pub(crate) struct DataDir {
    /// Its path as the kernel has it; `None` where there is none.
    pub(crate) real: Option<PathBuf>,
    /// Whether a server is running in it.
    pub(crate) content: Content,
    /// The directories of its tablespaces.
    pub(crate) tablespaces: BTreeSet<String>,
    /// Directories left behind by a clone exist.
    pub(crate) leftovers: bool,
    /// No server is running in it, and its configured path now leads elsewhere.
    pub(crate) moved: bool,
}

/// Whether a server is running in a data directory.
#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// A postmaster works in it.
    RunningServer(RunningServer),
    /// None does.
    AtRest(Postgres),
}

/// A running server, as far as its files show.
#[derive(Debug, Clone)]
pub(crate) struct RunningServer {
    pub(crate) postmaster: Postmaster,
    /// It takes no connections yet.
    pub(crate) starting: bool,
    /// It was started as a standby, and has not been promoted.
    pub(crate) standby: bool,
    /// The end of the segment that recovery waits for.
    pub(crate) awaits: Option<Lsn>,
    /// It was started with other environment variables than the configured ones.
    pub(crate) has_old_environment: bool,
}

/// Timeout of `pg_controldata`. The HA loop stops waiting much earlier.
const CONTROL_WITHIN: Duration = Duration::from_secs(60);

/// Reads the state. It blocks on the disk, so it needs a blocking thread of a runtime.
pub(crate) fn look(context: &Context) -> DataDir {
    let data_dir = &context.config.postgres.data_dir;
    let content = match Postmaster::find(data_dir) {
        // Checked after the search, because the stage changes before `pg_upgrade` starts a server.
        _ if context.upgrade.is_between() => {
            Content::AtRest(Postgres::Unusable("it is being converted to another major version".to_owned()))
        }
        Some(postmaster) => {
            let starting = Postmaster::startup(data_dir) != Startup::Over;
            let segment = starting.then(|| postmaster.awaited_segment()).flatten();
            if context.segment_size().is_none() {
                // An agent that starts while PostgreSQL is running has not read the control file yet.
                let _ =
                    read_control(context).inspect_err(|error| tracing::debug!(%error, "cannot read the control file"));
            }
            let segment = segment.and_then(|name| Segment::parse(&name)).zip(context.segment_size());
            let awaits = segment.map(|(segment, size)| segment.end(size));
            let standby = data_dir.join("standby.signal").exists();
            let has_old_environment = context.environment.awaits_restart(&context.config);
            Content::RunningServer(RunningServer { postmaster, starting, standby, awaits, has_old_environment })
        }
        None => Content::AtRest(at_rest(context)),
    };
    let real = std::fs::canonicalize(data_dir).ok();
    let moved = matches!(content, Content::AtRest(Postgres::NoData | Postgres::Unusable(_))) && context.has_moved();
    let tablespaces = external::tablespaces::of(data_dir).unwrap_or_default();
    DataDir {
        real,
        content,
        tablespaces: tablespaces.iter().filter_map(|dir| dir.to_str().map(str::to_owned)).collect(),
        leftovers: context.leftovers().iter().any(|dir| dir.exists()),
        moved,
    }
}

fn at_rest(context: &Context) -> Postgres {
    let data_dir = &context.config.postgres.data_dir;
    match is_empty(data_dir) {
        Ok(true) => {
            return context.moved().or_else(|| restored_in_place(context)).map_or(Postgres::NoData, Postgres::Unusable);
        }
        Ok(false) => {}
        Err(error) => return Postgres::Unusable(format!("{}: {error}", data_dir.display())),
    }
    if let Err(mismatch) = version::check_data(data_dir, context.config.postgres.version) {
        return Postgres::Unusable(mismatch.to_string());
    }
    match read_control(context) {
        Ok(control) => Postgres::Stopped(control),
        Err(error) => Postgres::Unusable(context.moved().unwrap_or_else(|| error.to_string())),
    }
}

/// A clone must not fill the disk while the data directory serves as the copy of an in-place restore.
fn restored_in_place(context: &Context) -> Option<String> {
    let why = "it is being restored in place; complete that restore, or remove its copy to clone this member";
    store::is_in_place(&context.config).then(|| why.to_owned())
}

/// Reads the control file, and learns from it how long segments are.
fn read_control(context: &Context) -> Result<Control, ControlError> {
    let postgres = &context.config.postgres;
    let control = control::read(&postgres.bin_dir, &postgres.data_dir, CONTROL_WITHIN);
    let (control, size) = tokio::runtime::Handle::current().block_on(control)?;
    context.conf.learn_segment_size(size);
    Ok(control)
}

fn is_empty(dir: &Path) -> std::io::Result<bool> {
    match std::fs::read_dir(dir) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}
