//! Generates a scenario from a seed: the cluster, its settings, and the schedule of faults.

mod adoption;
mod candidates;
mod closed;
mod delay;
mod disturbances;
mod fitness;
mod focus;
mod handovers;
mod mistakes;
mod plan;
mod pooler;
mod restores;
mod sites;
pub(crate) mod upgrades;
mod zones;

use std::collections::BTreeMap;

use pgha_core::lease::timing::{Profile, TOLERATED_DISTURBANCE, Timing};
use pgha_core::observation::{Disk, PermanentSlot};
use pgha_core::types::name::{NodeName, SlotName};
use pgha_core::types::time::Millis;
use pgha_core::wire::{ClusterSettings, SynchronousMode};

pub use adoption::{ADOPTION_SEEDS, AdoptionPath};
pub use closed::CLOSED_SEEDS;
pub use delay::{DELAY_SEEDS, Delay};
pub use disturbances::DISTURBANCE_SEEDS;
pub use fitness::FITNESS_SEEDS;
pub use focus::Focus;
pub use handovers::HANDOVER_SEEDS;
pub use plan::{Defect, Disturbance, SiteFault, Transaction, UpgradeFault, UpgradeOrder};
pub use plan::{Edit, FAULTS_OVER, Fault, LEADER, Moment, Planned, Replay, Strike};
pub(crate) use plan::{FIRST_FAULT, HEALING, LAST_FAULT, QUIET};
pub use pooler::POOLER_SEEDS;
pub use restores::RESTORE_SEEDS;
pub(crate) use sites::EPISODES;
pub use sites::{SITE_SEEDS, Sites};
pub use upgrades::UPGRADE_SEEDS;
pub use zones::{ZONE_SEEDS, Zones};

use crate::mistake::{self, Mistake};
use crate::model::postgres::Breakage;
use crate::time::{Span, Time};

/// From this seed up to [`RESTORE_SEEDS`], primaries move ZooKeeper's leader. That would change the histories of lower seeds.
pub const SEPARATION_SEEDS: u64 = 1 << 59;

/// A history before it happens.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// Where it came from.
    pub seed: u64,
    /// Members.
    pub members: usize,
    /// Servers of the ensemble, on the first hosts.
    pub servers: usize,
    /// Timings.
    pub timing: Timing,
    /// Cluster-wide settings.
    pub settings: ClusterSettings,
    /// Hosts have a kernel watchdog.
    pub watchdog: bool,
    /// Primaries must have one, and this member's host has none all the same.
    pub without_watchdog: Option<usize>,
    /// This member is tagged `nofailover`.
    pub nofailover: Option<usize>,
    /// This member has greater priorities than the others.
    pub preferred: Option<usize>,
    /// This member streams from that one.
    pub relay: Option<(usize, usize)>,
    /// New members are copied from this one.
    pub clonefrom: Option<usize>,
    /// This member lives on the archive alone.
    pub nostream: Option<usize>,
    /// One member is a delayed standby.
    pub delay: Option<Delay>,
    /// The hosts have zones.
    pub zones: Option<Zones>,
    /// There is a second site, which has these faults and is otherwise the same.
    pub sites: Option<(Sites, Vec<Planned>)>,
    /// The cluster takes over an existing database.
    pub adoption: Option<AdoptionPath>,
    /// Commits wait until standbys have replayed them.
    pub remote_apply: bool,
    /// A host that is none yet, where one will be started under the name of a member.
    pub spare: Option<usize>,
    /// Nothing goes wrong but that links between two hosts are cut, one at a time.
    pub one_link: bool,
    /// Its only faults are those of `candidates`, one at a time: what the agents decide is then predictable.
    pub calm: bool,
    /// The rule that it exercises in particular.
    pub focus: Option<Focus>,
    /// Logical slots that their consumers create.
    pub undeclared: BTreeMap<SlotName, PermanentSlot>,
    /// What agents do comes late now and then.
    pub late_effects: bool,
    /// A logical slot exceeds `max_slot_wal_keep_size` whenever its consumer goes away.
    pub slots_overflow: bool,
    /// Clients use a pooler, which planned stops drain.
    pub has_pooler: bool,
    /// Its only faults are disturbances, which must end no session and change no role.
    pub rides_out: bool,
    /// Its only faults are those of `fitness`, so that a fit successor is always there.
    pub has_fit_successor: bool,
    /// Its only faults are those of `closed`.
    pub has_only_closed_standbys: bool,
    /// Everything that will happen.
    pub faults: Vec<Planned>,
}

impl Scenario {
    /// Whether strict mode is on throughout.
    pub fn is_always_strict(&self) -> bool {
        self.settings.is_strict() && self.faults.iter().all(|planned| planned.fault != Fault::Edit(Edit::Strict))
    }

    /// Three members that nothing sets apart, and these faults alone. The seed decides the rest.
    pub fn alike(seed: u64, synchrony: SynchronousMode, faults: Vec<Planned>) -> Self {
        Self {
            members: 3,
            settings: ClusterSettings { synchronous_mode: synchrony, ..ClusterSettings::default() },
            without_watchdog: None,
            nofailover: None,
            preferred: None,
            relay: None,
            clonefrom: None,
            nostream: None,
            remote_apply: false,
            spare: None,
            calm: false,
            focus: None,
            faults,
            ..Self::with_declared_slots(seed)
        }
    }

