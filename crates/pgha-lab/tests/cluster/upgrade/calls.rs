//! Calls of scripts, monitoring and applications: what worked before the upgrade works after it, with the same keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use anyhow::{Result, ensure};
use pgha_lab::{
    cluster::{BALANCER, DATABASES, secret},
    faults::CONVERGED,
    quote,
    wait::until,
};
use serde_json::Value;

use crate::site::{Site, feed};

const RECORD: &str = "calls.json";
const SERVER_ERROR: &str = ".zookeeper.servers.error";
const CHECKS_OF_PRIMARY: [&str; 8] =
    ["", "primary", "master", "leader", "read-write", "read-only", "health", "read-only-sync"];
const CHECKS_OF_STANDBY: [&str; 7] =
    ["replica", "replica?lag=1GB", "read-only", "sync", "synchronous", "liveness", "readiness"];
const DOCUMENTS: [&str; 7] = ["patroni", "cluster", "config", "history", "pgha", "pgha/discarded", "metrics"];
const PGHACTL: [&str; 13] = [
    "list",
    "list --format json",
    "topology",
    "why",
    "discarded",
    "history",
    "history --format json",
    "version",
    "config show",
    "config set member_slots_ttl=1900",
    "pause",
    "resume",
    "list --format tsv",
];
const ZOOKEEPER_CLI: &str = "timeout 15 java -cp '/usr/share/java/*' org.apache.zookeeper.ZooKeeperMain";

/// Of each call that has succeeded, the JSON keys and metric names in its output.
type Results = BTreeMap<String, BTreeSet<String>>;

struct Call {
    /// Runs on the balancer; otherwise on a standby's host.
    remote: bool,
    script: String,
    /// A new cluster refuses it.
    legacy: bool,
}

