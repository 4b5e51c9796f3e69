//! Derives hook events from successive states of a member, without I/O.

use pgha_core::config::{HookAction, Hooks};
use pgha_core::types::name::Epoch;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::postmaster::Postmaster;
use serde::{Deserialize, Serialize};

use super::report::{Report, Role, Server};

/// A requested restart that takes longer becomes a stop and a start.
const RESTART_TIMEOUT: Millis = Millis::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) action: HookAction,
    pub(super) role: Role,
    pub(super) epoch: Option<Epoch>,
}

impl Event {
    /// Whether earlier events no longer describe the member.
    pub(super) fn changes_state(self) -> bool {
        !matches!(self.action, HookAction::Restart | HookAction::Reload)
    }
}

/// The lease file, by the guard's rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaseState {
    Absent,
    Valid,
    Expired,
}

/// The agent's report, and what the runner checks itself because the agent may be dead or hung.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberState {
    pub(super) now: Instant,
    pub(super) report: Report,
    /// The reported postmaster still runs.
    pub(super) is_alive: bool,
    pub(super) lease: LeaseState,
}

impl MemberState {
    fn server(&self) -> Option<Server> {
        let server = self.report.server.filter(|_| self.is_alive)?;
        let is_fenced = server.role == Role::Primary && self.lease == LeaseState::Expired;
        Some(if is_fenced { Server { role: Role::Demoted, ..server } } else { server })
    }
}

/// The state that the events so far describe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Announced {
    /// It stays after a stop, so that a start in another role is a role change.
    role: Option<Role>,
    postmaster: Option<Postmaster>,
    /// When the postmaster exited for a requested restart.
    restarting_since: Option<Instant>,
    reloaded: Option<Instant>,
}

impl Announced {
    /// The next state, and the event that leads to it.
    pub(super) fn next(self, state: &MemberState, hooks: &Hooks) -> (Self, Option<Event>) {
        let event = |action, role| Event { action, role, epoch: state.report.epoch };
        let reloaded = state.report.reloaded;
        let Some(Server { postmaster, role }) = state.server() else {
            // Without `on_stop`, a primary that cannot start again would never be told to release an address.
            let has = |action| hooks.commands.contains_key(&action);
            let is_former_primary =
                self.postmaster.is_none() && self.role == Some(Role::Primary) && state.lease != LeaseState::Valid;
            if is_former_primary && has(HookAction::RoleChange) && !has(HookAction::Stop) {
                return (
                    Self { role: Some(Role::Demoted), ..self },
                    Some(event(HookAction::RoleChange, Role::Demoted)),
                );
            }
            let Some(role) = self.role.filter(|_| self.postmaster.is_some()) else { return (self, None) };
            let restarting_since = self.restarting_since.or(state.report.is_restarting.then_some(state.now));
            let may_be_replaced = role == Role::Primary && state.lease != LeaseState::Valid;
            if !may_be_replaced && restarting_since.is_some_and(|since| state.now.since(since) < RESTART_TIMEOUT) {
                return (Self { restarting_since, ..self }, None);
            }
            return (Self { postmaster: None, restarting_since: None, ..self }, Some(event(HookAction::Stop, role)));
        };
        let action = match self.postmaster {
            _ if self.role.is_some_and(|before| before != role) => Some(HookAction::RoleChange),
            None => Some(HookAction::Start),
            Some(before) if before != postmaster => Some(HookAction::Restart),
            Some(_) => (reloaded > self.reloaded).then_some(HookAction::Reload),
        };
        let next = Self { role: Some(role), postmaster: Some(postmaster), restarting_since: None, reloaded };
        (next, action.map(|action| event(action, role)))
    }

