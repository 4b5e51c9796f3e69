//! Samples the sessions and the transaction counters. It reads no query texts, because findings need no credential.

use std::time::Duration;

use pgha_core::diagnostics::finding::Finding;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::{BlockedView, HorizonView, Vitals, WraparoundView};
use pgha_host::clock;
use pgha_postgres::client::connection::Connection;
use postgres_protocol::escape::escape_literal;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::query::{PATIENCE, json, printable};
use crate::context::Context;

/// Between two samples. A blocker must be in two of them.
const INTERVAL: Duration = Duration::from_secs(10);

/// A holder of the horizon is reported after this time, which allows for dumps and reports,
const HELD: Millis = Millis::from_secs(3600);
/// unless it is younger than this many transactions: an idle database has nothing to clean up.
const HARMLESS_AGE: u32 = 1000;

#[derive(Debug, Deserialize)]
struct Sample {
    waiting: u32,
    next_xid: i32,
    /// `autovacuum_freeze_max_age`.
    freeze_age: u32,
    /// A parameter that autovacuum needs, and that is off.
    disabled: Option<String>,
    counters: Vec<Counter>,
    holders: Holders,
}

#[derive(Debug, Deserialize)]
struct Counter {
    #[serde(flatten)]
    view: WraparoundView,
    is_near: bool,
}

#[derive(Debug, Deserialize)]
struct Holders {
    blocker: Option<Holder>,
    oldest: Option<Holder>,
}

/// What holds a lock or the horizon.
#[derive(Debug, Deserialize)]
struct Holder {
    kind: Kind,
    /// A process ID, or the name of a prepared transaction or slot.
    id: String,
    began: Option<String>,
    is_idle: bool,
    age: u32,
    role: Option<String>,
    database: Option<String>,
    application: Option<String>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Session,
    Prepared,
    Walsender,
    Replay,
    Physical,
    Logical,
}

impl Holder {
    fn describe(&self) -> String {
        let (what, idle) = match self.kind {
            Kind::Session => ("session", "idle in transaction"),
            Kind::Prepared => ("prepared transaction", ""),
            Kind::Walsender => ("standby feedback to walsender", ""),
            Kind::Replay => ("WAL replay in process", ""),
            Kind::Physical => ("standby feedback in slot", "inactive"),
            Kind::Logical => ("logical slot", "inactive"),
        };
        let details = [
            ("role", &self.role),
            ("database", &self.database),
            ("application", &self.application),
            ("since", &self.began),
        ];
        let details = details.iter().filter_map(|(name, value)| Some(format!("{name} {}", value.as_ref()?)));
        let details = self.is_idle.then(|| idle.to_owned()).into_iter().chain(details).collect::<Vec<_>>().join(", ");
        printable(format!("{what} {} ({details})", self.id).trim_end_matches(" ()"))
    }

    fn remedy(&self) -> String {
        let name = escape_literal(&self.id);
        printable(&match self.kind {
            Kind::Session => format!("`SELECT pg_terminate_backend({})` ends it", self.id),
            Kind::Prepared => format!("`COMMIT PREPARED {name}` or `ROLLBACK PREPARED {name}` in its database ends it"),
            Kind::Replay => "end the transaction that holds the lock on the primary".to_owned(),
            Kind::Physical | Kind::Logical if self.is_idle => {
                format!("start its consumer, or give it up with `SELECT pg_drop_replication_slot({name})`")
            }
            Kind::Physical | Kind::Walsender => "end the oldest transaction on that standby".to_owned(),
            Kind::Logical => "make its consumer confirm its position".to_owned(),
        })
    }
}

/// What the previous sample had.
#[derive(Debug, Default)]
struct Previous {
    /// A busy server always has lock waits, but not behind the same transaction.
    blocker: Option<(String, Option<String>)>,
    /// The oldest transaction ID, and since when it has been.
    horizon: Option<(i32, Instant)>,
}

