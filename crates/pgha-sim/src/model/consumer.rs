//! A consumer that reads through a slot.

use pgha_core::observation::PermanentSlot;
use pgha_core::types::name::SlotName;

use crate::event::Who;
use crate::model::wal::{Position, Wal};

/// A consumer that reads through a slot, always from the primary.
#[derive(Debug)]
pub struct Consumer {
    /// Its slot.
    pub slot: SlotName,
    /// It reads changes, not WAL.
    pub logical: bool,
    /// It creates its slot whenever that is missing, and takes a snapshot only the first time.
    pub creates_slot: bool,
    /// Everything up to these it has read and confirmed; some of it the cluster may have lost.
    pub has: Vec<Position>,
    /// Where its slot was first created, where an operator recreated it, and what it gave up then: it expects no changes from before.
    pub made: Vec<Position>,
    /// A primary has published the slot's position, and no restore or upgrade has replaced `status` since.
    pub published: bool,
    /// Its site was promoted without having heard of the slot from the other site.
    pub is_unheard_of: bool,
    /// How many attempts in a row found the slot invalidated or missing.
    pub errors: u32,
    /// What it had confirmed in time for every member to know it at the end.
    pub settled: u64,
    /// The server that it reads from.
    pub(crate) reads: Option<Who>,
}

impl Consumer {
    /// One that has read nothing yet.
    pub fn new(slot: &SlotName, kind: &PermanentSlot) -> Self {
        Self {
            slot: slot.clone(),
            logical: *kind != PermanentSlot::Physical,
            creates_slot: false,
            has: Vec::new(),
            made: Vec::new(),
            published: false,
            is_unheard_of: false,
            errors: 0,
            settled: 0,
            reads: None,
        }
    }
}

impl Consumer {
    /// How much of what `at` has it has read.
    pub fn known(&self, wal: &Wal, at: Position) -> Option<u64> {
        self.has.iter().filter_map(|has| wal.shared(at, *has)).max()
    }
}
