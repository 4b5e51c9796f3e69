//! The goals of an adoption, and the steps that lead to them.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    /// pgha is installed, and the source serves.
    Prepare,
    /// pgha has the primary.
    Cutover,
    /// The source's manager has the primary again.
    Back,
    /// There is no way back.
    Finish,
}

impl Goal {
    /// Its name in the run log and in the stored progress.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Prepare => "adopt",
            Self::Cutover => "adopt --cutover",
            Self::Back => "adopt --back",
            Self::Finish => "adopt --finish",
        }
    }
}

/// How the cluster gets the source's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Way {
    NewHosts,
    InPlace,
}

/// Each can be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Task {
    Prepare,
    Install,
    /// Compares the behavior of both sides. It is planned only while the old side serves under its own manager.
    Compare,
    /// The part of the cutover that needs no outage.
    GetReady,
    Detach,
    Switch,
    Follow,
    Apply,
    Backup,
    SwitchToHead,
    /// Stops pgha's primary.
    Return,
    /// Makes the head the source's running primary.
    Revive,
    CheckSlots,
    Attach,
    /// Puts pgha back into the state that [`Self::Install`] has left.
    StandBy,
    Retire,
    Forget,
}

impl Task {
    pub(super) fn name(self, way: Way) -> &'static str {
        let either = |new_hosts, in_place| if way == Way::NewHosts { new_hosts } else { in_place };
        match self {
            Self::Prepare => "prepare the source",
            Self::Install => either("install the standby cluster", "install pgha beside the source"),
            Self::Compare => "compare the behavior",
            Self::GetReady => either("wait until the cluster can take over", "start pgha's services"),
            Self::Detach => either("take the source from its manager", "stop the source's manager"),
            Self::Switch => either("stop the source and promote the cluster", "start PostgreSQL under pgha"),
            Self::Follow => "let the source follow",
            Self::Apply => either("apply the inventory", "verify the cluster and start a backup"),
            Self::Backup => "take a backup",
            Self::SwitchToHead => "switch over to the source's primary",
            Self::Return => either("demote the cluster and promote the source", "stop the agents"),
            Self::Revive => either("start the source's primary", "start PostgreSQL with the source's configuration"),
            Self::CheckSlots => "check the source's logical slots",
            Self::Attach => either("give the source back to its manager", "resume the source's manager"),
            Self::StandBy => either("wait for the cluster to follow", "stop pgha's services"),
            Self::Retire => either("stop the source permanently", "give up the way back"),
            Self::Forget => "remove the source from the cluster",
        }
    }

    pub(super) fn stops_primary(self) -> bool {
        matches!(self, Self::Switch | Self::Return)
    }

    /// Ctrl-C does not leave the servers without a primary or a manager.
    pub(super) fn is_urgent(self) -> bool {
        matches!(self, Self::Switch | Self::Revive | Self::CheckSlots | Self::Attach)
    }
}
