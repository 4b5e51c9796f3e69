//! A client for the HTTP API of the lab's Prometheus.

use std::{fmt::Write as _, net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{cluster::BALANCER, http, wait::until};
use serde_json::Value;

use crate::site::Site;

const PORT: u16 = 9090;
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Prometheus(SocketAddr);

impl Prometheus {
    pub(super) fn of(site: &Site<'_>) -> Result<Self> {
        Ok(Self((site.lab.host(BALANCER)?.address(), PORT).into()))
    }

    /// The series that a query returns now.
    pub(super) fn query(&self, query: &str) -> Result<Vec<Value>> {
        self.series(&format!("query?query={}", encoded(query)))
    }

    /// The series that a query returns over the last ten minutes, as a graph requests them.
    pub(super) fn query_range(&self, query: &str) -> Result<Vec<Value>> {
        let now = self.get("query?query=time()")?["result"][0].as_f64().context("Prometheus returned no time")?;
        self.series(&format!("query_range?query={}&start={}&end={now}&step=5", encoded(query), now - 600.0))
    }

    /// Waits until a query returns something.
    pub(super) fn await_some(&self, query: &str, limit: Duration) -> Result<()> {
        self.await_result(&format!("a result of `{query}`"), query, limit, |series| !series.is_empty())
    }

    /// Waits until a query returns nothing.
    pub(super) fn await_none(&self, query: &str, limit: Duration) -> Result<()> {
        self.await_result(&format!("no result of `{query}`"), query, limit, <[Value]>::is_empty)
    }

    /// Waits until every group of rules has been evaluated again, and checks that no rule has failed.
    pub(super) fn await_evaluation(&self, limit: Duration) -> Result<()> {
        let groups = || self.get("rules").map(|data| list(&data["groups"]));
        let before = groups()?;
        let after = until("an evaluation of all rules", limit, || {
            Ok(groups().map_err(|error| format!("{error:#}")).and_then(|now| {
                let is_old = |group: &&Value| before.iter().any(|old| old["lastEvaluation"] == group["lastEvaluation"]);
                now.iter().find(is_old).map(|group| group["name"].to_string()).map_or(Ok(now), Err)
            }))
        })?;
        let rules: Vec<_> = after.iter().flat_map(|group| list(&group["rules"])).collect();
        let failed: Vec<_> = rules.iter().filter(|rule| rule["health"] != "ok").map(Value::to_string).collect();
        ensure!(!rules.is_empty() && failed.is_empty(), "of {} rules, these fail: {failed:#?}", rules.len());
        Ok(())
    }

    /// The data of an API path.
    pub(super) fn get(&self, path: &str) -> Result<Value> {
        let answer = http::get(self.0, &format!("/api/v1/{path}"), TIMEOUT)?;
        ensure!(answer.status == 200, "Prometheus returned {} for {path}: {}", answer.status, answer.body);
        Ok(serde_json::from_str::<Value>(&answer.body).context(answer.body)?["data"].take())
    }

    fn series(&self, path: &str) -> Result<Vec<Value>> {
        Ok(list(&self.get(path)?["result"]))
    }

    fn await_result(&self, what: &str, query: &str, limit: Duration, is_done: fn(&[Value]) -> bool) -> Result<()> {
        let waited = until(what, limit, || {
            Ok(match self.query(query) {
                Ok(series) if is_done(&series) => Ok(()),
                Ok(series) => Err(Value::from(series).to_string()),
                Err(error) => Err(format!("{error:#}")),
            })
        });
        waited.with_context(|| self.state())
    }

    /// The targets, alerts and findings, for an error message.
    fn state(&self) -> String {
        let mut text = String::new();
        for target in list(&self.get("targets").unwrap_or_default()["activeTargets"]) {
            let _ = writeln!(text, "target {}: {} {}", target["scrapeUrl"], target["health"], target["lastError"]);
        }
        for query in ["ALERTS", "pgha_finding", "pgha_reason", "pgha_replay_lag_milliseconds"] {
            for series in self.query(query).unwrap_or_default() {
                let _ = writeln!(text, "{} {}", series["metric"], series["value"][1]);
            }
        }
        text
    }
}

pub(super) fn list(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

fn encoded(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}
