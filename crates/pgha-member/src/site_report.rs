//! The state that a leader reports to the other site.

use pgha_core::{
    decide::{Memory, Settings, promotion_obstacle, usable_logical_slots},
    observation::{Dcs, Observation, Postgres},
    types::{address::Address, lsn::Lsn},
    wire::rest::{SitePrimary, StandbyLeader},
};

pub(crate) fn primary(
    observation: &Observation,
    address: &Address,
    previous: Option<&SitePrimary>,
) -> Option<SitePrimary> {
    let (Postgres::Running(running), Some(primary)) = (&observation.postgres, observation.postgres.primary()) else {
        return previous.cloned();
    };
    let (timeline, position, checkpoint_pending) = (running.timeline, primary.flushed, primary.checkpoint_pending);
    let Dcs::Seen(cluster) = &observation.dcs else {
        return previous.filter(|it| it.timeline == timeline).map(|it| SitePrimary {
            position,
            checkpoint_pending,
            ..it.clone()
        });
    };
    let confirmed = |name| {
        primary.slots.logical.get(name).filter(|slot| !slot.invalidated).map_or(Lsn::INVALID, |slot| slot.position)
    };
    (cluster.history.timeline() == timeline && !cluster.history.is_guess()).then(|| SitePrimary {
        address: address.clone(),
        timeline,
        history: cluster.history.switches.clone(),
        position,
        checkpoint_pending,
        restored: cluster.restored_timeline(),
        logical_slots: (cluster.status.recorded_slots().into_keys().chain(&cluster.status.failover_slots))
            .map(|name| (name.clone(), confirmed(name)))
            .collect(),
    })
}

pub(crate) fn standby_leader(settings: &Settings, memory: &Memory, observation: &Observation) -> Option<StandbyLeader> {
    let (Dcs::Seen(cluster), Postgres::Running(running)) = (&observation.dcs, &observation.postgres) else {
        return None;
    };
    let leads = cluster.mode().is_standby() && cluster.leader.as_ref()?.is_my_session;
    observation.postgres.standby().filter(|_| leads).map(|standby| StandbyLeader {
        name: settings.me.clone(),
        timeline: running.timeline,
        replayed: standby.replayed,
        obstacle: promotion_obstacle(settings, memory, observation),
        is_cut_off: observation.other_site.as_ref().is_none_or(|it| it.failure.is_some()),
        logical_slots: usable_logical_slots(observation).unwrap_or_default(),
    })
}
