//! Coverage: counts the reasons, actions and rare events that simulated histories reach.

use std::collections::BTreeMap;

use pgha_core::decide::action::{Action, Write};
use pgha_core::diagnostics::reason::Reason;

/// Counts.
#[derive(Debug, Default, Clone)]
pub struct Reached {
    /// By reason.
    pub reasons: BTreeMap<&'static str, u64>,
    /// By action.
    pub actions: BTreeMap<&'static str, u64>,
    /// By turn of fate.
    pub marks: BTreeMap<&'static str, u64>,
    /// Reasons that gave way to another: which, and to which.
    pub transitions: BTreeMap<(&'static str, &'static str), u64>,
}

impl Reached {
    /// A member has decided otherwise than before.
    pub fn decided(&mut self, before: Option<&Reason>, now: &Reason) {
        *self.reasons.entry(now.code()).or_insert(0) += 1;
        if let Some(before) = before.filter(|before| before.code() != now.code()) {
            *self.transitions.entry((before.code(), now.code())).or_insert(0) += 1;
        }
    }

    /// An action is done.
    pub fn acted(&mut self, action: &Action) {
        *self.actions.entry(name(action)).or_insert(0) += 1;
    }

    /// Something else that a test wants to see.
    pub fn mark(&mut self, what: &'static str) {
        *self.marks.entry(what).or_insert(0) += 1;
    }

    /// Adds another history.
    pub fn add(&mut self, other: &Self) {
        add(&mut self.reasons, &other.reasons);
        add(&mut self.actions, &other.actions);
        add(&mut self.marks, &other.marks);
        add(&mut self.transitions, &other.transitions);
    }

    /// The reasons that follow on a reason, the most frequent ones first.
    pub fn after(&self, code: &str) -> Vec<&'static str> {
        let mut next: Vec<_> = self.transitions.iter().filter(|((from, _), _)| *from == code).collect();
        next.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        next.into_iter().map(|((_, to), _)| *to).collect()
    }

    /// Codes of reasons that were given and never gave way to another: dead ends.
    pub fn dead_ends(&self) -> Vec<&'static str> {
        self.reasons.keys().copied().filter(|code| self.after(code).is_empty()).collect()
    }

    /// Codes of reasons that were never given.
    pub fn never(&self) -> Vec<&'static str> {
        Reason::TABLE.iter().map(|(code, _, _)| *code).filter(|code| !self.reasons.contains_key(code)).collect()
    }
}

fn add<K: Ord + Copy>(mine: &mut BTreeMap<K, u64>, theirs: &BTreeMap<K, u64>) {
    for (key, count) in theirs {
        *mine.entry(*key).or_insert(0) += count;
    }
}

fn name(action: &Action) -> &'static str {
    match action {
        Action::Write(Write::TakeLeadership { .. }) => "TakeLeadership",
        Action::Write(Write::ReownLeadership { .. }) => "ReownLeadership",
        Action::Write(Write::Renew { .. }) => "Renew",
        Action::Write(Write::ReleaseLeadership { .. }) => "ReleaseLeadership",
        Action::Write(Write::RecordCluster { .. }) => "RecordCluster",
        Action::Write(Write::WriteSync { .. }) => "WriteSync",
        Action::Write(Write::ReserveTimeline { .. }) => "ReserveTimeline",
        Action::Write(Write::WriteFailsafe { .. }) => "WriteFailsafe",
        Action::RenewByPromise { .. } => "RenewByPromise",
        Action::Write(Write::WriteHistory { .. }) => "WriteHistory",
        Action::Write(Write::ClearFailover { .. }) => "ClearFailover",
        Action::Write(Write::UpdateRestore { .. }) => "UpdateRestore",
        Action::Write(Write::CompleteRestore { .. }) => "CompleteRestore",
        Action::Write(Write::WriteSite { .. }) => "WriteSite",
        Action::Write(Write::DemoteSite { .. }) => "DemoteSite",
        Action::Write(Write::PromoteSite { .. }) => "PromoteSite",
        Action::Write(Write::AdoptHistory { .. }) => "AdoptHistory",
        Action::Write(Write::UpdateUpgrade { .. }) => "UpdateUpgrade",
        Action::Write(Write::CommitUpgrade { .. }) => "CommitUpgrade",
        Action::Write(Write::RevertUpgrade { .. }) => "RevertUpgrade",
        Action::StopForUpgrade { .. } => "StopForUpgrade",
        Action::Convert(_) => "Convert",
        Action::Link(..) => "Link",
        Action::UndoConversion => "UndoConversion",
        Action::SwitchVersion => "SwitchVersion",
        Action::AbandonVersion => "AbandonVersion",
        Action::WarmUp => "WarmUp",
        Action::AdmitClients => "AdmitClients",
        Action::PromoteCopy(..) => "PromoteCopy",
        Action::InstallCopy { .. } => "InstallCopy",
        Action::AskPeers(_) => "AskPeers",
        Action::Freeze => "Freeze",
        Action::Thaw => "Thaw",
        Action::Fence => "Fence",
        Action::ForgetLease => "ForgetLease",
        Action::Bootstrap => "Bootstrap",
        Action::Prepare => "Prepare",
        Action::Start(_) => "Start",
        Action::Stop { .. } => "Stop",
        Action::Promote { .. } => "Promote",
        Action::Follow(_) => "Follow",
        Action::FetchWal(_) => "FetchWal",
        Action::LeaveArchive => "LeaveArchive",
        Action::EndConflict => "EndConflict",
        Action::SetSyncNames(_) => "SetSyncNames",
        Action::CreateSlots(_) => "CreateSlots",
        Action::TryLogicalSlots(_) => "TryLogicalSlots",
        Action::CreateLogicalSlots(_) => "CreateLogicalSlots",
        Action::CreatePlaceholders(_) => "CreatePlaceholders",
        Action::AdvanceSlots(_) => "AdvanceSlots",
        Action::CopySlots(..) => "CopySlots",
        Action::SetSlotSync(_) => "SetSlotSync",
        Action::SetAwaitedSlots(_) => "SetAwaitedSlots",
        Action::DropSlots(_) => "DropSlots",
        Action::Checkpoint => "Checkpoint",
        Action::Rewind(_) => "Rewind",
        Action::Clone(_) => "Clone",
        Action::RemoveOldData => "RemoveOldData",
        Action::CancelJob => "CancelJob",
        Action::CallOffStop(_) => "CallOffStop",
        Action::ArmWatchdog => "ArmWatchdog",
        Action::DisarmWatchdog => "DisarmWatchdog",
        Action::Exit => "Exit",
    }
}
