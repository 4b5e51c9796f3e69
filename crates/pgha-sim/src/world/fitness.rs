//! Simulates the defects of unfit members, and what the agents' checks find.

use pgha_core::observation::{Obstacles, Postgres};
use pgha_core::wire::Unreachable;

use crate::model::postgres::Life;
use crate::scenario::Defect;
use crate::time::{Span, Time};
use crate::world::World;

/// How long the checks take to find a defect.
const DETECTION: Span = Span::secs(5);

impl World {
    /// Since when the host has this defect.
    pub(crate) fn defect_since(&self, host: usize, wanted: Defect) -> Option<Time> {
        let (defect, time) = self.host_at(host).defect.as_ref()?;
        (*defect == wanted && time.contains(&self.now)).then_some(time.start)
    }

    pub(crate) fn has_defect(&self, host: usize, defect: Defect) -> bool {
        self.defect_since(host, defect).is_some()
    }

    /// Whether a server that has run with the defect for `long` still does.
    pub(crate) fn runs_with(&self, host: usize, defect: Defect, long: Span) -> bool {
        let Some(since) = self.defect_since(host, defect) else { return false };
        self.hosts[host].pg.server.as_ref().is_some_and(|server| {
            let is_repaired = defect == Defect::OutsideUnit && server.ready > since;
            server.life == Life::Running && !is_repaired && self.now.since(since.max(server.ready)) >= long
        })
    }

    pub(crate) fn obstacles(&self, host: usize, postgres: &Postgres) -> Obstacles {
        let finds = |defect| self.runs_with(host, defect, DETECTION) && postgres.is_up();
        let closed = (0..self.scenario.members).filter(|it| self.runs_with(*it, Defect::PortClosed, DETECTION));
        Obstacles {
            promotion: [Defect::StateDiskFull, Defect::StateDiskHangs, Defect::RunDirectoryFull]
                .into_iter()
                .any(finds)
                .then(|| "cannot write".to_owned()),
            start: finds(Defect::CannotStart).then(|| "access denied".to_owned()),
            outside_unit: finds(Defect::OutsideUnit),
            unreachable: closed.map(|member| (self.names[member].clone(), Unreachable::FromBalancers)).collect(),
        }
    }
}
