//! Builds and parses the setting `synchronous_standby_names`, and checks whether PostgreSQL has applied it.

use std::collections::{BTreeMap, BTreeSet};

use super::method::SyncMethod;
use crate::observation::{Member, Primary, Sender};
use crate::types::name::{NodeName, StreamName};
use crate::wire::{ClusterSettings, SynchronousMode};

/// The placeholder for strict mode without a standby. No connection can have this name: Postgres replaces a tab in an
/// `application_name` with a question mark (`check_application_name`, `pg_clean_ascii`).
pub(super) const NOBODY: &str = "pgha\tno standby";

/// A placeholder at the start of a list, which shifts the priorities of the names after it. No connection can have this
/// name either.
pub(super) const FIRST: &str = "pgha\tfirst";

/// A value of `synchronous_standby_names`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StandbyNames {
    /// Empty: commits do not wait.
    Nothing,
    /// The placeholder alone: commits wait indefinitely.
    Nobody,
    /// Commits wait for this number of these standbys.
    Of(SyncMethod, usize, BTreeSet<StreamName>),
}

impl StandbyNames {
    /// The value for these standbys. It uses the other method than `shown` if that has some of the same names: a
    /// walsender shows its method but not the count, so a change of the count alone would be invisible.
    pub(super) fn wanted(settings: &ClusterSettings, standbys: &BTreeSet<StreamName>, shown: &Self) -> Self {
        let count = match settings.synchronous_mode {
            SynchronousMode::Off => return Self::Nothing,
            _ if standbys.is_empty() => return Self::without_standbys(settings),
            _ => count(settings, standbys.len()),
        };
        Self::counted(count, standbys.clone(), shown)
    }

    /// `count` of these standbys, with a method that makes the change visible.
    pub(super) fn counted(count: usize, standbys: BTreeSet<StreamName>, shown: &Self) -> Self {
        let form = match shown {
            Self::Of(form, n, those) if *n == count && *those == standbys => *form,
            Self::Of(form, _, those) if !those.is_disjoint(&standbys) => form.other(),
            _ => SyncMethod::Any,
        };
        Self::Of(form, count, standbys)
    }

    /// The names in it.
    pub(crate) fn streams(&self) -> impl Iterator<Item = &StreamName> {
        let streams = if let Self::Of(_, _, streams) = self { Some(streams) } else { None };
        streams.into_iter().flatten()
    }

    /// For a primary that has no standby yet.
    pub fn without_standbys(settings: &ClusterSettings) -> Self {
        if settings.is_strict() { Self::Nobody } else { Self::Nothing }
    }

    /// For the promotion of `me`. In strict mode the first standby that connects confirms commits, without a further reload. Any
    /// value is safe, because `sync` lists no standby yet.
    pub(crate) fn at_promotion(
        settings: &ClusterSettings,
        me: &NodeName,
        members: &BTreeMap<NodeName, Member>,
    ) -> Self {
        let confirming = members.iter().filter(|(name, it)| *name != me && it.is_up() && !it.is_primary && !it.nosync);
        let streams: BTreeSet<StreamName> =
            confirming.filter_map(|(name, it)| it.stream.clone().filter(|stream| stream.member() == name)).collect();
        if settings.is_strict() && !streams.is_empty() {
            Self::Of(SyncMethod::Any, 1, streams)
        } else {
            Self::without_standbys(settings)
        }
    }

    /// The standbys that commits wait for, for a reason's text.
    pub fn describe(&self) -> String {
        match self {
            Self::Nothing => "no standby".to_owned(),
            Self::Nobody => "a synchronous standby, of which there is none".to_owned(),
            Self::Of(_, count, streams) => {
                let members: Vec<&str> = streams.iter().map(|stream| stream.member().as_str()).collect();
                format!("{count} of {}", members.join(", "))
            }
        }
    }

    /// The same standbys with the other method.
    pub(super) fn turned(&self) -> Self {
        match self {
            Self::Of(form, count, standbys) => Self::Of(form.other(), *count, standbys.clone()),
            plain => plain.clone(),
        }
    }

    /// The text of the setting.
    pub fn render(&self) -> String {
        match self {
            Self::Nothing => String::new(),
            Self::Nobody => format!("\"{NOBODY}\""),
            Self::Of(form, count, standbys) => spell(*form, *count, standbys),
        }
    }

