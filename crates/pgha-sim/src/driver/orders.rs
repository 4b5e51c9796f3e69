//! A simulated agent's changes to the PostgreSQL configuration. On a slow disk they time out, and take effect later.

use pgha_member::member::EffectResult;

use super::agent::{Late, Order};
use crate::event::{Event, Who};
use crate::time::Span;
use crate::world::World;

impl World {
    /// Gives an order.
    pub(super) fn order(&mut self, who: Who, order: Order) -> EffectResult {
        let slow = self.hosts[who.host].slow_disk_until > self.now;
        let takes = match self.rng.u8(0..if slow { 4 } else { 64 }) {
            // Where one link is cut nothing else is wrong.
            0 if !self.scenario.one_link => self.between(300, 8000),
            _ => Span(0),
        };
        let Some(agent) = self.agent(who).filter(|agent| agent.job.is_none()) else { return EffectResult::Failed };
        if let Some(late) = agent.late.take() {
            if !late.done {
                agent.late = Some(late);
                return EffectResult::Failed;
            }
            if late.order == order {
                return EffectResult::Done;
            }
        }
        if takes == Span(0) {
            self.carry_out(who.host, order);
            return EffectResult::Done;
        }
        let id = agent.next_id();
        agent.late = Some(Late { id, order, done: false });
        self.reached.mark("order late");
        self.later(takes, Event::Order { who, id });
        EffectResult::Failed
    }

    /// The disk answers.
    pub(crate) fn order_comes(&mut self, who: Who, id: u32) {
        let Some(agent) = self.agent(who) else { return };
        let Some(late) = agent.late.as_mut().filter(|late| late.id == id) else { return };
        late.done = true;
        let order = late.order.clone();
        self.carry_out(who.host, order);
        self.nudge(who.host);
    }

    fn carry_out(&mut self, host: usize, order: Order) {
        match order {
            Order::Follow(upstream) => self.follow(host, upstream),
            Order::FetchWal(source) => {
                self.follow(host, Some(source));
                if let Some(server) = &mut self.hosts[host].pg.server {
                    server.is_slotless = true;
                }
            }
            Order::SyncNames(names) => {
                if let Some(server) = &mut self.hosts[host].pg.server {
                    server.altered = false;
                }
                self.set_sync_names(host, names);
            }
        }
    }

    /// Whether an order that was not seen carried out may bind a standby to somebody.
    pub(super) fn may_attach(&self, who: Who) -> bool {
        let late = self.hosts[who.host].agent.as_deref().and_then(|agent| agent.late.as_ref());
        late.is_some_and(|late| matches!(late.order, Order::Follow(Some(_)) | Order::FetchWal(_)))
    }
}