impl Previous {
    fn judge(&mut self, sample: Sample, now: Instant) -> (Vitals, Vec<Finding>) {
        let (mut vitals, mut found) = (Vitals::default(), Vec::new());
        let previous = std::mem::take(self);
        if let Some(holder) = sample.holders.blocker {
            self.blocker = Some((holder.id.clone(), holder.began.clone()));
            if self.blocker == previous.blocker {
                vitals.blocked = Some(BlockedView { sessions: sample.waiting, blocker: holder.describe() });
                found.push(Finding::SessionsBlocked { blocker: holder.describe(), remedy: holder.remedy() });
            }
        }
        if let Some(holder) = sample.holders.oldest {
            let xid = sample.next_xid.wrapping_sub_unsigned(holder.age);
            let since = previous.horizon.filter(|(known, _)| *known == xid).map(|(_, since)| since);
            self.horizon = Some((xid, since.unwrap_or(now)));
            let is_old = holder.age >= sample.freeze_age;
            if is_old || since.is_some() {
                vitals.horizon = Some(HorizonView { holder: holder.describe(), age: holder.age });
            }
            if is_old || (holder.age >= HARMLESS_AGE && since.is_some_and(|since| now.since(since) >= HELD)) {
                found.push(Finding::VacuumHeldBack { holder: holder.describe(), remedy: holder.remedy() });
            }
        }
        for Counter { mut view, is_near } in sample.counters {
            view.database = printable(&view.database);
            if is_near {
                found.push(Finding::WraparoundNear { counter: view.counter.clone(), database: view.database.clone() });
            }
            vitals.wraparound.push(view);
        }
        found.extend(sample.disabled.map(|name| Finding::AutovacuumOff { why: format!("{name} = off") }));
        (vitals, found)
    }
}

/// Runs until the findings have no reader.
pub(super) async fn run(context: &Context, findings: &watch::Sender<Vec<Finding>>) {
    // Blocked sessions soon use up `max_connections`, and this connection also works then.
    let (mut connection, mut previous) = (Connection::new(&context.config, PATIENCE), Previous::default());
    while !findings.is_closed() {
        sleep(INTERVAL).await;
        let (vitals, found) = match timeout(INTERVAL, json(&mut connection, include_str!("activity.sql"))).await {
            Ok(Ok(sample)) => previous.judge(sample, clock::now()),
            failed => {
                tracing::debug!(?failed, "cannot sample the sessions");
                (Vitals::default(), Vec::new())
            }
        };
        if !connection.is_opening() {
            connection.close();
        }
        context.measurements.set_activity(vitals);
        findings.send_replace(found);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn codes(previous: &mut Previous, minute: u32, next_xid: i32, holders: &Value) -> Vec<&'static str> {
        let sample =
            json!({"waiting": 1, "next_xid": next_xid, "freeze_age": 200_000_000, "counters": [], "holders": holders});
        let (_, found) = previous.judge(serde_json::from_value(sample).unwrap(), Instant(u64::from(minute) * 60_000));
        found.iter().map(Finding::code).collect()
    }

    fn session(began: u32, age: u32) -> Value {
        json!({"kind": "session", "id": "7", "began": began.to_string(), "is_idle": false, "age": age})
    }

    #[test]
    fn a_busy_server_whose_transactions_end_has_no_finding() {
        let mut previous = Previous::default();
        for minute in 0..200 {
            let holders = json!({"blocker": session(minute, 0), "oldest": session(minute, 5_000_000)});
            assert_eq!(codes(&mut previous, minute, minute.cast_signed() * 1_000_000, &holders), [""; 0]);
        }
    }

    #[test]
    fn a_horizon_is_reported_after_an_hour_unless_the_server_is_idle() {
        for (rate, first) in [(100, Some(60)), (1, None)] {
            let mut previous = Previous::default();
            let is_reported = |minute: &u32| {
                let next_xid = (i32::MAX - 500).wrapping_add_unsigned(minute * rate);
                let holders = json!({"oldest": session(0, 1 + minute * rate)});
                codes(&mut previous, *minute, next_xid, &holders) == ["vacuum_held_back"]
            };
            assert_eq!((0..200).find(is_reported), first);
        }
    }

    #[test]
    fn a_chosen_name_stays_text_in_the_command_and_the_terminal() {
        let holder = json!({"kind": "prepared", "id": "it's\u{1b}[2J", "is_idle": false, "age": 1});
        let holder: Holder = serde_json::from_value(holder).unwrap();
        assert_eq!(holder.describe(), "prepared transaction it's\u{fffd}[2J");
        assert!(holder.remedy().starts_with("`COMMIT PREPARED 'it''s\u{fffd}[2J'`"));
    }
}
