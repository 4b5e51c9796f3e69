//! A model of the replication slots in a data directory, and of the WAL that they retain.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use pgha_core::observation;
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::SlotName;

/// `max_slot_wal_keep_size`.
pub(crate) const MOST: u64 = 30_000;

/// Who uses a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A member that streams from here.
    Member(usize),
    /// A receiver of WAL.
    Physical,
    /// A consumer of changes.
    Logical,
    /// Nothing: it holds the name of a lost logical slot, and retains no WAL.
    Placeholder,
}

/// A slot.
#[derive(Debug, Clone, Copy)]
pub struct Slot {
    kind: Kind,
    /// `restart_lsn`, or `confirmed_flush_lsn` of a logical one: what lies before is not needed any more.
    pub position: u64,
    /// The same on disk: a crash goes back to it.
    saved: u64,
    /// WAL that it needs is gone.
    lost: bool,
    /// It has held up vacuum for a standby (`xmin`).
    feedback: bool,
    /// The start of the server through which a consumer reads.
    reader: Option<u32>,
    /// Stands for the database and plugin of a logical slot.
    pub source: i32,
    /// It is a failover slot.
    pub failover: bool,
    /// It belongs to the slot sync worker.
    synced: bool,
    /// It is a copy without its serialized snapshot.
    pub incomplete: bool,
}

impl Slot {
    /// One that is made, and saved, at a position.
    pub fn new(kind: Kind, position: u64) -> Self {
        Self {
            kind,
            position,
            saved: position,
            lost: false,
            feedback: false,
            reader: None,
            source: 0,
            failover: false,
            synced: false,
            incomplete: false,
        }
    }

    /// A logical one with this database and plugin.
    pub fn logical(position: u64, source: i32, failover: bool) -> Self {
        Self { source, failover, ..Self::new(Kind::Logical, position) }
    }

    /// Whether WAL that it needs has been removed.
    pub fn is_lost(&self) -> bool {
        self.lost
    }

    /// Whether it is of no use: it is lost, or it holds back vacuum from a standby.
    pub fn is_invalidated(&self, on_primary: bool) -> bool {
        self.lost || (self.kind != Kind::Logical && self.feedback && !on_primary)
    }

    fn is_active(&self, server: &impl Users) -> bool {
        match self.kind {
            Kind::Member(member) => server.serves(member),
            Kind::Physical | Kind::Logical => self.reader == Some(server.number()),
            Kind::Placeholder => false,
        }
    }
}

/// A running server, as its slots see it.
pub trait Users {
    /// The start of it.
    fn number(&self) -> u32;
    /// Whether a member streams from it.
    fn serves(&self, member: usize) -> bool;
}

/// The slots of a data directory.
#[derive(Debug, Clone, Default)]
pub struct Slots {
    all: BTreeMap<SlotName, Slot>,
    /// `sync_replication_slots`.
    pub sync_enabled: bool,
    /// `synchronized_standby_slots`.
    pub awaited: BTreeSet<SlotName>,
}

impl Slots {
    /// One of them, if it can be used.
    pub fn usable(&self, name: &SlotName) -> Option<&Slot> {
        self.all.get(name).filter(|slot| !slot.lost && slot.kind != Kind::Placeholder)
    }

    /// Whether this name is taken.
    pub fn exists(&self, name: &SlotName) -> bool {
        self.all.contains_key(name)
    }

