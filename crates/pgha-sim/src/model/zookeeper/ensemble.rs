//! A model of the ZooKeeper ensemble: lagging servers, session expiry, and leader changes.
//!
//! What is committed is one sequence of trees. Each server has applied a part of it, and answers reads from that.
//! Sessions are the leader's: it learns of a session's life when the session speaks to it, or when a follower reports,
//! every half tick, which sessions spoke to *it* (`LearnerHandler`, ZooKeeper 3.8). Expiry is rounded up to ticks
//! (`ExpiryQueue`). Nothing expires while there is no leader, and everything begins anew with the next one.

use std::rc::Rc;

use pgha_core::types::name::NodeName;
use pgha_member::decode::Decoder;

use super::tree::{SessionId, Tree};
use crate::time::{Span, Time};

/// The member whose name a host has.
pub fn place_of(names: &[NodeName], host: usize) -> usize {
    names.iter().position(|name| *name == names[host]).unwrap_or(host)
}

/// One server of the ensemble.
#[derive(Debug)]
pub struct Server {
    /// Its process runs.
    pub up: bool,
    /// Counts its lives: connections end with the process, and when it loses its leader.
    pub starts: u32,
    /// What it has applied.
    pub applied: Rc<Tree>,
    /// Sessions that spoke to it since it last reported.
    pub touched: Vec<SessionId>,
    /// It takes part in the ensemble under a leader, as far as it knows.
    pub serving: bool,
}

/// A session.
#[derive(Debug)]
pub struct Session {
    /// Whose.
    pub owner: usize,
    /// When the leader lets it expire.
    pub expires: Time,
    /// It has expired.
    pub expired: bool,
}

/// The ensemble.
#[derive(Debug)]
pub struct Ensemble {
    /// Its servers; the place of each is the host of the same number.
    pub servers: Vec<Server>,
    /// What is committed.
    pub committed: Rc<Tree>,
    /// Reads what is committed, once for all who will see it.
    pub decoder: Decoder,
    /// Who leads it.
    pub leader: Option<usize>,
    /// Counts leaders.
    pub term: u32,
    /// Every session that ever was.
    pub sessions: Vec<Session>,
    /// Length of sessions.
    pub timeout: Span,
    /// Their granularity.
    pub tick: Span,
    /// When expiry is looked at next.
    pub expiry_look: Option<Time>,
}

impl Ensemble {
    /// `count` servers without a leader.
    pub fn new(count: usize, timeout: Span, tick: Span) -> Self {
        let empty = Rc::new(Tree::default());
        let server = |_| Server { up: true, starts: 0, applied: empty.clone(), touched: Vec::new(), serving: false };
        Self {
            servers: (0..count).map(server).collect(),
            committed: empty.clone(),
            decoder: Decoder::default(),
            leader: None,
            term: 0,
            sessions: Vec::new(),
            timeout,
            tick,
            expiry_look: None,
        }
    }

    /// The end of a session that is seen alive now.
    fn expiry(&self, now: Time) -> Time {
        let end = (now + self.timeout).0;
        Time((end / self.tick.0 + 1) * self.tick.0)
    }

    /// The leader hears of a session. Says whether it is known.
    pub fn touch(&mut self, session: SessionId, now: Time) -> bool {
        let expires = self.expiry(now);
        match self.sessions.get_mut(session as usize) {
            Some(session) if !session.expired => {
                session.expires = session.expires.max(expires);
                true
            }
            _ => false,
        }
    }

    /// A new session.
    pub fn open(&mut self, owner: usize, now: Time) -> SessionId {
        let expires = self.expiry(now);
        self.sessions.push(Session { owner, expires, expired: false });
        u32::try_from(self.sessions.len() - 1).unwrap_or(u32::MAX)
    }

    /// A new leader: every session begins anew.
    pub fn elect(&mut self, leader: usize, now: Time) {
        self.leader = Some(leader);
        self.term += 1;
        let expires = self.expiry(now);
        for session in self.sessions.iter_mut().filter(|session| !session.expired) {
            session.expires = expires;
        }
        let committed = self.committed.clone();
        self.servers[leader].applied = committed;
    }

    /// When the next session expires, if none is heard of.
    pub fn next_expiry(&self) -> Option<Time> {
        self.sessions.iter().filter(|session| !session.expired).map(|session| session.expires).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_expire_in_ticks_and_begin_anew_with_a_leader() {
        let mut ensemble = Ensemble::new(3, Span::secs(6), Span::millis(500));
        ensemble.elect(0, Time(0));
        let session = ensemble.open(0, Time(100));
        assert_eq!(ensemble.sessions[session as usize].expires, Time(6_500_000));
        ensemble.elect(1, Time(3_000_000));
        assert_eq!(ensemble.sessions[session as usize].expires, Time(9_500_000));
    }
}