    /// Parses what [`Self::render`] writes. Any other value is an operator's, and counts as empty, which is the safest
    /// assumption.
    pub fn parse(text: &str) -> Self {
        let named = |list: &str| -> Option<BTreeSet<StreamName>> {
            let quoted = |name: &str| StreamName::parse(name.strip_prefix('"')?.strip_suffix('"')?);
            let streams: BTreeSet<StreamName> =
                list.split(',').map(|name| quoted(name.trim())).collect::<Option<_>>()?;
            let members: BTreeSet<&NodeName> = streams.iter().map(StreamName::member).collect();
            (members.len() == streams.len()).then_some(streams)
        };
        let counted = |form: SyncMethod, text: &str| -> Option<Self> {
            let (count, list) = text.split_once(" (")?;
            Some(Self::Of(form, count.parse().ok()?, named(list.strip_suffix(')')?)?))
        };
        let read = match (text, text.strip_prefix("ANY ")) {
            _ if text == Self::Nobody.render() => Some(Self::Nobody),
            (_, Some(rest)) => counted(SyncMethod::Any, rest),
            _ => named(text).filter(|one| one.len() == 1).map(|one| Self::Of(SyncMethod::Any, 1, one)).or_else(|| {
                let filler = format!("(\"{FIRST}\",");
                text.contains(&filler).then(|| counted(SyncMethod::First, &text.replacen(&filler, "(", 1)))?
            }),
        };
        read.unwrap_or(Self::Nothing)
    }

    /// Whether every process involved in waiting for standbys has visibly loaded this value.
    ///
    /// A query shows a setting as soon as its own backend has reloaded it. Backends wait only when the *checkpointer* has
    /// (`UpdateSharedMemoryConfig` sets `sync_standbys_defined`), and are released by *walsenders* according to their own
    /// copy (`SyncRepReleaseWaiters`). A walsender's copy shows in its `sync_priority` alone (`SyncRepInitConfig` sets it;
    /// `sync_state` is made from that and from the setting of whoever asks, `pg_stat_get_wal_senders`): 0 when it is not
    /// named, its place in a list of which the first ones are waited for, 1 in any other (`SyncRepGetStandbyPriority`).
    /// All of it in Postgres 15.
    pub(super) fn applied(&self, primary: &Primary) -> bool {
        let state = |sender: &Sender| match self {
            Self::Of(form, _, streams) if streams.iter().any(|stream| stream.as_str() == sender.name) => Some(*form),
            _ => None,
        };
        primary.checkpointer_settled
            && primary.senders.iter().filter(|sender| sender.streaming).all(|sender| sender.named == state(sender))
    }
}

/// Whether commits wait for more standbys than are streaming.
pub fn waits_in_vain(primary: &Primary) -> bool {
    let is_there = |name: &str| primary.senders.iter().any(|it| it.streaming && it.name == name);
    if primary.sync_names.split('"').skip(1).step_by(2).all(is_there) {
        // The fast path for the usual case.
        return false;
    }
    let streams = |name: &&StreamName| primary.senders.iter().any(|it| it.streaming && it.name == name.as_str());
    match StandbyNames::parse(&primary.sync_names) {
        StandbyNames::Nothing => false,
        StandbyNames::Nobody => true,
        StandbyNames::Of(_, count, standbys) => standbys.iter().filter(streams).count() < count,
    }
}

/// How many of these standbys a commit waits for in synchronous mode.
pub(super) fn count(settings: &ClusterSettings, standbys: usize) -> usize {
    match settings.synchronous_mode {
        SynchronousMode::Quorum => settings.synchronous_node_count.clamp(1, standbys),
        SynchronousMode::On | SynchronousMode::Off => standbys,
    }
}

/// See [`SyncMethod`].
pub(super) fn spell<'a>(form: SyncMethod, count: usize, streams: impl IntoIterator<Item = &'a StreamName>) -> String {
    let (mut list, mut length) = (String::new(), 0);
    for stream in streams {
        list.push_str(if list.is_empty() { "\"" } else { ",\"" });
        list.push_str(stream.as_str());
        list.push('"');
        length += 1;
    }
    match form {
        SyncMethod::Any if length == 1 => list,
        SyncMethod::Any => format!("ANY {count} ({list})"),
        SyncMethod::First => format!("{count} (\"{FIRST}\",{list})"),
    }
}
