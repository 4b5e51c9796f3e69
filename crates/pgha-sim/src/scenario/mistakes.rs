//! Schedules operator errors, together with the faults that make them worse.

use super::plan::{FAULTS_OVER, FIRST_FAULT, Fault, LAST_FAULT, LEADER, Planned};
use crate::mistake::{Disk, Mistake};
use crate::model::zookeeper::Damage;
use crate::time::{Span, Time};

/// The mistakes of a history, and what makes them worse: one history in ten has any. `spare` is the host that is none yet.
pub(super) fn planned(rng: &mut fastrand::Rng, members: usize, spare: usize) -> Vec<Planned> {
    if rng.u8(0..10) != 0 {
        return Vec::new();
    }
    let mut faults = Vec::new();
    for _ in 0..rng.usize(1..4) {
        let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
        let mut plan = |after: u64, lasts: u64, fault: Fault| {
            faults.push(within(at + Span::millis(after), lasts, fault));
        };
        let member = if rng.bool() { LEADER } else { rng.usize(0..members) };
        let lasts = rng.u64(1000..60_000);
        let mistake = match rng.u8(0..11) {
            10 => Mistake::Restored(rng.usize(0..members)),
            0..=3 => Mistake::Namesake(member, if rng.u8(0..4) == 0 { Disk::Empty } else { Disk::Copied }),
            4 => Mistake::WrongData(member),
            5 => Mistake::Unreadable(member),
            _ => {
                let damages =
                    [Damage::Epoch, Damage::Subtree, Damage::Sync, Damage::Failsafe, Damage::Timelines, Damage::Leader];
                Mistake::Damage(damages[rng.usize(0..damages.len())])
            }
        };
        plan(0, lasts, Fault::Mistake(mistake));
        if mistake == Mistake::Damage(Damage::Leader) {
            // Its holder does not see it.
            let unseen = [Fault::LoseZooKeeper(LEADER), Fault::Freeze(LEADER), Fault::FreezeAgent(LEADER)];
            plan(0, rng.u64(500..20_000), unseen[rng.usize(0..unseen.len())]);
            plan(rng.u64(0..3000), 1, Fault::Mistake(mistake));
        }
        // No draw of its own: seeds that are known stay what they are.
        if at.0.is_multiple_of(4) {
            plan(lasts / 2, 1, Fault::Mistake(Mistake::Damage(Damage::Status)));
        }
        let after = rng.u64(0..20_000);
        match rng.u8(0..8) {
            0 => plan(after, rng.u64(500..20_000), Fault::KillAgent(member)),
            1 => plan(after, rng.u64(500..20_000), Fault::Freeze(member)),
            2 => plan(after, rng.u64(500..20_000), Fault::Power(member)),
            3 => plan(after, rng.u64(500..20_000), Fault::LoseZooKeeper(member)),
            // The two cannot ask each other.
            4 if matches!(mistake, Mistake::Namesake(..)) => plan(0, lasts, Fault::Part(member, spare)),
            5 if matches!(mistake, Mistake::Namesake(..)) => plan(after, rng.u64(500..20_000), Fault::StopAgent(spare)),
            4..=5 => plan(after, 1, Fault::KillPostgres(member)),
            _ => {}
        }
    }
    // What a member has confirmed is on record in `status` alone: without it nobody can tell an old disk from a new one.
    if faults.iter().any(|planned| matches!(planned.fault, Fault::Mistake(Mistake::Restored(_)))) {
        faults.retain(|planned| planned.fault != Fault::Mistake(Mistake::Damage(Damage::Status)));
    }
    faults
}

/// A fault for so many milliseconds, which is over when all of them are.
fn within(at: Time, lasts: u64, fault: Fault) -> Planned {
    let at = at.min(Time(FAULTS_OVER.0 - 1));
    Planned { at, lasts: Span::millis(lasts).min(Span(FAULTS_OVER.since(at).0 - 1)), fault }
}

/// Somebody damages one znode twice within a lease, and something else happens soon.
pub(super) fn damages(rng: &mut fastrand::Rng, ttl: u64) -> Vec<Planned> {
    let begin = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
    let plan = |after: u64, lasts: u64, fault: Fault| within(begin + Span::millis(after), lasts, fault);
    let damage = Fault::Mistake(Mistake::Damage(Damage::REPEATED[rng.usize(0..Damage::REPEATED.len())]));
    let lasts = rng.u64(500..20_000);
    let other = [Fault::Power(LEADER), Fault::Freeze(LEADER), Fault::LoseZooKeeper(LEADER), Fault::KillAgent(LEADER)];
    vec![
        plan(0, 1, damage),
        plan(rng.u64(0..ttl), 1, damage),
        plan(rng.u64(0..2 * ttl), lasts, other[rng.usize(0..other.len())]),
    ]
}

/// Somebody deletes everything. Then something else happens, or the leader is away just then, and the one before it comes back.
pub(super) fn loss(rng: &mut fastrand::Rng, ttl: u64) -> Vec<Planned> {
    let everything = Fault::Mistake(Mistake::Damage(Damage::Everything));
    let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
    if rng.bool() {
        let other =
            [Fault::Power(LEADER), Fault::Freeze(LEADER), Fault::LoseZooKeeper(LEADER), Fault::KillAgent(LEADER)];
        let after = at + Span::millis(rng.u64(0..20_000));
        let other = other[rng.usize(0..other.len())];
        return vec![within(at, 0, everything), within(after, rng.u64(500..20_000), other)];
    }
    let successor = ttl + rng.u64(5000..20_000);
    let lost = at + Span::millis(successor);
    vec![
        within(at, successor + rng.u64(0..10_000), Fault::Power(LEADER)),
        within(lost, rng.u64(10_000..60_000), Fault::Power(LEADER)),
        within(lost + Span::millis(rng.u64(0..2000)), 0, everything),
    ]
}

/// Somebody else's receiver counts for a standby that does not get on, and then the primary is lost.
pub(super) fn impostors(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let begin = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
    let (standby, copied) = (rng.usize(0..members), rng.bool());
    let stalls = if rng.bool() { Fault::FreezePostgres(standby) } else { Fault::Isolate(standby) };
    let plan = |after: u64, lasts: u64, fault: Fault| within(begin + Span::millis(after), lasts, fault);
    let stalled = rng.u64(3000..15_000);
    vec![
        plan(0, 25_000, Fault::Mistake(Mistake::Impostor(standby, copied))),
        plan(rng.u64(0..1000), stalled, stalls),
        plan(stalled - rng.u64(0..2000), rng.u64(2000..10_000), Fault::Power(LEADER)),
    ]
}

/// Settings are overridden a few times, some of them just before something else happens.
pub(super) fn overrides(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    for _ in 0..rng.usize(1..4) {
        let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
        let member = if rng.bool() { LEADER } else { rng.usize(0..members) };
        let mistake = match rng.u8(0..4) {
            0 => Mistake::Starve(Some(rng.usize(0..members))),
            1 => Mistake::Starve(None),
            _ => Mistake::AlterSystem(member),
        };
        faults.push(Planned { at, lasts: Span(1), fault: Fault::Mistake(mistake) });
        if rng.bool() {
            let at = at + Span::millis(rng.u64(0..3000));
            faults.push(Planned { at, lasts: Span::millis(rng.u64(500..10_000)), fault: Fault::Power(LEADER) });
        }
    }
    faults
}
