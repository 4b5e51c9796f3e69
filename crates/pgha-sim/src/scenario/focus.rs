//! Histories that exercise one rule which random faults would hardly ever reach.

use pgha_core::observation::PermanentSlot;
use pgha_core::types::name::SlotName;
use pgha_core::wire::{ClusterSettings, SynchronousMode};

use super::plan::{FIRST_FAULT, Fault, LEADER, Moment, Planned, Replay, Strike};
use crate::mistake::Mistake;
use crate::model::archive::Obstacle;
use crate::model::zookeeper::Damage;
use crate::time::Span;

/// The rule that a history exercises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Focus {
    /// The priority of this standby does not count while it lags.
    LaggingStandby(usize),
    /// A promotion times out only without progress.
    SlowPromotion,
    /// A conflicting file does not block WAL archiving.
    ArchiveConflict,
    /// A standby replaces a copy of a logical slot that differs from the primary's slot.
    ChangedSlot,
    /// A switchover keeps the logical slots, and a failover prefers a standby with copies.
    SlotHandover,
    /// PostgreSQL synchronizes the logical slots, and holds their consumers back.
    FailoverSlots,
    /// A lagging standby is promoted before a rewound or cloned member has started.
    NewData,
    /// A failover loses a logical slot together with the znode `status`, which lists it.
    LostStatus,
    /// A failover comes while a declared logical slot cannot be created, and another right after its creation.
    NewSlot,
}

impl Focus {
    pub(super) fn draw(rng: &mut fastrand::Rng, members: usize) -> Self {
        match rng.u8(0..5) {
            0 => Self::LaggingStandby(rng.usize(0..members)),
            1 => Self::SlowPromotion,
            2 => Self::ArchiveConflict,
            3 => Self::ChangedSlot,
            _ => Self::SlotHandover,
        }
    }

    /// Whether its invariant holds only without other faults. A failover, for example, may lose a slot.
    pub(super) fn excludes_other_faults(self) -> bool {
        matches!(
            self,
            Self::SlowPromotion | Self::SlotHandover | Self::FailoverSlots | Self::LostStatus | Self::NewSlot
        )
    }

    /// Sets what the rule needs.
    pub(super) fn configure(self, settings: &mut ClusterSettings) {
        match self {
            Self::LaggingStandby(_) => {
                settings.synchronous_mode = SynchronousMode::On;
                settings.synchronous_node_count = 1;
                settings.maximum_lag_on_failover = 300;
                settings.maximum_lag_on_syncnode = None;
            }
            Self::ChangedSlot | Self::SlotHandover | Self::FailoverSlots | Self::LostStatus | Self::NewSlot => {
                let logical = PermanentSlot::Logical { database: "app".to_owned(), plugin: "pgoutput".to_owned() };
                settings.slots.extend(SlotName::parse("cdc").map(|name| (name, logical)));
            }
            Self::NewData => {
                settings.synchronous_mode = SynchronousMode::Off;
                settings.maximum_lag_on_failover = 1 << 20;
            }
            Self::SlowPromotion | Self::ArchiveConflict => {}
        }
    }

    /// Two episodes, far enough apart for the cluster to heal between them.
    pub(super) fn faults(self, rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
        let mut faults = Vec::new();
        for episode in 0..2 {
            let at = FIRST_FAULT + Span::secs(40 + 160 * episode) + Span::millis(rng.u64(0..3000));
            let mut plan = |after, lasts, fault| {
                faults.push(Planned { at: at + Span::secs(after), lasts: Span::secs(lasts), fault });
            };
            match self {
                Self::LaggingStandby(member) => plan(0, rng.u64(20..60), Fault::ThrottleWal(member)),
                Self::SlowPromotion => {
                    let replay = if rng.bool() { Replay::Advances } else { Replay::Hangs };
                    plan(0, rng.u64(90..110), Fault::SlowPromotion(replay));
                    plan(1, 25, if rng.bool() { Fault::Power(LEADER) } else { Fault::Switchover(None) });
                }
                Self::ArchiveConflict => {
                    let obstacle = [Obstacle::Outage, Obstacle::OtherPartial, Obstacle::OtherSegment][rng.usize(0..3)];
                    plan(0, 20, Fault::Power(LEADER));
                    plan(rng.u64(0..15), 30, Fault::BlockArchiver(obstacle));
                    // A backlog that the primary cannot publish.
                    (0..members).for_each(|member| plan(70, 50, Fault::LoseZooKeeper(member)));
                    plan(72, 45, Fault::BlockArchiver(Obstacle::Outage));
                }
                Self::NewData => {
                    (0..members).for_each(|member| plan(0, 60, Fault::ThrottleWal(member)));
                    plan(0, 1, Fault::Ambush(Moment::NewData, Strike::PowerWithLeader));
                    let member = rng.usize(0..members);
                    plan(1, 15, if rng.bool() { Fault::Power(LEADER) } else { Fault::Reinitialize(member) });
                }
                Self::ChangedSlot => plan(0, 1, Fault::ChangeSlotPlugin),
                Self::LostStatus => {
                    plan(0, 20, Fault::Power(LEADER));
                    (0..members).for_each(|member| plan(1, 1, Fault::DropSlotCopies(member)));
                    plan(1, 1, Fault::Mistake(Mistake::Damage(Damage::Status)));
                }
                Self::NewSlot => {
                    plan(0, 20, Fault::Power(LEADER));
                    plan(45, 1, Fault::Ambush(Moment::NewSlot, Strike::Power));
                }
                Self::FailoverSlots => {
                    // The consumer still reaches the primary when its standbys no longer do.
                    (0..members).for_each(|member| plan(0, 10, Fault::Part(LEADER, member)));
                    plan(rng.u64(1..3), 20, Fault::Power(LEADER));
                    plan(60, 1, Fault::Switchover(None));
                    // A standby that has failed must not hold the consumer back.
                    plan(90, 30, Fault::Power(rng.usize(0..members)));
                }
                Self::SlotHandover => {
                    let member = rng.usize(0..members);
                    if episode == 0 {
                        plan(0, 1, Fault::DropSlotCopies(member));
                    } else {
                        plan(0, 45, Fault::IncompleteSlotCopies(member));
                    }
                    plan(2, 1, Fault::Switchover((rng.u8(0..3) == 0).then_some(member)));
                    if episode == 1 {
                        plan(30, 20, Fault::Power(LEADER));
                    }
                }
            }
        }
        faults
    }
}
