//! The order in which hooks run, and their failures, without I/O.
//!
//! One hook runs at a time. An event that changes the member's state supersedes all earlier ones.

use std::collections::{BTreeMap, VecDeque};

use pgha_core::config::{HookAction, Hooks};
use serde::{Deserialize, Serialize};

use super::events::{Announced, Event};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) event: Event,
    /// Such as `exited with status 1`.
    pub(super) why: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Queue {
    running: Option<Event>,
    /// At most one event of each action.
    waiting: VecDeque<Event>,
    failures: BTreeMap<HookAction, Failure>,
}

impl Queue {
    /// As in Patroni, an event without a hook does not cancel the hook of a start, stop or role change.
    pub(super) fn push(&mut self, event: Event, hooks: &Hooks) {
        let has_hook = hooks.commands.contains_key(&event.action);
        if event.changes_state() {
            self.waiting.retain(|earlier| !has_hook && earlier.changes_state());
        }
        if has_hook {
            self.waiting.retain(|earlier| earlier.action != event.action);
            self.waiting.push_back(event);
        }
    }

    /// Whether the running hook describes a previous state.
    pub(super) fn is_superseded(&self) -> bool {
        self.waiting.front().is_some_and(|next| next.changes_state())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_none() && self.waiting.is_empty()
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.failures.values()
    }

    /// The event whose hook runs next, unless one is running.
    pub(super) fn begin(&mut self) -> Option<Event> {
        if self.running.is_some() {
            return None;
        }
        self.running = self.waiting.pop_front();
        self.running
    }

    /// A success also clears the failures of the same command in other actions, but most scripts ignore `on_reload`.
    pub(super) fn finish(&mut self, outcome: Result<(), String>, hooks: &Hooks) {
        let Some(event) = self.running.take() else { return };
        if let Err(why) = outcome {
            self.failures.insert(event.action, Failure { event, why });
            return;
        }
        let command = hooks.commands.get(&event.action).filter(|_| event.action != HookAction::Reload);
        self.failures.remove(&event.action);
        self.failures.retain(|action, _| command.is_none() || hooks.commands.get(action) != command);
    }

    /// The running hook was killed. It runs again unless it is superseded.
    pub(super) fn interrupt(&mut self) {
        if let Some(event) = self.running.take().filter(|_| !self.is_superseded()) {
            self.waiting.push_front(event);
        }
    }

    /// After a change of the hooks: repeats the failed ones that still describe the member, and forgets the others.
    pub(super) fn retry(&mut self, announced: Announced, hooks: &Hooks) {
        let has_hook = |event: &Event| hooks.commands.contains_key(&event.action);
        self.waiting.retain(has_hook);
        self.failures.retain(|_, failure| has_hook(&failure.event) && announced.agrees_with(failure.event));
        let is_due = |action| self.running.iter().chain(&self.waiting).any(|event| event.action == action);
        let again: Vec<Event> = self.failures().map(|it| it.event).filter(|event| !is_due(event.action)).collect();
        self.waiting.extend(again);
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::config::HookAction::{Reload, Restart, RoleChange, Start, Stop};
    use pgha_core::config::PrimaryRole;
    use pgha_core::types::time::{Instant, Millis};

    use super::*;
    use crate::hooks::events::{LeaseState, MemberState};
    use crate::hooks::report::{Report, Role, Server};

    fn hooks(actions: &[HookAction]) -> Hooks {
        let commands = actions.iter().map(|action| (*action, vec!["/bin/true".to_owned()])).collect();
        Hooks { timeout: Millis(1000), primary_role: PrimaryRole::Primary, commands }
    }

    fn event(action: HookAction) -> Event {
        Event { action, role: Role::Primary, epoch: None }
    }

    /// The first hook is running, and the other events have followed.
    fn after(actions: &[HookAction], hooks: &Hooks) -> Queue {
        let mut queue = Queue::default();
        for action in actions {
            queue.push(event(*action), hooks);
            queue.begin();
        }
        queue
    }

    fn remaining(mut queue: Queue) -> Vec<HookAction> {
        queue.interrupt();
        queue.waiting.iter().map(|event| event.action).collect()
    }

    #[test]
    fn only_a_change_of_state_with_a_hook_supersedes() {
        let all = hooks(&HookAction::ALL);
        assert_eq!(remaining(after(&[Start, Reload, Stop, RoleChange], &all)), [RoleChange]);
        assert_eq!(remaining(after(&[RoleChange, Reload, Restart, Reload], &all)), [RoleChange, Restart, Reload]);
        assert_eq!(remaining(after(&[RoleChange, Reload, Stop], &hooks(&[RoleChange, Reload]))), [RoleChange]);
    }

    #[test]
    fn a_failure_lasts_until_its_action_or_its_command_succeeds() {
        let mut hooks = hooks(&HookAction::ALL);
        hooks.commands.insert(Stop, vec!["/bin/other".to_owned()]);
        for (action, remains) in [(Reload, 1), (Stop, 1), (Restart, 0), (RoleChange, 0)] {
            let mut queue = after(&[RoleChange], &hooks);
            queue.finish(Err("failed".to_owned()), &hooks);
            queue.push(event(action), &hooks);
            queue.begin();
            queue.finish(Ok(()), &hooks);
            assert_eq!(queue.failures().count(), remains, "{action}");
        }
    }

    #[test]
    fn a_retry_repeats_only_what_is_still_true() {
        let (all, mut queue) = (hooks(&HookAction::ALL), Queue::default());
        for failed in [event(Stop), Event { role: Role::Replica, ..event(Start) }, event(RoleChange), event(Reload)] {
            queue.push(failed, &all);
            queue.begin();
            queue.finish(Err("failed".to_owned()), &all);
        }
        let report = Report { server: Some(Server::example(1, Role::Primary)), ..Report::default() };
        let state = MemberState { now: Instant(0), report, is_alive: true, lease: LeaseState::Valid };
        queue.retry(Announced::default().next(&state, &all).0, &hooks(&[Start, Stop, RoleChange]));
        assert_eq!(queue.failures().count(), 1);
        assert_eq!(remaining(queue), [RoleChange]);
    }
}
