//! Tries the rules by which a restore overrides the usual ones of a leader, a standby or an election.

use std::ops::ControlFlow;

use super::{abandoned, handover, takeover};
use crate::decide::view::{Verdict, View};
use crate::observation::Cluster;

pub(in crate::decide) fn decide<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let view = takeover::decide(view, cluster)?;
    let view = handover::of_leader(view, cluster)?;
    let view = handover::of_others(view, cluster)?;
    abandoned::decide(view, cluster)
}