    /// Whether the hook of an earlier event would still be told the truth.
    pub(super) fn agrees_with(self, event: Event) -> bool {
        let is_demotion = (event.action, event.role) == (HookAction::RoleChange, Role::Demoted);
        self.role == Some(event.role)
            && (is_demotion || self.postmaster.is_none() == (event.action == HookAction::Stop))
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::config::PrimaryRole;

    use super::LeaseState::{Absent, Expired, Valid};
    use super::Role::{Primary, Replica, StandbyLeader};
    use super::*;

    fn up(pid: i32, role: Role) -> MemberState {
        let report = Report { server: Some(Server::example(pid, role)), ..Report::default() };
        MemberState { now: Instant(0), report, is_alive: true, lease: if role == Primary { Valid } else { Absent } }
    }

    fn down(state: MemberState) -> MemberState {
        MemberState { is_alive: false, ..state }
    }

    fn restarting(state: MemberState) -> MemberState {
        MemberState { report: Report { is_restarting: true, ..state.report }, ..down(state) }
    }

    fn reloaded(state: MemberState, at: u64) -> MemberState {
        MemberState { report: Report { reloaded: Some(Instant(at)), ..state.report }, ..state }
    }

    fn events(states: &[MemberState]) -> String {
        events_with(&HookAction::ALL, states)
    }

    /// Each state is seen twice, because a repetition must be no event.
    fn events_with(actions: &[HookAction], states: &[MemberState]) -> String {
        let commands = actions.iter().map(|action| (*action, Vec::new())).collect();
        let hooks = Hooks { timeout: Millis(1000), primary_role: PrimaryRole::Primary, commands };
        let (mut announced, mut lines) = (Announced::default(), Vec::new());
        for state in states.iter().flat_map(|state| [state, state]) {
            let (next, event) = announced.next(state, &hooks);
            announced = next;
            assert!(event.is_none_or(|event| announced.agrees_with(event)));
            lines.extend(event.map(|it| format!("{} {}", it.action, it.role.word(PrimaryRole::Primary))));
        }
        lines.join(", ")
    }

    #[test]
    fn a_switchover_has_patronis_events() {
        let former = [up(1, Primary), down(up(1, Primary)), up(2, Replica)];
        assert_eq!(events(&former), "on_start primary, on_stop primary, on_role_change replica");
        assert_eq!(events(&[up(1, Replica), up(1, Primary)]), "on_start replica, on_role_change primary");
        assert_eq!(events(&[up(1, Replica), up(1, StandbyLeader)]), "on_start replica, on_role_change standby_leader");
    }

    #[test]
    fn a_crash_is_a_stop_and_a_start() {
        let states = [down(up(1, Replica)), up(2, Replica), down(up(2, Replica)), up(3, Replica)];
        assert_eq!(events(&states), "on_start replica, on_stop replica, on_start replica");
    }

    #[test]
    fn a_requested_restart_is_one_event_unless_it_is_slow_or_loses_the_lease() {
        let (before, after) = (up(1, Primary), up(2, Primary));
        // The request ends with the start, before the server has a role.
        assert_eq!(events(&[before, restarting(before), down(before), after]), "on_start primary, on_restart primary");
        let slow = MemberState { now: Instant(0) + RESTART_TIMEOUT, ..restarting(before) };
        let without = |lease| MemberState { lease, ..restarting(before) };
        for state in [slow, without(Absent), without(Expired)] {
            assert_eq!(events(&[before, restarting(before), state]), "on_start primary, on_stop primary");
        }
    }

    #[test]
    fn a_fenced_primary_is_demoted_without_its_agent() {
        let (serving, frozen) = (up(1, Primary), MemberState { lease: Expired, ..up(1, Primary) });
        let demoted = "on_start primary, on_role_change demoted";
        assert_eq!(events(&[serving, frozen, serving]), format!("{demoted}, on_role_change primary"));
        let rejoined = [serving, frozen, down(frozen), up(2, Replica)];
        assert_eq!(events(&rejoined), format!("{demoted}, on_stop demoted, on_role_change replica"));
    }

    #[test]
    fn without_on_stop_a_crashed_primary_is_demoted_when_it_has_no_lease() {
        let (serving, crashed) = (up(1, Primary), down(up(1, Primary)));
        let (replaced, stopped) = (MemberState { lease: Absent, ..crashed }, "on_start primary, on_stop primary");
        let actions = [HookAction::Start, HookAction::RoleChange];
        assert_eq!(events_with(&actions, &[serving, crashed]), stopped);
        assert_eq!(
            events_with(&actions, &[serving, crashed, replaced, replaced, up(2, Primary)]),
            format!("{stopped}, on_role_change demoted, on_role_change primary")
        );
        assert_eq!(events(&[serving, crashed, replaced]), stopped);
        assert_eq!(events_with(&[HookAction::Start], &[serving, crashed, replaced]), stopped);
    }

    #[test]
    fn a_role_change_is_not_lost_while_the_runner_is_away() {
        assert_eq!(events(&[up(1, Primary), up(3, Replica)]), "on_start primary, on_role_change replica");
    }

    #[test]
    fn only_a_reload_after_the_start_is_an_event() {
        let states = [reloaded(up(1, Replica), 1), reloaded(up(1, Replica), 2)];
        assert_eq!(events(&states), "on_start replica, on_reload replica");
    }
}
