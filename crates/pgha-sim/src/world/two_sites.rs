//! Runs two sites in one virtual time. The one whose event is next owns the other, the WAL and the story.

use std::{mem::swap, rc::Rc};

use pgha_core::{config::DataOrigin, types::name::NodeName};

use super::state::World;
use crate::{event::Event, model::zookeeper::Znodes, time::Span};

impl World {
    /// Like [`Self::run`], with `second` as a standby cluster of this one. The result has the counts of both.
    pub(crate) fn run_with(mut self, mut second: Self) -> Self {
        second.names =
            (1..=second.hosts.len()).filter_map(|number| NodeName::try_from(format!("dr{number}")).ok()).collect();
        second.site.is_second = true;
        second.zk.decoder.remember_site(DataOrigin::Source, None);
        second.zk.committed = Rc::new(Znodes::default().read(&mut second.zk.decoder));
        self.later(Span::secs(1), Event::SiteLink);
        second.later(Span::secs(1), Event::SiteLink);
        self.other = Some(Box::new(second));
        let mut active = Box::new(self);
        while let Some(mut other) = active.other.take() {
            if active.ended || active.violation.is_some() {
                active.reached.add(&other.reached);
                active.oracle.acknowledged += other.oracle.acknowledged;
                break;
            }
            if other.queue.next_at() < active.queue.next_at() {
                swap(&mut active.wal, &mut other.wal);
                swap(&mut active.story, &mut other.story);
                swap(&mut active.oracle.late, &mut other.oracle.late);
                swap(&mut active, &mut other);
            }
            other.now = active.queue.next_at().unwrap_or(active.now);
            active.other = Some(other);
            active.next_event();
        }
        *active
    }
}
