//! Makes a pooler serve the current session defaults.
//!
//! PgBouncer keeps the parameters that a pool's first server connection reported, and sets them for every later client, until
//! `RECONNECT`. The pooler itself holds the stamp of the defaults that it serves, so the next primary can continue.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::console::{Console, ReconnectError};
use super::defaults::{SessionDefaults, Stamp};

/// One pooler, and what this agent knows about it.
pub(crate) struct Refresher {
    pub(crate) console: Console,
    /// What it served at the last check. A reload or restart clears its stamp, but also its pools' parameters.
    served: Option<Arc<SessionDefaults>>,
    /// It was reconnected for these defaults while a standby still had the previous ones.
    provisional: Option<Stamp>,
}

impl Refresher {
    pub(crate) fn new(console: Console, previous: &[Self]) -> Self {
        let served = previous.iter().find(|it| it.console.address == console.address).and_then(|it| it.served.clone());
        Self { console, served, provisional: None }
    }

    /// `is_everywhere`: all servers of this pooler have these defaults.
    pub(crate) async fn refresh(
        &mut self,
        defaults: &Arc<SessionDefaults>,
        is_everywhere: bool,
    ) -> Result<(), ReconnectError> {
        let (stamp, recorded) = (defaults.stamp(), Stamp::parse(&self.console.note().await?));
        let known = recorded.or_else(|| self.served.as_ref().map(|it| it.stamp()));
        if known != Some(stamp) {
            // A drain logs in for each transaction, and `RECONNECT` would abort some of those logins.
            if (!is_everywhere && self.provisional == Some(stamp)) || self.console.expires_connections().await? {
                return Ok(());
            }
            // An open client keeps the value of its login. It would go on writing to a cluster that was made read-only.
            if self.console.writes
                && known.is_some_and(|it| it.is_read_only != stamp.is_read_only)
                && self.console.tracks("default_transaction_read_only").await?
            {
                self.console.shut_down().await?;
                tracing::info!(
                    address = self.console.address,
                    "restarted a pooler: default_transaction_read_only changed"
                );
                self.served = Some(defaults.clone());
                return Ok(());
            }
            self.reconnect(known, defaults).await?;
            if !is_everywhere {
                (self.served, self.provisional) = (None, Some(stamp));
                return Ok(self.console.set_note("pgha").await?);
            }
        }
        (self.served, self.provisional) = (Some(defaults.clone()), None);
        if recorded != Some(stamp) {
            self.console.set_note(&stamp.to_string()).await?;
        }
        Ok(())
    }

    /// Spares the databases whose pools are known to be unaffected.
    async fn reconnect(&mut self, known: Option<Stamp>, defaults: &SessionDefaults) -> Result<(), ReconnectError> {
        let pools = self.console.pools().await?;
        let served = self.served.as_deref().filter(|it| Some(it.stamp()) == known);
        let differs = served.map(|it| it.difference(defaults));
        let stale = pools.into_iter().filter(|pool| differs.as_ref().is_none_or(|it| it(&pool.user, &pool.database)));
        let databases: BTreeSet<String> = stale.map(|pool| pool.database).collect();
        for database in databases {
            self.console.reconnect(Some(&database)).await?;
            tracing::info!(address = self.console.address, ?database, "reconnected a pooler for new session defaults");
        }
        Ok(())
    }
}