    /// The scenario of a seed.
    pub fn of(seed: u64) -> Self {
        let mut scenario = Self::with_declared_slots(seed);
        if seed % 7 == 3 && scenario.sites.is_none() && !(UPGRADE_SEEDS..2 * UPGRADE_SEEDS).contains(&seed) {
            let slots = std::mem::take(&mut scenario.settings.slots).into_iter();
            (scenario.settings.slots, scenario.undeclared) =
                slots.partition(|(_, kind)| *kind == PermanentSlot::Physical);
        }
        scenario
    }

    fn with_declared_slots(seed: u64) -> Self {
        let drawn = Self::drawn(seed);
        if (FITNESS_SEEDS..DISTURBANCE_SEEDS).contains(&seed) {
            return drawn.with_unfit_members();
        }
        if (DISTURBANCE_SEEDS..SEPARATION_SEEDS).contains(&seed) {
            return if seed % 32 == 31 { drawn.with_late_returns() } else { drawn.with_disturbances() };
        }
        if (ZONE_SEEDS..2 * ZONE_SEEDS).contains(&seed) {
            return drawn.with_zones();
        }
        if (SITE_SEEDS..2 * SITE_SEEDS).contains(&seed) {
            return drawn.with_second_site();
        }
        if (ADOPTION_SEEDS..2 * ADOPTION_SEEDS).contains(&seed) {
            return drawn.with_adoption();
        }
        if (UPGRADE_SEEDS..2 * UPGRADE_SEEDS).contains(&seed) {
            return drawn.with_upgrade();
        }
        if (DELAY_SEEDS..2 * DELAY_SEEDS).contains(&seed) {
            return drawn.with_delayed_standby();
        }
        if (CLOSED_SEEDS..2 * CLOSED_SEEDS).contains(&seed) {
            return drawn.with_closed_standbys();
        }
        if (HANDOVER_SEEDS..2 * HANDOVER_SEEDS).contains(&seed) {
            let faults = handovers::episodes(&mut fastrand::Rng::with_seed(!seed), drawn.members);
            return Self { spare: None, one_link: false, calm: false, focus: None, faults, ..drawn };
        }
        if seed < RESTORE_SEEDS {
            return drawn;
        }
        if seed >= POOLER_SEEDS {
            return drawn.with_pooler();
        }
        let faults = restores::episodes(&mut fastrand::Rng::with_seed(!seed), drawn.members);
        Self { relay: None, spare: None, one_link: false, calm: false, focus: None, faults, ..drawn }
    }

    /// A short delay lets the standby diverge before a failover is over.
    fn with_delayed_standby(self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let members = self.members.max(3);
        let delay = Delay { member: rng.usize(..members), length: Span::secs(if rng.bool() { 1 } else { 45 }) };
        let faults = delay::episodes(&mut rng, members, delay.member);
        let plain = Self::alike(0, self.settings.synchronous_mode, faults);
        Self { seed: self.seed, members, delay: Some(delay), nofailover: Some(delay.member), one_link: false, ..plain }
    }

    /// Half of these histories keep their faults, during which every restarted standby stays closed.
    fn with_closed_standbys(mut self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        if rng.bool() && self.allows_more_faults() && !self.is_undisturbed() {
            let (lasts, fault) = (self.faults_over().since(FIRST_FAULT), Fault::Subtransactions(Transaction::Prepared));
            self.faults.insert(0, Planned { at: FIRST_FAULT, lasts, fault });
            return self;
        }
        let (seed, members) = (self.seed, self.members);
        let plain = Self::alike(0, self.settings.synchronous_mode, closed::episodes(&mut rng, members));
        Self { seed, members, one_link: false, late_effects: false, has_only_closed_standbys: true, ..plain }
    }

    /// Adds unfit members. Half of these histories keep their other faults, and then check only the other invariants.
    fn with_unfit_members(self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let mut faults = fitness::episodes(&mut rng, self.members);
        if rng.bool() && self.allows_more_faults() {
            faults.extend(&self.faults);
            faults.sort_by_key(|planned| planned.at);
            return Self { faults, ..self };
        }
        let ClusterSettings { synchronous_mode, early_failover, .. } = self.settings;
        Self {
            settings: ClusterSettings { synchronous_mode, early_failover, ..ClusterSettings::default() },
            timing: Timing::default(),
            servers: 3,
            without_watchdog: None,
            nofailover: None,
            relay: None,
            nostream: None,
            spare: None,
            one_link: false,
            calm: false,
            focus: None,
            late_effects: false,
            has_fit_successor: true,
            faults,
            ..self
        }
    }

    /// Adds a major upgrade. A quarter of these histories keep their other faults.
    fn with_upgrade(mut self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let keeps_faults = rng.u8(..4) == 0 && self.allows_more_faults() && self.spare.is_none();
        if !keeps_faults && self.members == 2 && rng.u8(..3) == 0 {
            (self.members, self.preferred, self.settings.synchronous_mode_strict) = (1, None, false);
        }
        let mut faults = upgrades::episodes(&mut rng, self.members, self.seed % 16 == 5);
        faults.extend(self.faults.iter().filter(|it| keeps_faults && upgrades::allows(it.fault)));
        faults.sort_by_key(|planned| planned.at);
        self.settings.slots.clear();
        Self { has_pooler: rng.bool(), spare: None, one_link: false, calm: false, focus: None, faults, ..self }
    }

