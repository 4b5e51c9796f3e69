//! What the loop orders of the data directory's disk: the small files of Postgres' configuration, and a reload.
//!
//! Each order is carried out whole, one after the other, on a thread that may hang with the disk. The loop waits for a part of a
//! turn; an order that has not been carried out by then has failed, and may come late. So nothing else is begun in the data
//! directory before it has ended, and a standby that it may bind to somebody counts as bound.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use pgha_core::types::lsn::{Timeline, TimelineHistory};
use pgha_host::postmaster::Postmaster;
use tokio::sync::Notify;

use crate::context::Context;
use crate::postgres::config::restore_gate::{self, Mark};
use crate::postgres::config::validation::Vetted;
use crate::postgres::config::{Bounds, Upstream};
use crate::postgres::datadir::{control, own_timeline};
use crate::system::io_worker::Lane;

/// What is to be done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Order {
    /// Stream from there, or from nobody.
    Follow(Option<Upstream>),
    /// End the question to the archive, so that recovery turns to its upstream.
    SkipArchive,
    /// Set `synchronous_standby_names`.
    SyncNames(String),
    /// Bring `postgresql.conf` up to date, where a Postgres runs.
    Settings {
        /// Those of cluster and member.
        vetted: Arc<Vetted>,
        /// What a primary may run with at most.
        ceilings: BTreeMap<String, u64>,
        /// What a standby has to run with at least, as it was last read.
        floors: Floors,
        /// Postgres is made to load its files also where ours have not changed.
        loads_anyway: bool,
    },
    /// Read the history of this timeline.
    History(Timeline),
}

/// Lower bounds of settings.
pub(super) type Floors = BTreeMap<&'static str, u64>;

/// What comes of an order.
#[derive(Debug)]
pub(super) enum Answer {
    Done,
    /// The content of a file.
    Text(String),
    /// The settings are written, within these bounds.
    Floors(Floors),
}

impl Answer {
    /// The history of a timeline.
    pub(super) fn history(self) -> anyhow::Result<TimelineHistory> {
        match self {
            Self::Text(text) => Ok(TimelineHistory::parse(&text)?),
            Self::Done | Self::Floors(_) => anyhow::bail!("the timeline history was not read"),
        }
    }
}

/// Orders, and the one that is under way.
#[derive(Debug)]
pub(super) struct Orders {
    context: Arc<Context>,
    lane: Lane<Order, anyhow::Result<Answer>>,
}

impl Orders {
    pub(super) fn new(context: &Arc<Context>, wake: &Arc<Notify>) -> Self {
        Self { context: context.clone(), lane: Lane::new(wake.clone()) }
    }

    /// Has it carried out. An error where the disk does not do that within `patience`.
    pub(super) async fn give(&mut self, order: Order, patience: Duration) -> anyhow::Result<Answer> {
        let (context, this) = (self.context.clone(), order.clone());
        self.lane.run(order, patience, move || carry_out(&context, this)).await?
    }

    /// Whether an order is under way, however long ago it was given.
    pub(super) fn are_under_way(&self) -> bool {
        self.lane.is_busy()
    }

    /// Whether a standby may be bound to somebody by an order that was not seen carried out.
    pub(super) fn may_attach(&self) -> bool {
        matches!(self.lane.overdue(), Some(Order::Follow(Some(_))))
    }

    /// Somebody else writes the files from here on: what was done before counts for nothing.
    pub(super) fn forget(&mut self) {
        self.lane.forget();
    }
}

fn carry_out(context: &Context, order: Order) -> anyhow::Result<Answer> {
    let data_dir = &context.config.postgres.data_dir;
    match order {
        Order::Follow(upstream) => {
            context.conf.write_upstream(upstream.as_ref())?;
            if upstream.is_some() {
                if Mark::Streaming.is_fresh(&context.config) {
                    restore_gate::close(&context.config, Mark::Redirected)?;
                }
                Mark::Leaving.clear(&context.config)?;
                own_timeline::stay(&context.config.state_dir, false)?;
            } else {
                restore_gate::close(&context.config, Mark::Leaving)?;
            }
        }
        Order::SkipArchive => {
            restore_gate::close(&context.config, Mark::Redirected)?;
            return Ok(Answer::Done);
        }
        Order::SyncNames(names) => context.conf.write_sync_names(&names)?,
        Order::Settings { vetted, ceilings, floors, loads_anyway } => {
            if Postmaster::find(data_dir).is_none() {
                return Ok(Answer::Done);
            }
            return write_settings(context, &vetted, ceilings, floors, loads_anyway);
        }
        Order::History(timeline) => {
            let path = data_dir.join(format!("pg_wal/{:08X}.history", timeline.0));
            let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
            return Ok(Answer::Text(text));
        }
    }
    reload(data_dir)?;
    Ok(Answer::Done)
}

fn reload(data_dir: &Path) -> std::io::Result<()> {
    Postmaster::find(data_dir).map_or(Ok(()), Postmaster::reload)
}

fn write_settings(
    context: &Context,
    vetted: &Vetted,
    ceilings: BTreeMap<String, u64>,
    floors: Floors,
    loads_anyway: bool,
) -> anyhow::Result<Answer> {
    let postgres = &context.config.postgres;
    let bounds = if postgres.data_dir.join("standby.signal").exists() {
        // What a standby was started with, its next start will need as well; a host that cannot tell must not write less than it
        // wrote before.
        let read = control::floors(&postgres.bin_dir, &postgres.data_dir);
        let least = tokio::runtime::Handle::current().block_on(read).unwrap_or(floors);
        Bounds::of_standby(least, &postgres.data_dir)
    } else {
        Bounds::of_primary(ceilings, &postgres.data_dir)
    };
    if context.conf.write_settings(vetted, &bounds)? || loads_anyway {
        reload(&postgres.data_dir)?;
    }
    Ok(Answer::Floors(bounds.least))
}