    /// Whether there is a usable one of that kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.all.values().any(|slot| slot.kind == kind && !slot.lost)
    }

    /// Adds one, unless its name is taken.
    pub fn create(&mut self, name: SlotName, slot: Slot) {
        self.all.entry(name).or_insert(slot);
    }

    /// A checkpoint invalidates one.
    pub fn invalidate(&mut self, name: &SlotName) {
        if let Some(slot) = self.all.get_mut(name) {
            slot.lost = true;
        }
    }

    /// Takes the snapshots from all logical ones, or gives them back.
    pub fn set_incomplete(&mut self, incomplete: bool) {
        self.all.values_mut().filter(|slot| slot.kind == Kind::Logical).for_each(|slot| slot.incomplete = incomplete);
    }

    /// Drops one and creates it again.
    pub fn recreate(&mut self, name: SlotName, slot: Slot) {
        self.all.insert(name, slot);
    }

    /// Drops one, unless somebody uses it. Returns it with its member, if it was a member's.
    pub fn remove(&mut self, name: &SlotName, server: &impl Users) -> Option<(usize, Slot)> {
        self.all.get(name).filter(|slot| !slot.is_active(server))?;
        match self.all.remove(name) {
            Some(slot @ Slot { kind: Kind::Member(member), .. }) => Some((member, slot)),
            _ => None,
        }
    }

    /// A member has confirmed WAL, and perhaps told which rows it still reads (`hot_standby_feedback`).
    pub fn confirm(&mut self, member: usize, lsn: u64, feedback: bool) {
        if let Some(slot) = self.all.values_mut().find(|slot| slot.kind == Kind::Member(member)) {
            slot.position = slot.position.max(lsn);
            slot.feedback |= feedback;
        }
    }

    /// `pg_replication_slot_advance`: forwards only, and not under a reader.
    pub fn advance(&mut self, name: &SlotName, to: u64, server: &impl Users) {
        if let Some(slot) = self.all.get_mut(name).filter(|slot| !slot.lost && !slot.is_active(server)) {
            slot.position = slot.position.max(to);
        }
    }

    /// A consumer connects to a server, or leaves it.
    pub fn attach(&mut self, name: &SlotName, reader: Option<u32>) {
        if let Some(slot) = self.all.get_mut(name) {
            slot.reader = reader;
        }
    }

    /// A consumer has confirmed what it read through a server.
    pub fn consumed(&mut self, name: &SlotName, reader: u32, to: u64) {
        if let Some(slot) = self.all.get_mut(name).filter(|slot| slot.reader == Some(reader)) {
            slot.position = slot.position.max(to);
        }
    }

    /// A checkpoint at `end` saves them, and gives up those that hold back too much. Says from where on WAL is needed.
    pub fn checkpoint(&mut self, end: u64) -> u64 {
        let mut needed = end;
        for slot in self.all.values_mut().filter(|slot| slot.kind != Kind::Placeholder) {
            slot.saved = slot.position;
            slot.lost |= slot.position + MOST < end;
            if slot.lost {
                // Its reader is thrown out.
                slot.reader = None;
            } else {
                needed = needed.min(slot.position);
            }
        }
        needed
    }

    /// After a crash they are as they were saved.
    pub fn recover(&mut self) {
        for slot in self.all.values_mut() {
            slot.position = slot.saved;
        }
    }

    /// Whether the slot of this name belongs to the slot sync worker.
    pub fn is_synced(&self, name: &SlotName) -> bool {
        self.all.get(name).is_some_and(|slot| slot.synced)
    }

    /// The agent's changes before it starts a standby.
    pub fn mark_synced(&mut self, can_synchronize: bool) {
        self.all.values_mut().for_each(|slot| slot.synced = slot.failover && can_synchronize);
        (self.sync_enabled, self.awaited) = (self.all.values().any(|slot| slot.synced), BTreeSet::new());
    }

    /// The end of the WAL that the consumer of this slot may receive.
    pub fn sendable(&self, slot: &Slot) -> u64 {
        let awaited = self.awaited.iter().filter(|_| slot.failover);
        awaited.map(|name| self.usable(name).map_or(0, |it| it.position)).min().unwrap_or(u64::MAX)
    }

    /// A cycle of the slot sync worker of a standby that has this WAL. It creates a slot only while its consumer is reading.
    pub fn synchronize(&mut self, primary: &Self, wal: RangeInclusive<u64>) {
        let is_wanted =
            |name: &SlotName, own: &Slot| primary.all.get(name).is_some_and(|it| it.failover && (it.lost || !own.lost));
        self.all.retain(|name, own| !own.synced || is_wanted(name, own));
        for (name, remote) in primary.all.iter().filter(|(_, remote)| remote.failover) {
            let synced =
                Slot { synced: true, lost: remote.lost, ..Slot::logical(remote.position, remote.source, true) };
            match self.all.get_mut(name) {
                // The worker exits with an error.
                Some(own) if !own.synced || own.position > remote.position => return,
                Some(own) if remote.position <= *wal.end() => *own = synced,
                None if remote.reader.is_some() && wal.contains(&remote.position) => self.create(name.clone(), synced),
                _ => {}
            }
        }
    }

    /// As a query shows them.
    pub fn shown(&self, server: &impl Users, is_primary: bool) -> observation::Slots {
        let mut shown =
            observation::Slots { sync_enabled: self.sync_enabled, awaited: self.awaited.clone(), ..Default::default() };
        for (name, slot) in &self.all {
            let logical = slot.kind == Kind::Logical;
            let position = Lsn(if slot.lost && !logical { 0 } else { slot.position });
            let seen = observation::Slot {
                active: slot.is_active(server),
                invalidated: slot.is_invalidated(is_primary),
                position,
                source: logical.then_some(slot.source),
                failover: slot.failover,
                synced: slot.synced,
                incomplete: slot.incomplete && !is_primary,
            };
            let of_its_kind = if logical { &mut shown.logical } else { &mut shown.physical };
            of_its_kind.insert(name.clone(), seen);
        }
        shown
    }
}

/// Work on slots that an agent does beside its turns.
#[derive(Debug, Clone)]
pub enum SlotWork {
    /// Logical slots are tried on a primary.
    Try(BTreeSet<SlotName>),
    /// Logical slots are made on a primary.
    Create(BTreeSet<SlotName>),
    /// Slots of a standby are moved on.
    Advance(BTreeMap<SlotName, Lsn>),
}