    fn with_adoption(self) -> Self {
        let path = if self.seed.is_multiple_of(2) { AdoptionPath::InPlace } else { AdoptionPath::NewHosts };
        let ClusterSettings { synchronous_mode, early_failover, failsafe_mode, .. } = self.settings;
        Self {
            adoption: Some(path),
            faults: adoption::episodes(&mut fastrand::Rng::with_seed(!self.seed), path, self.members),
            settings: ClusterSettings { synchronous_mode, failsafe_mode, early_failover, ..ClusterSettings::default() },
            without_watchdog: None,
            nofailover: None,
            relay: None,
            nostream: None,
            spare: None,
            one_link: false,
            calm: false,
            focus: None,
            late_effects: false,
            ..self
        }
    }

    fn with_second_site(mut self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let kind = match rng.u8(..12) {
            0 => Sites::Switchovers,
            1 => Sites::Restores,
            2..=5 => Sites::Disasters,
            _ => Sites::Everything,
        };
        let mut faults = if kind == Sites::Restores {
            [restores::episodes(&mut rng, self.members), Vec::new()]
        } else {
            sites::episodes(&mut rng, kind)
        };
        for faults in &mut faults {
            let is_alike = |it: &Self| {
                (it.members, it.servers) == (self.members, self.servers)
                    && it.spare.is_none()
                    && it.allows_more_faults()
            };
            if kind == Sites::Everything
                && let Some(random) = std::iter::repeat_with(|| Self::drawn(rng.u64(..))).find(is_alike)
            {
                faults.extend(random.faults.into_iter().filter(|it| sites::allows(it.fault)));
            }
            faults.sort_by_key(|planned| planned.at);
        }
        let [faults, second] = faults;
        // A short one would kill a healthy shutdown.
        self.settings.primary_stop_timeout.take_if(|_| kind == Sites::Switchovers);
        self.settings.slots.retain(|slot, _| !(0..self.members).filter_map(host_name).any(|name| name.owns(slot)));
        Self {
            sites: Some((kind, second)),
            faults,
            has_pooler: rng.bool(),
            relay: None,
            nostream: None,
            spare: None,
            one_link: false,
            calm: false,
            focus: None,
            late_effects: self.late_effects && kind != Sites::Switchovers,
            slots_overflow: false,
            ..self
        }
    }

    /// The same history as the second site sees it.
    pub(crate) fn second_site(&self) -> Option<Self> {
        let (kind, faults) = self.sites.clone()?;
        Some(Self { seed: self.seed + SITE_SEEDS, sites: Some((kind, self.faults.clone())), faults, ..self.clone() })
    }

    /// Adds zones. Half of these histories keep their faults, and the others lose whole zones.
    fn with_zones(self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        if rng.bool() && self.allows_more_faults() && !self.is_undisturbed() {
            return Self { zones: Some(Zones::Two), ..self };
        }
        let members = rng.usize(4..=5);
        let settings = ClusterSettings {
            synchronous_mode: if rng.bool() { SynchronousMode::On } else { SynchronousMode::Quorum },
            synchronous_node_count: [1, 1, 2][rng.usize(..3)],
            early_failover: self.settings.early_failover,
            failsafe_mode: self.settings.failsafe_mode,
            ..ClusterSettings::default()
        };
        Self {
            members,
            settings,
            timing: Timing::default(),
            servers: 3,
            without_watchdog: None,
            nofailover: None,
            relay: None,
            nostream: None,
            zones: Some(Zones::Three),
            spare: None,
            one_link: false,
            calm: false,
            focus: None,
            late_effects: false,
            faults: zones::episodes(&mut rng, members),
            ..self
        }
    }

    /// Adds a pooler and planned stops. Half of these histories keep their other faults, unless those must be the only ones.
    fn with_pooler(self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let mut faults = pooler::episodes(&mut rng, self.members);
        let keeps_faults = rng.bool() && self.allows_more_faults();
        if keeps_faults {
            faults.extend(&self.faults);
        }
        faults.sort_by_key(|planned| planned.at);
        let spare = self.spare.filter(|_| keeps_faults);
        Self { has_pooler: true, spare, one_link: false, calm: false, focus: None, faults, ..self }
    }

    /// Adds disturbances. Half of these histories keep their other faults, and then check only the other invariants.
    fn with_disturbances(self) -> Self {
        let mut rng = fastrand::Rng::with_seed(!self.seed);
        let keeps_faults = rng.bool() && self.allows_more_faults();
        let has_delay = !keeps_faults && rng.u8(0..6) == 0;
        let mut faults = disturbances::episodes(&mut rng, self.watchdog, has_delay);
        let mut settings = ClusterSettings { failsafe_mode: rng.u8(0..4) != 0, ..self.settings.clone() };
        if keeps_faults {
            faults.extend(&self.faults);
            faults.sort_by_key(|planned| planned.at);
            return Self { settings, faults, ..self };
        }
        // Copying a logical slot restarts a standby.
        settings.slots.clear();
        let plain = Self { spare: None, one_link: false, calm: false, focus: None, late_effects: false, ..self };
        let timing = plain.timing.with_failover_delay(if has_delay { TOLERATED_DISTURBANCE } else { Millis(0) });
        // A single server makes its host a quorum, to which all others look lost.
        let servers = plain.servers.max(3);
        Self { timing, servers, rides_out: true, settings, faults, ..plain }
    }

    /// The standbys wait longer than their WAL receivers do, and the primary returns just after they have given up on it.
    fn with_late_returns(self) -> Self {
        let settings = ClusterSettings {
            synchronous_mode: SynchronousMode::Quorum,
            leader_patience: Some(Millis::from_secs(8)),
            ..ClusterSettings::default()
        };
        let faults = disturbances::late_returns(&mut fastrand::Rng::with_seed(!self.seed));
        let timing = Timing::of(Profile::Wide);
        Self { timing, settings, faults, spare: None, one_link: false, calm: false, focus: None, ..self }
    }