fn calls() -> Vec<Call> {
    let mut calls = Vec::new();
    for (scheme, legacy) in [("http", true), ("https", false)] {
        let mut curl = |options: &str, host: &str, path: &str| {
            let script = format!("curl -sfk -m 10 {options} \"{scheme}://{host}/{path}\"");
            calls.push(Call { remote: true, script, legacy });
        };
        for (host, checks) in [("$PRIMARY:8008", &CHECKS_OF_PRIMARY[..]), ("$STANDBY:8008", &CHECKS_OF_STANDBY)] {
            for path in checks {
                curl("-X OPTIONS", host, path);
            }
            for path in DOCUMENTS {
                curl("-u \"$REST\"", host, path);
            }
        }
        let patch = |json: &str| format!("-u \"$REST\" -X PATCH -d '{json}'");
        curl(&patch(r#"{"maximum_lag_on_failover":2097152}"#), "$PRIMARY:8008", "config");
        curl(&patch(r#"{"slots":{"db2":{"type":"physical"}}}"#), "$PRIMARY:8008", "config");
        curl("-u \"$REST\" -X POST", "$STANDBY:8008", "reload");
        curl("-u \"$STATS\"", "10.77.0.14:7000", ";csv");
    }
    let mut local = |script: String, legacy| calls.push(Call { remote: false, script, legacy });
    for arguments in PGHACTL {
        local(format!("pghactl {arguments}"), false);
    }
    for target in ["host=lb1 port=5432", "host=lb1 port=5433", "host=$PRIMARY"] {
        for (sslmode, legacy) in [("disable", true), ("prefer", false)] {
            local(format!("PGPASSWORD=$APP psql -Xc 'SELECT 1' \"{target} user=app sslmode={sslmode}\""), legacy);
        }
    }
    local("PGPASSWORD=$SUPERUSER psql -Xc 'SELECT 1' 'host=lb1 user=postgres sslmode=disable'".to_owned(), true);
    local("PGPASSWORD=$SUPERUSER psql -Xc 'SELECT 1' 'host=lb1 user=postgres'".to_owned(), true);
    local("curl -sf -m 10 http://127.0.0.1:8008/patroni".to_owned(), false);
    let port = "exec 3<>/dev/tcp/$PRIMARY/2181";
    local(format!("{port} && echo srvr >&3 && grep -q Mode: <&3"), true);
    local(format!("{port} && {ZOOKEEPER_CLI} -server $PRIMARY:2181 get /service/main/leader > /dev/null"), true);
    calls
}

/// The passwords travel on standard input.
fn run(site: &Site<'_>, calls: &[Call]) -> Result<Results> {
    let cluster = site.cluster()?;
    let roles = cluster.await_complete(CONVERGED)?;
    let secret = |name: &str| secret(&site.secrets(), name);
    let variables = [
        ("PRIMARY", cluster.host(&roles.primary)?.address().to_string()),
        ("STANDBY", cluster.host(&roles.sync)?.address().to_string()),
        ("REST", format!("{}:{}", secret("rest_username")?, secret("rest_password")?)),
        ("STATS", format!("admin:{}", secret("haproxy_stats_password")?)),
        ("APP", secret("app_password")?),
        ("SUPERUSER", secret("superuser_password")?),
    ];
    let variables: String = variables.iter().map(|(name, value)| format!("{name}={}\n", quote(value))).collect();
    let mut results = Results::new();
    for call in calls {
        let host = cluster.host(if call.remote { BALANCER } else { &roles.other })?;
        let said = feed(&host, &format!("eval \"$(cat)\"; {{ {}; }} 2> /dev/null", call.script), &variables)?;
        if said.code == Some(0) {
            // Release `ee7ee44` wraps this array in an object by mistake. `pghactl history` checks its form.
            let names = if call.script.contains("/history") { BTreeSet::new() } else { names(&said.text) };
            results.insert(call.script.clone(), names);
        }
    }
    Ok(results)
}

fn names(output: &str) -> BTreeSet<String> {
    fn keys(path: &str, value: &Value) -> Vec<String> {
        match value {
            Value::Array(items) => items.iter().flat_map(|item| keys(path, item)).collect(),
            Value::Object(fields) => {
                let paths = fields.iter().map(|(key, value)| (format!("{path}.{key}"), value));
                paths.flat_map(|(path, value)| keys(&path, value).into_iter().chain([path])).collect()
            }
            _ => Vec::new(),
        }
    }
    if let Ok(json) = serde_json::from_str(output) {
        // The names of stored parameters are data. The upgrade removes former defaults: see `rows_and_settings`.
        return keys("", &json).into_iter().filter(|key| !key.starts_with(".postgresql.parameters.")).collect();
    }
    output.lines().filter_map(|line| line.strip_prefix("# TYPE ")).map(str::to_owned).collect()
}

fn recorded(site: &Site<'_>) -> Result<Results> {
    Ok(serde_json::from_slice(&fs::read(site.file(RECORD))?)?)
}

/// After a power loss, the agents report the host's ZooKeeper server with a key that a healthy cluster lacks.
fn await_zookeeper(site: &Site<'_>) -> Result<()> {
    for name in DATABASES {
        let host = site.lab.host(name)?;
        until(&format!("a healthy ensemble in the view of {name}"), CONVERGED, || {
            let status = host.run("curl -sf -m 10 http://127.0.0.1:8008/pgha")?;
            Ok(if names(&status).contains(SERVER_ERROR) { Err(status) } else { Ok(()) })
        })?;
    }
    Ok(())
}

pub(crate) fn record(site: &Site<'_>) -> Result<String> {
    await_zookeeper(site)?;
    let calls = calls();
    let mut results = run(site, &calls)?;
    // From `cb8a17f9` on, the new primary may restart ZooKeeper's leader meanwhile. The released lists cover this key.
    for names in results.values_mut() {
        names.remove(SERVER_ERROR);
    }
    // Each release answers over HTTP or over HTTPS. Anything else that fails is a mistake here, and would compare nothing.
    let works = |call: &&Call| {
        let twins = [call.script.replace("http:", "https:"), call.script.replace("https:", "http:")];
        twins.iter().any(|script| results.contains_key(script))
    };
    // Release `ee7ee44` refuses a member's name for a slot, and its `pghactl history` cannot read its own agents' answer.
    let is_known_defect = |script: &str| script.contains("slots") || script.starts_with("pghactl history");
    let may_fail = |call: &&Call| (call.legacy && !call.remote) || is_known_defect(&call.script);
    let failed: Vec<_> = calls.iter().filter(|call| !works(call) && !may_fail(call)).map(|call| &call.script).collect();
    ensure!(failed.is_empty(), "the release refuses {failed:#?}");
    fs::write(site.file(RECORD), serde_json::to_vec(&results)?)?;
    Ok(format!("{} of {} calls succeed", results.len(), calls.len()))
}

pub(crate) fn compare(site: &Site<'_>) -> Result<String> {
    // During ZooKeeper's election, agents omit `dcs_last_seen`.
    pgha_lab::faults::leave_zookeeper_alone(&site.cluster()?)?;
    let (calls, before) = (calls(), recorded(site)?);
    let after = run(site, &calls)?;
    let mut differences = Vec::new();
    for Call { script, legacy, .. } in &calls {
        match (before.get(script), after.get(script)) {
            (Some(old), Some(new)) if !old.is_subset(new) => {
                differences.push(format!("{script}: lacks {:?}", old - new));
            }
            (Some(_), None) => differences.push(format!("{script}: fails")),
            (None, Some(_)) if *legacy => differences.push(format!("{script}: was refused, and succeeds")),
            _ => {}
        }
    }
    ensure!(differences.is_empty(), "{differences:#?}");
    let names: usize = before.values().map(BTreeSet::len).sum();
    Ok(format!("all {} calls succeed as before, with all {names} keys and metrics", before.len()))
}

/// Whether the release has answered REST calls of other hosts without TLS.
pub(super) fn had_legacy_access(site: &Site<'_>) -> Result<bool> {
    let before = recorded(site)?;
    Ok(calls().iter().any(|call| call.legacy && call.remote && before.contains_key(&call.script)))
}

/// Returns how many calls were refused.
pub(super) fn legacy_access_is_refused(site: &Site<'_>) -> Result<usize> {
    let calls = calls();
    let results = run(site, &calls)?;
    let wrong = |call: &&Call| call.legacy == results.contains_key(&call.script);
    let wrong: Vec<_> = calls.iter().filter(wrong).map(|call| &call.script).collect();
    ensure!(wrong.is_empty(), "exactly the legacy calls must fail, but: {wrong:#?}");
    Ok(calls.len() - results.len())
}
