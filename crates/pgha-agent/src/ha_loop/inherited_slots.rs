//! Completes the logical slots that a standby already has when its agent starts.
//!
//! Patroni, and pgha before 1.0, copy a slot without its [snapshot](pgha_core::postgres::slot_files).

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt as _;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::{Dcs, Observation, Slots, Standby};
use pgha_core::types::name::SlotName;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::types::upstream::Upstream;
use tokio::task::JoinHandle;

use super::observed::LoopInput;
use super::upstreams::Upstreams;
use crate::context::Context;
use crate::jobs::{self, Repair};

const MIN_BACKOFF: Millis = Millis::from_secs(1);
const MAX_BACKOFF: Millis = Millis::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct InheritedSlots {
    state: State,
    backoff: Millis,
    /// The slots that the last attempt could not repair, and why.
    failed: BTreeMap<SlotName, String>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Unchecked,
    /// The task returns `None` if it cannot examine the local slots.
    Copying(JoinHandle<Option<Repair>>),
    Incomplete {
        since: Instant,
    },
    Complete,
}

impl InheritedSlots {
    pub(super) fn poll(&mut self, context: &Arc<Context>, input: &LoopInput, upstreams: &Upstreams) {
        // Only while it streams is its WAL known to be the leader's.
        let standby = input.observation.postgres.standby().filter(|it| it.streaming && it.closed.is_none());
        self.state = match (&mut self.state, standby) {
            (State::Copying(task), _) if task.is_finished() => {
                self.backoff = Millis(self.backoff.0 * 2).clamp(MIN_BACKOFF, MAX_BACKOFF);
                match task.now_or_never() {
                    Some(Ok(Some(Repair { failed, is_pending }))) => {
                        self.failed = failed;
                        let is_complete = self.failed.is_empty() && !is_pending;
                        if is_complete { State::Complete } else { State::Incomplete { since: input.looked } }
                    }
                    _ => State::Incomplete { since: input.looked },
                }
            }
            (State::Copying(task), None) => {
                task.abort();
                State::Unchecked
            }
            (State::Incomplete { since }, _) if input.looked.since(*since) >= self.backoff => State::Unchecked,
            (State::Unchecked, Some(standby)) if standby.slots.logical.is_empty() => {
                self.failed.clear();
                State::Complete
            }
            (State::Unchecked, Some(standby)) => {
                copy(context, input, upstreams, standby).map_or(State::Unchecked, State::Copying)
            }
            _ => return,
        };
    }

    pub(super) fn mark_incomplete(&self, slots: &mut Slots) {
        for (name, slot) in &mut slots.logical {
            slot.incomplete = self.failed.contains_key(name);
        }
    }

    pub(super) fn finding(&self, observation: &Observation) -> Option<Finding> {
        let incomplete = observation.postgres.standby()?.slots.logical.iter().filter(|(_, slot)| slot.incomplete);
        let (slots, causes): (Vec<&str>, Vec<&String>) =
            incomplete.filter_map(|(name, _)| Some((name.as_str(), self.failed.get(name)?))).unzip();
        let why =
            format!("what it has inherited lacks the serialized snapshot, and could skip commits: {}", causes.first()?);
        Some(Finding::LogicalSlotsMissing { slots: slots.join(", "), why })
    }
}

/// Asks the leader, because the upstream of a cascading standby may lack the snapshots too.
fn copy(
    context: &Arc<Context>,
    input: &LoopInput,
    upstreams: &Upstreams,
    standby: &Standby,
) -> Option<JoinHandle<Option<Repair>>> {
    let Dcs::Seen(cluster) = &input.observation.dcs else { return None };
    let upstream = match standby.upstream.clone()? {
        Upstream::Member(_) => cluster.leader.as_ref()?.name.clone().into(),
        source @ Upstream::Source(_) => source,
    };
    let source = upstreams.server(context, &upstream).ok()?;
    let (context, replayed) = (context.clone(), standby.replayed);
    Some(tokio::spawn(async move {
        let repair = jobs::copy_snapshots(&context, &source, replayed).await;
        repair.inspect_err(|error| tracing::warn!(%error, "cannot check the logical slots; retrying")).ok()
    }))
}