    fn allows_more_faults(&self) -> bool {
        !(self.one_link || self.calm || self.focus.is_some() || self.is_maintenance())
    }

    /// Whether the only faults are an operator's requests in a pause.
    pub(crate) fn is_maintenance(&self) -> bool {
        self.faults.iter().any(|planned| planned.fault == Fault::Maintenance)
    }

    fn drawn(seed: u64) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let members = [3, 3, 3, 3, 2, 2, 4, 5][rng.usize(0..8)];
        let servers = [3, 3, 3, 1, 5][rng.usize(0..5)];
        let profile =
            [Profile::Fast, Profile::Balanced, Profile::Balanced, Profile::Balanced, Profile::Wide][rng.usize(0..5)];
        let synchronous = rng.u8(0..4) != 0;
        let mut settings = ClusterSettings {
            synchronous_mode: if synchronous { SynchronousMode::On } else { SynchronousMode::Off },
            member_slots_ttl: Millis::from_secs(if rng.bool() { 20 } else { 1800 }),
            maximum_lag_on_syncnode: (rng.u8(0..4) == 0).then_some(500),
            maximum_lag_on_failover: if rng.bool() { 300 } else { 1 << 20 },
            synchronous_mode_strict: synchronous && rng.u8(0..4) == 0,
            synchronous_node_count: if rng.u8(0..3) == 0 { 2 } else { 1 },
            early_failover: !seed.is_multiple_of(4),
            ..ClusterSettings::default()
        };
        let watchdog = rng.bool();
        // Of three members two are left that may lead.
        let odd_one = |rng: &mut fastrand::Rng| (members > 2 && rng.u8(0..8) == 0).then(|| rng.usize(0..members));
        let without_watchdog = odd_one(&mut rng).filter(|_| watchdog);
        let nofailover = if without_watchdog.is_none() { odd_one(&mut rng) } else { None };
        let preferred = (rng.u8(0..4) == 0).then(|| rng.usize(0..members));
        // One in sixteen has no fault at all, and must not show any.
        let wanted = if rng.u8(0..16) == 0 { 0 } else { rng.usize(1..24) };
        let mut faults = Vec::with_capacity(wanted);
        let mut at = FIRST_FAULT;
        // Some come one after the other, some all at once.
        let pace = (LAST_FAULT.0 - FIRST_FAULT.0) / (wanted as u64 + 1);
        for _ in 0..wanted {
            at = if rng.u8(0..4) == 0 { at + Span::millis(rng.u64(0..3000)) } else { at + Span(rng.u64(0..2 * pace)) };
            if at >= LAST_FAULT {
                break;
            }
            let mut plan = |at: Time, lasts: u64, fault: Fault| {
                let longest = FAULTS_OVER.since(at).0 - 1;
                faults.push(Planned { at, lasts: Span(lasts.min(longest)), fault });
            };
            if rng.u8(0..5) == 0 {
                let (one, gap, other) = pair(&mut rng, members.max(servers), members);
                plan(at, rng.u64(3_000_000..20_000_000), one);
                plan(at + gap, rng.u64(1_000_000..30_000_000), other);
                continue;
            }
            let lasts = match rng.u8(0..6) {
                0 => rng.u64(1..500_000),
                1..=3 => rng.u64(500_000..12_000_000),
                _ => rng.u64(5_000_000..60_000_000),
            };
            let fault = fault(&mut rng, members, members.max(servers), servers);
            let lasts = if matches!(fault, Fault::Ambush(..)) { u64::MAX } else { lasts };
            plan(at, lasts, fault);
        }
        // What was added later is drawn by itself, so that older seeds stay nearly what they were.
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0002);
        if synchronous && rng.u8(0..3) == 0 {
            settings.synchronous_mode = SynchronousMode::Quorum;
        }
        settings.failsafe_mode = rng.u8(0..3) == 0;
        settings.primary_start_timeout = Millis::from_secs([300, 300, 20, 5, 0][rng.usize(0..5)]);
        settings.primary_stop_timeout = (rng.u8(0..3) == 0).then(|| Millis::from_secs(rng.u64(1..10)));
        let relay = (members > 2 && rng.u8(0..6) == 0).then(|| (rng.usize(0..members), rng.usize(0..members)));
        let clonefrom = (members > 2 && rng.u8(0..6) == 0).then(|| rng.usize(0..members));
        let more = if wanted == 0 { 0 } else { rng.usize(0..4) };
        for _ in 0..more {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let lasts = Span(rng.u64(500_000..40_000_000).min(FAULTS_OVER.since(at).0 - 1));
            faults.push(Planned { at, lasts, fault: newer_fault(&mut rng, members) });
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0003);
        if more > 0 && settings.synchronous_mode == SynchronousMode::Quorum {
            // A voter has for a moment what the others have not, and the primary is gone before any of them looks again.
            for _ in 0..2 * more {
                let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
                let behind = rng.usize(0..members);
                let part = Fault::Part(LEADER, behind);
                faults.push(Planned { at, lasts: Span::millis(rng.u64(1000..3000)), fault: part });
                let at = at + Span::millis(rng.u64(50..1000));
                let (lasts, fault) = if rng.u8(0..3) == 0 {
                    (Span::millis(rng.u64(10_000..40_000)), Fault::Blackout(behind))
                } else {
                    (Span(1), Fault::KillPostgres(LEADER))
                };
                faults.push(Planned { at, lasts: lasts.min(Span(FAULTS_OVER.since(at).0 - 1)), fault });
            }
        } else if more == 1 {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let ambush = Fault::Ambush(Moment::Bid, Strike::LoseZooKeeper);
            faults.push(Planned { at, lasts: Span(FAULTS_OVER.since(at).0 - 1), fault: ambush });
        } else if more == 2 && settings.failsafe_mode {
            // A member is away until it is not counted on any more, and comes back when the leader cannot know.
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0 / 2));
            let away = Timing::of(profile).session().0 + Timing::of(profile).ttl.0 * 10 + rng.u64(0..8000);
            let lasts = Span::millis(away).min(Span(FAULTS_OVER.since(at).0 - 1));
            faults.push(Planned { at, lasts, fault: Fault::Power(rng.usize(0..members)) });
            let at = (at + lasts) - Span::millis(rng.u64(0..4000));
            let lasts = Span::millis(rng.u64(20_000..60_000)).min(Span(FAULTS_OVER.since(at).0 - 1));
            faults.push(Planned { at, lasts, fault: Fault::LoseZooKeeper(LEADER) });
        } else if more == 3 && settings.is_synchronous() {
            // A primary is gone when it has just recorded a standby that is late with everything.
            for _ in 0..3 {
                let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
                let longest = Span(FAULTS_OVER.since(at).0 - 1);
                let slow = Fault::Slow(rng.usize(0..members));
                faults.push(Planned { at, lasts: Span::millis(30_000).min(longest), fault: slow });
                let standby = Fault::KillPostgres(rng.usize(0..members));
                faults.push(Planned { at: at + Span::millis(200), lasts: Span(1), fault: standby });
                faults.push(Planned { at, lasts: longest, fault: Fault::Ambush(Moment::SyncRecord, Strike::Power) });
            }
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0004);
        if more > 0 && settings.synchronous_mode == SynchronousMode::Quorum {
            // A primary that stood still goes on when another has been voted for, and the voter has heard nothing of that.
            for _ in 0..4 {
                let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
                let longest = Span(FAULTS_OVER.since(at).0 - 1);
                let lasts = Span::millis(Timing::of(profile).ttl.0 + rng.u64(0..2000)).min(longest);
                faults.push(Planned { at, lasts, fault: Fault::Freeze(LEADER) });
                let ambush = Fault::Ambush(Moment::Bid, Strike::BlindOthers);
                faults.push(Planned { at, lasts: longest, fault: ambush });
            }
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0005);
        settings.slots = permanent_slots(&mut rng);
        let two_are_left = members > 2 && without_watchdog.is_none() && nofailover.is_none();
        let nostream = (two_are_left && rng.u8(0..8) == 0).then(|| rng.usize(0..members));
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0006);
        if wanted > 0 {
            faults.extend(mistakes::planned(&mut rng, members, members.max(servers)));
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0007);
        if wanted > 0 && rng.u8(0..16) == 0 {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let fault = Fault::Break(rng.usize(0..members), [Breakage::Ends, Breakage::Hangs][rng.usize(0..2)]);
            faults.push(Planned { at, lasts: Span(1), fault });
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_000C);
        if wanted > 0 && rng.u8(0..24) == 0 {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let fault = Fault::Break(rng.usize(0..members), Breakage::Refuses);
            faults.push(Planned { at, lasts: Span(1), fault });
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0009);
        if wanted > 0 && rng.u8(0..12) == 0 {
            faults.extend(mistakes::impostors(&mut rng, members));
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_000B);
        if wanted > 0 && rng.u8(0..12) == 0 {
            faults.extend(mistakes::overrides(&mut rng, members));
        }
        let remote_apply = synchronous && fastrand::Rng::with_seed(seed ^ 0x5EED_000A).u8(0..4) == 0;
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0008);
        if wanted == 0 && rng.bool() {
            faults = maintenance(&mut rng, members);
            // Another standby takes the place of one that does not replay.
            let replaceable = members > settings.synchronous_node_count + 1 && relay.is_none() && nostream.is_none();
            if remote_apply && replaceable {
                let longest = Span::secs(300);
                faults.push(Planned { at: FIRST_FAULT + Span::secs(10), lasts: longest, fault: Fault::PauseReplay(1) });
            }
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0010);
        if wanted > 0 && rng.u8(0..6) == 0 {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let lasts = Span(rng.u64(500_000..60_000_000).min(FAULTS_OVER.since(at).0 - 1));
            let host = if rng.u8(0..3) == 0 { rng.usize(0..members) } else { LEADER };
            faults.push(Planned { at, lasts, fault: Fault::TakePlaces(host) });
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0012);
        if wanted > 0 && rng.u8(0..16) == 0 {
            let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0));
            let lasts = Span::millis(rng.u64(20_000..90_000)).min(Span(FAULTS_OVER.since(at).0 - 1));
            faults.push(Planned { at, lasts, fault: Fault::Missing(rng.usize(0..members)) });
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0013);
        // What a member has confirmed is on record in `status` alone: without it nobody can tell an old disk from a new one.
        let restored = |planned: &Planned| matches!(planned.fault, Fault::Mistake(Mistake::Restored(_)));
        if wanted > 0 && rng.u8(0..24) == 0 && !faults.iter().any(restored) {
            faults.extend(mistakes::damages(&mut rng, Timing::of(profile).ttl.0));
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0014);
        if wanted > 0 && rng.u8(0..40) == 0 && !faults.iter().any(restored) {
            faults.extend(mistakes::loss(&mut rng, Timing::of(profile).ttl.0));
            // Where no host with data is there an empty one makes a new cluster: nothing tells it from the first host of all.
            for planned in &mut faults {
                if let Fault::Mistake(Mistake::Namesake(_, disk)) = &mut planned.fault {
                    *disk = mistake::Disk::Copied;
                }
            }
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0016);
        if wanted > 0 && settings.is_synchronous() && rng.u8(0..12) == 0 {
            faults.extend(cuts_that_heal_in_parts(&mut rng));
        }
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_0011);
        // In most of the histories that would be without a fault links are cut, which nobody is to notice; with one server
        // there is no way round.
        let one_link = faults.is_empty() && servers > 1 && rng.u8(0..4) != 0;
        if one_link {
            faults = single_cuts(&mut rng, members, members.max(servers));
        }
        // With this constant no seed that was in seeds.txt or mutants.txt before draws any.
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_FDDE_4DC7_9DEA);
        if rng.u8(0..16) == 0 {
            let absent = rng.usize(0..members);
            let permanent = (0..members).filter(|member| *member == absent || rng.bool()).filter_map(host_name);
            settings.slots.extend(permanent.map(|name| (name.slot(), PermanentSlot::Physical)));
            settings.member_slots_ttl = Millis::from_secs(20);
            if wanted > 0 && !one_link {
                // Only `status` says that an absent member is one. Without it the slot passes for a client's, and is dropped
                // as soon as its entry is removed.
                let damaged = faults.iter().any(|planned| matches!(planned.fault, Fault::Mistake(Mistake::Damage(_))));
                let is_planned = |planned: &Planned| !(damaged && matches!(planned.fault, Fault::Edit(_)));
                faults.extend(long_absence(&mut rng, absent).into_iter().filter(is_planned));
            }
        }
        // No seed of seeds.txt or mutants.txt that is older than this fault draws it.
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_5142_A6EC_C31F);
        if wanted > 0 && !one_link && rng.u8(0..24) == 0 {
            let at = FIRST_FAULT + Span::secs(rng.u64(30..200));
            faults.push(Planned { at, lasts: Span(1), fault: Fault::StrayTimeline });
            // A standby that is behind the branch point turns to the archive, and later the cluster needs a new ID.
            let lasts = Span::secs(rng.u64(15..30));
            faults.push(Planned { at: at - Span::secs(10), lasts, fault: Fault::Power(rng.usize(0..members)) });
            let at = at + Span::secs(rng.u64(0..70));
            faults.push(Planned { at, lasts: Span(1), fault: Fault::Switchover(None) });
        }
        // With this constant no seed that was in seeds.txt or mutants.txt before draws any.
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_76A3_9FF6_03DC);
        let has_episodes = rng.u32(0..16) == 0 && wanted > 0 && !one_link;
        let calm = has_episodes && rng.bool();
        if calm {
            faults.clear();
        }
        if has_episodes {
            faults.extend(candidates::episodes(&mut rng, members));
        }
        let preferred = if calm { Some(rng.usize(0..members)) } else { preferred };
        // With this constant no seed that was in seeds.txt or mutants.txt before draws any.
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5EED_F98D_F59D_C887);
        let is_focused = rng.u32(0..24) == 0 && wanted > 0 && !one_link && !calm;
        let focus = is_focused.then(|| Focus::draw(&mut rng, members));
        // No seed that was in seeds.txt or mutants.txt before has these remainders.
        let remainders = [
            (34, 16, Focus::FailoverSlots),
            (69, 15, Focus::NewData),
            (97, 33, Focus::LostStatus),
            (101, 33, Focus::NewSlot),
        ];
        let by_remainder = remainders.into_iter().find_map(|(by, rest, focus)| (seed % by == rest).then_some(focus));
        let focus = focus.or(by_remainder.filter(|_| wanted > 0 && !one_link && !calm));
        let is_isolated = focus.is_some_and(|focus| rng.bool() || focus.excludes_other_faults());
        if is_isolated {
            faults.clear();
        }
        if let Some(focus) = focus {
            focus.configure(&mut settings);
            faults.extend(focus.faults(&mut rng, members));
        }
        let preferred = if let Some(Focus::LaggingStandby(member)) = focus { Some(member) } else { preferred };
        let namesakes = |planned: &Planned| matches!(planned.fault, Fault::Mistake(Mistake::Namesake(..)));
        let spare = faults.iter().any(namesakes).then(|| members.max(servers));
        faults.sort_by_key(|planned| planned.at);
        plan::close_up(&mut faults);
        Self {
            seed,
            members,
            servers,
            timing: Timing::of(profile),
            settings,
            watchdog,
            without_watchdog,
            nofailover,
            preferred,
            relay: relay.filter(|(member, from)| member != from),
            clonefrom,
            nostream,
            delay: None,
            zones: None,
            sites: None,
            adoption: None,
            remote_apply,
            spare,
            one_link,
            slots_overflow: !is_isolated && fastrand::Rng::with_seed(seed ^ 0x5EED_CDC0_51A7_0F10).u8(0..6) == 0,
            calm,
            focus,
            undeclared: BTreeMap::new(),
            late_effects: !calm && !is_isolated && fastrand::Rng::with_seed(seed ^ 0x5EED_0015).u8(0..3) == 0,
            has_pooler: false,
            rides_out: false,
            has_fit_successor: false,
            has_only_closed_standbys: false,
            faults,
        }
    }

    /// The member that `member` streams from in place of the leader.
    pub fn relayed(&self, member: usize) -> Option<usize> {
        self.relay.filter(|(it, _)| *it == member).map(|(_, from)| from)
    }

    /// The replay lag that a handover accepts. Simulated WAL is small, so it is lowered where a fault is meant to exceed it.
    pub fn handover_lag_bytes(&self) -> u64 {
        let delays = self.faults.iter().any(|planned| matches!(planned.fault, Fault::DelayReplay(_)));
        if delays || self.sites.as_ref().is_some_and(|(kind, _)| *kind != Sites::Restores) { 1000 } else { u64::MAX }
    }

    /// Whether some slot is a logical one.
    pub fn has_logical_slots(&self) -> bool {
        self.settings.slots.values().chain(self.undeclared.values()).any(|slot| *slot != PermanentSlot::Physical)
    }

    /// Whether the servers are new enough for failover slots.
    pub fn has_failover_slots(&self) -> bool {
        let has_calm_sites = matches!(self.sites, Some((Sites::Switchovers, _)));
        self.focus == Some(Focus::FailoverSlots)
            || has_calm_sites && self.has_logical_slots() && self.seed.is_multiple_of(2)
    }

    /// Whether the cluster starts with a permanent slot for this member.
    pub fn has_member_slot(&self, member: usize) -> bool {
        host_name(member).is_some_and(|name| self.settings.slots.contains_key(&name.slot()))
    }

    /// Hosts: enough for members and servers, and the spare one.
    pub fn hosts(&self) -> usize {
        self.members.max(self.servers) + usize::from(self.spare.is_some())
    }

    /// Whether another standby can take the place of one that commits wait for.
    pub fn has_spare_standby(&self) -> bool {
        let spared = usize::from(self.relay.is_some()) + usize::from(self.nostream.is_some());
        self.settings.is_synchronous() && self.members > 1 + self.settings.synchronous_node_count + spared
    }

    /// When the faults are over; where there are none, when they would be.
    pub fn faults_over(&self) -> Time {
        self.faults
            .iter()
            .chain(self.sites.iter().flat_map(|(_, faults)| faults))
            .map(Planned::over)
            .max()
            .unwrap_or(LAST_FAULT)
    }

    /// Whether nothing is to happen.
    pub fn is_undisturbed(&self) -> bool {
        self.faults.is_empty() && self.sites.is_none()
    }

    /// Whether its primaries move ZooKeeper's leader off their hosts.
    pub fn moves_zookeeper_leader(&self) -> bool {
        (SEPARATION_SEEDS..RESTORE_SEEDS).contains(&self.seed)
    }
}

