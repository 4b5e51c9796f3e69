//! The paragraph of `why` that shows how near the databases are to stopping.

use bytesize::ByteSize;
use pgha_core::wire::PghaStatus;
use pgha_core::wire::rest::{DiskView, Forecast, WraparoundView};

/// The lines of all members, by topic.
pub(super) fn paragraph(members: &[&PghaStatus]) -> String {
    let locks = members.iter().filter_map(|it| {
        let blocked = it.vitals.blocked.as_ref()?;
        Some(format!("Sessions that wait for locks on {}: {}", it.name, blocked.sessions))
    });
    let horizons = members.iter().filter_map(|it| {
        let horizon = it.vitals.horizon.as_ref()?;
        Some(format!("Vacuum horizon on {}: age {}, held by {}", it.name, horizon.age, horizon.holder))
    });
    let counters = members
        .iter()
        .find(|it| !it.vitals.wraparound.is_empty())
        .map(|it| format!("Wraparound: {}", it.vitals.wraparound.iter().map(counter).collect::<Vec<_>>().join(", ")));
    let disks = members.iter().flat_map(|it| it.vitals.disks.iter().map(|view| disk(it.name.as_str(), view)));
    locks.chain(horizons).chain(counters).chain(disks).collect::<Vec<_>>().join("\n")
}

fn counter(WraparoundView { counter, database, percent }: &WraparoundView) -> String {
    let place = if *percent > 0 { format!(" (database {database})") } else { String::new() };
    format!("{percent}% of {counter}{place}")
}

fn disk(member: &str, DiskView { volume, host, size_bytes, available_bytes, forecast }: &DiskView) -> String {
    let name = match host {
        // An older agent does not name a repository's host.
        None if volume.starts_with("repo") => volume.clone(),
        _ => format!("{} ({volume})", host.as_deref().unwrap_or(member)),
    };
    let forecast = forecast.map_or("no steady growth".to_owned(), |Forecast { full_in_seconds, window_seconds }| {
        format!("full in {} at the rate of the last {}", span(full_in_seconds), span(window_seconds))
    });
    format!("Disk of {name}: {} of {} free, {forecast}", ByteSize(*available_bytes), ByteSize(*size_bytes))
}

/// A length of time, in its two largest units.
pub(super) fn span(seconds: u64) -> String {
    match (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min {} s", seconds % 60),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_question_has_a_line_and_an_older_agent_has_none() {
        let status = |more: Value| -> PghaStatus {
            let mut body =
                json!({"name": "db1", "reason": "", "code": "", "since": "2026-01-01T10:00:00+00:00", "watchdog": ""});
            body.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap());
            serde_json::from_value(body).unwrap()
        };
        let primary = status(json!({"vitals": {
            "blocked": {"sessions": 37, "blocker": "session 7"},
            "horizon": {"holder": "logical slot cdc", "age": 5000},
            "wraparound": [{"counter": "transaction IDs", "database": "shop", "percent": 9},
                           {"counter": "multixact IDs", "database": "shop", "percent": 0}],
            "disks": [{"volume": "data", "size_bytes": 4096, "available_bytes": 1024,
                       "forecast": {"full_in_seconds": 90_000, "window_seconds": 7200}},
                      {"volume": "repo3", "host": "10.0.0.3", "size_bytes": 4096, "available_bytes": 2048},
                      {"volume": "repo1", "size_bytes": 4096, "available_bytes": 2048}]}}));
        assert_eq!(
            paragraph(&[&status(json!({})), &primary]),
            "Sessions that wait for locks on db1: 37\n\
             Vacuum horizon on db1: age 5000, held by logical slot cdc\n\
             Wraparound: 9% of transaction IDs (database shop), 0% of multixact IDs\n\
             Disk of db1 (data): 1.0 KiB of 4.0 KiB free, full in 1 d 1 h at the rate of the last 2 h 0 min\n\
             Disk of 10.0.0.3 (repo3): 2.0 KiB of 4.0 KiB free, no steady growth\n\
             Disk of repo1: 2.0 KiB of 4.0 KiB free, no steady growth"
        );
    }
}
