//! Simulates the result of an agent's test logins.

use pgha_core::observation::{LoginCause, LoginFailure, Postgres};
use pgha_core::types::time::Millis;

use crate::time::Span;
use crate::world::World;

impl World {
    /// The agent notices a fault a heartbeat after it began, or after Postgres started.
    pub(crate) fn failing_logins(&self, host: usize, postgres: &Postgres) -> Option<LoginFailure> {
        let at = &self.hosts[host];
        let server = at.pg.server.as_ref().filter(|_| matches!(postgres, Postgres::Running(_)))?;
        let (cause, since, why) = match server.lost_shared_memory {
            Some(since) => (LoginCause::Runtime, since, "could not open shared memory segment"),
            None if at.library_missing.contains(&self.now) => {
                (LoginCause::Library, at.library_missing.start, "could not access file")
            }
            None => return None,
        };
        let noticed = since.max(server.ready) + Span::millis(self.timing.heartbeat.0);
        let lasted = Millis(self.now.since(noticed).as_millis()).min(self.timing.ttl);
        let worked = since > server.ready;
        (self.now >= noticed).then(|| LoginFailure { cause, why: why.to_owned(), lasted, worked })
    }
}