/// The name of a host, and of its member.
pub(crate) fn host_name(host: usize) -> Option<NodeName> {
    NodeName::try_from(format!("db{}", host + 1)).ok()
}

/// A member with a permanent slot is absent for longer than `member_slots_ttl`. Meanwhile the primary may change, and an operator
/// may remove the slot's entry.
fn long_absence(rng: &mut fastrand::Rng, member: usize) -> Vec<Planned> {
    let at = FIRST_FAULT + Span(rng.u64(0..LAST_FAULT.since(FIRST_FAULT).0 / 2));
    let lasts = Span::secs(rng.u64(50..100));
    let mut faults = vec![Planned { at, lasts, fault: Fault::Power(member) }];
    let meanwhile = [
        (2, Span(1), Fault::Switchover(None)),
        (3, Span::secs(20), Fault::Power(LEADER)),
        (4, Span(1), Fault::Edit(Edit::RemoveMemberSlot(member))),
    ];
    for (one_in, length, fault) in meanwhile {
        if rng.u8(0..one_in) == 0 {
            faults.push(Planned { at: at + Span(rng.u64(0..lasts.0)), lasts: length, fault });
        }
    }
    faults
}

/// Pauses, and what operators ask for in each. An order and what it leads to takes a minute at most.
fn maintenance(rng: &mut fastrand::Rng, members: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    let mut begins = FIRST_FAULT;
    for _ in 0..rng.usize(1..3) {
        let orders = Span::secs(rng.u64(5..40));
        let ends = begins + orders + Span::secs(80);
        faults.push(Planned { at: begins, lasts: ends.since(begins), fault: Fault::Maintenance });
        for _ in 0..rng.usize(1..4) {
            let at = begins + Span::millis(500) + Span(rng.u64(0..orders.0));
            let member = rng.usize(0..members);
            let fault = match rng.u8(0..5) {
                0 => Fault::RestartPostgres(LEADER),
                1 => Fault::RestartPostgres(member),
                2 => Fault::Reinitialize(member),
                3 => Fault::Failover(member),
                _ => Fault::Switchover(Some(member)),
            };
            faults.push(Planned { at, lasts: Span(1), fault });
        }
        begins = ends + Span::secs(30);
    }
    faults
}

