//! The primary checks that the poolers give new clients the same session defaults as PostgreSQL does.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use pgha_core::observation::{Dcs, Observation, Primary};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::time::{Instant, Millis};
use pgha_postgres::credentials::reloadable::LoadedConfig;
use tokio::task::JoinHandle;

use crate::context::Context;
use crate::pooler::{Console, DefaultsReader, ReconnectError, Refresher, SessionDefaults};

/// Between two checks.
const PAUSE: Millis = Millis(500);

/// The poolers for reads follow this much later, because each standby's agent applies the cluster settings itself.
const STANDBY_RELOAD: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct DefaultsWatch {
    checking: Option<JoinHandle<Check>>,
    idle: Option<Check>,
    due: Instant,
}

/// What lasts from one check to the next.
struct Check {
    loaded: Option<Arc<LoadedConfig>>,
    reader: DefaultsReader,
    poolers: Vec<Refresher>,
    current: Option<Change>,
}

struct Change {
    defaults: Arc<SessionDefaults>,
    seen: tokio::time::Instant,
    /// A standby has them once it has replayed this far. It is known from the next check on.
    position: Option<Lsn>,
}

impl DefaultsWatch {
    /// Starts a check if one is due.
    pub(crate) fn poll(&mut self, context: &Context, observation: &Observation, has_lease: bool) {
        if let Some(checked) = self.checking.take_if(|checking| checking.is_finished()) {
            self.idle = checked.now_or_never().and_then(Result::ok);
        }
        let loaded = context.reloadable.current();
        let Some(primary) = observation.postgres.primary().filter(|_| loaded.settings.pooler.is_some()) else {
            self.idle = None;
            return;
        };
        // The last connection slots are left for urgent work, and a pool might not get its connections back.
        let has_place = observation.places.is_some_and(|places| !places.is_full());
        if has_lease && has_place && self.checking.is_none() && observation.now >= self.due {
            let mut check = self.idle.take().unwrap_or_else(|| Check::new(context));
            check.configure(loaded);
            let (flushed, replayed) = (primary.flushed, replayed(observation, primary));
            self.due = observation.now + PAUSE;
            self.checking = Some(tokio::spawn(async move {
                Box::pin(check.run(flushed, replayed)).await;
                check
            }));
        }
    }
}

/// How far all standbys that can serve reads have replayed.
fn replayed(observation: &Observation, primary: &Primary) -> Lsn {
    let Dcs::Seen(cluster) = &observation.dcs else { return primary.flushed };
    let readable = primary.senders.iter().filter(|sender| {
        cluster.standby_at(sender).and_then(|name| cluster.members.get(name)).is_some_and(|member| !member.delayed)
    });
    readable.map(|sender| sender.replayed).min().unwrap_or(primary.flushed)
}

impl Check {
    fn new(context: &Context) -> Self {
        Self { loaded: None, reader: DefaultsReader::new(&context.config), poolers: Vec::new(), current: None }
    }

    fn configure(&mut self, loaded: Arc<LoadedConfig>) {
        if self.loaded.as_ref().is_some_and(|it| Arc::ptr_eq(it, &loaded)) {
            return;
        }
        let previous = std::mem::take(&mut self.poolers);
        for host in loaded.settings.pooler.iter().flat_map(|pooler| &pooler.balancers) {
            self.poolers.extend(Console::all_of(host, &loaded).into_iter().map(|it| Refresher::new(it, &previous)));
        }
        self.loaded = Some(loaded);
    }

    async fn run(&mut self, flushed: Lsn, replayed: Lsn) {
        let defaults = match self.reader.read().await {
            Ok(defaults) => defaults,
            Err(error) => return tracing::debug!(%error, "cannot read the session defaults"),
        };
        let change = self.current.take().filter(|it| it.defaults == defaults).map_or_else(
            || Change { defaults, seen: tokio::time::Instant::now(), position: None },
            |it| Change { position: it.position.or(Some(flushed)), ..it },
        );
        let is_reloaded = change.seen.elapsed() >= STANDBY_RELOAD;
        let is_replayed = change.position.is_some_and(|position| replayed >= position);
        let mut refreshes = Vec::new();
        for pooler in self.poolers.iter_mut().filter(|pooler| pooler.console.writes || is_reloaded) {
            refreshes.push(refresh(pooler, &change.defaults, is_replayed));
        }
        join_all(refreshes).await;
        self.current = Some(change);
    }
}

async fn refresh(pooler: &mut Refresher, defaults: &Arc<SessionDefaults>, is_replayed: bool) {
    let outcome = pooler.refresh(defaults, pooler.console.writes || is_replayed).await;
    let address = &pooler.console.address;
    match outcome {
        Ok(()) => {}
        // That is the finding `pooler_unreachable`.
        Err(ReconnectError::Console(error)) => {
            tracing::debug!(address, %error, "cannot check a pooler's session defaults");
        }
        Err(error) => tracing::warn!(address, %error, "a pooler still serves previous session defaults; trying again"),
    }
}