/// One link after the other, both ways or one, long enough apart for everything to have been mended.
fn single_cuts(rng: &mut fastrand::Rng, members: usize, hosts: usize) -> Vec<Planned> {
    let mut faults = Vec::new();
    // Every standby streams by then.
    let mut at = FIRST_FAULT + Span::secs(40);
    while at < LAST_FAULT {
        let one = if rng.bool() { LEADER } else { rng.usize(0..members) };
        let other = rng.usize(0..hosts);
        let fault = match rng.u8(0..4) {
            0 => Fault::OneWayLink(one, other),
            1 => Fault::OneWayLink(other, one),
            _ => Fault::Part(one, other),
        };
        let lasts = Span::millis(rng.u64(500..25_000));
        faults.push(Planned { at, lasts, fault });
        at = at + lasts + Span::millis(rng.u64(20_000..40_000));
    }
    faults
}

/// A leader that nobody hears is found by its standbys again before it finds ZooKeeper: it could lead on, and they lead already.
fn cuts_that_heal_in_parts(rng: &mut fastrand::Rng) -> Vec<Planned> {
    let mut faults = Vec::new();
    let mut at = FIRST_FAULT + Span::secs(30);
    while at < LAST_FAULT {
        let (short, long) = (Span::millis(rng.u64(700..4500)), Span::millis(rng.u64(8000..20_000)));
        faults.push(Planned { at, lasts: short, fault: Fault::Isolate(LEADER) });
        faults.push(Planned { at, lasts: long, fault: Fault::LoseZooKeeper(LEADER) });
        at = at + Span::secs(60);
    }
    faults
}

/// One in three has some.
fn permanent_slots(rng: &mut fastrand::Rng) -> BTreeMap<SlotName, PermanentSlot> {
    let logical = PermanentSlot::Logical { database: "app".to_owned(), plugin: "pgoutput".to_owned() };
    let wanted = [[false, false], [false, false], [false, false], [false, false], [true, true], [false, true]];
    let wanted = wanted[rng.usize(0..6)];
    let slots = [("backup", PermanentSlot::Physical), ("cdc", logical)];
    let drawn = slots.into_iter().zip(wanted).filter(|(_, wanted)| *wanted);
    drawn.filter_map(|((name, kind), _)| Some((SlotName::parse(name)?, kind))).collect()
}

/// Two faults that are worse together than one after the other.
fn pair(rng: &mut fastrand::Rng, hosts: usize, members: usize) -> (Fault, Span, Fault) {
    let gap = Span::millis(rng.u64(0..5000));
    let other = rng.usize(0..hosts);
    match rng.u8(0..6) {
        // A standby lags, and then the primary is gone.
        0 | 1 => (Fault::Part(LEADER, rng.usize(0..members)), gap, Fault::Power(LEADER)),
        // A handover over a connection that is stuck.
        2 => (Fault::Part(LEADER, other), gap, Fault::Switchover(None)),
        // Nobody but the agent is left to fence, or nobody but the guard.
        3 => (Fault::KillGuard(LEADER), gap, Fault::Isolate(LEADER)),
        4 => (Fault::KillAgent(LEADER), gap, Fault::Isolate(LEADER)),
        // The ensemble and the primary at once.
        _ => (Fault::KillServer(0), gap, Fault::Power(LEADER)),
    }
}

fn fault(rng: &mut fastrand::Rng, members: usize, hosts: usize, servers: usize) -> Fault {
    let aimed = rng.u8(0..5) < 2;
    let member = if aimed { LEADER } else { rng.usize(0..members) };
    let host = if aimed { LEADER } else { rng.usize(0..hosts) };
    match rng.u8(0..46) {
        0..=4 => Fault::Power(host),
        5..=7 => Fault::Freeze(host),
        8..=9 => Fault::KillAgent(member),
        10..=11 => Fault::FreezeAgent(member),
        12 => Fault::KillGuard(member),
        13..=15 => Fault::KillPostgres(member),
        16 => Fault::FreezePostgres(member),
        17..=18 => Fault::KillServer(rng.usize(0..servers)),
        19 => Fault::Elect,
        20..=23 => Fault::Isolate(host),
        24..=25 => Fault::OneWay(host, rng.bool()),
        26..=27 => Fault::Part(host, rng.usize(0..hosts)),
        28 => Fault::Slow(host),
        29 => Fault::SlowDisk(member),
        30 => Fault::RestartAgent(member),
        31 => Fault::StopAgent(member),
        32 => Fault::RestartPostgres(member),
        33 => Fault::Reinitialize(member),
        34..=36 => Fault::Switchover(rng.bool().then(|| rng.usize(0..members))),
        37 => Fault::Pause,
        38 => Fault::RewindFails(rng.usize(0..members)),
        39 => Fault::StartFails(member),
        40..=41 => Fault::Ambush(Moment::Promotion, Strike::Power),
        _ => {
            let moment =
                [Moment::Rewind, Moment::Copy, Moment::SyncRecord, Moment::Take, Moment::Stop, Moment::Promotion]
                    [rng.usize(0..6)];
            Fault::Ambush(moment, [Strike::Power, Strike::Freeze, Strike::Isolate, Strike::KillAgent][rng.usize(0..4)])
        }
    }
}

fn newer_fault(rng: &mut fastrand::Rng, members: usize) -> Fault {
    let member = if rng.bool() { LEADER } else { rng.usize(0..members) };
    match rng.u8(0..16) {
        0..=2 => Fault::LoseZooKeeper(member),
        3..=5 => Fault::StopEnsemble,
        6..=7 => Fault::DiskFails(member, [Disk::Full, Disk::ReadOnly, Disk::Hung][rng.usize(0..3)]),
        8 => Fault::Failover(rng.usize(0..members)),
        9 => Fault::Scheduled(rng.usize(0..members)),
        10..=11 => Fault::SlowRecovery(member),
        12 => Fault::Edit(Edit::Synchrony),
        13 => Fault::Edit(Edit::SyncCount(rng.usize(1..4))),
        14 => Fault::Edit(Edit::Strict),
        _ => Fault::Edit(Edit::Failsafe),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_one_scenario_and_its_faults_end_in_time() {
        for seed in 0..500 {
            let (one, other) = (Scenario::of(seed), Scenario::of(seed));
            assert_eq!(one.faults, other.faults);
            assert!(one.faults.iter().all(|planned| planned.at + planned.lasts < FAULTS_OVER));
            assert!(one.faults.is_sorted_by_key(|planned| planned.at));
        }
    }
}
