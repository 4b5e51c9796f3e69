//! `agent.toml`, read again on request: what a running agent takes up, what it leaves to the next one, and what it refuses.
//!
//! The files are read in the background, on a disk that may hang. They are taken up as a whole between two turns, or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use futures_util::FutureExt as _;
use pgha_core::config::{Changes, Config, Secrets, Tags, WatchdogMode};
use pgha_core::decide::Settings;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::postgres::hba;
use pgha_core::types::time::Millis;
use pgha_core::wire::{ClusterConfig, MemberTags};
use pgha_host::program;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;

use crate::config::reloadable::Current;
use crate::config::tls::Certificates;
use crate::context::Context;
use crate::postgres::config::validation::left_out;

/// What becomes of a request: what was taken up, or why nothing was; in words for an operator.
pub(crate) type Outcome = Result<String, String>;

/// A request to read the configuration again, with somebody who waits for the outcome or without.
type Asked = Option<oneshot::Sender<Outcome>>;

/// Requests, and what the last one found.
#[derive(Debug, Default)]
pub(super) struct Configuration {
    /// Requests that came after the files were begun to be read: they may mean something newer.
    asked: Vec<Asked>,
    reading: Option<(Vec<Asked>, JoinHandle<anyhow::Result<Files>>)>,
    finding: Option<Finding>,
}

/// Both files, as they are now.
#[derive(Debug)]
struct Files {
    config: Config,
    secrets: Secrets,
    certificates: Certificates,
    /// What Postgres would refuse of it, each with the reason.
    refused: Vec<String>,
}

impl Configuration {
    pub(super) fn ask(&mut self, asked: Asked) {
        self.asked.push(asked);
    }

    /// What an operator should know of the file.
    pub(super) fn finding(&self) -> Option<Finding> {
        self.finding.clone()
    }

    /// Takes up what was read, and begins to read what was asked for since, beside these settings of the cluster. Gives this
    /// member's tags where something was taken up.
    pub(super) fn care(
        &mut self,
        context: &Arc<Context>,
        wake: &Arc<Notify>,
        cluster: impl FnOnce() -> BTreeMap<String, String>,
    ) -> Option<Tags> {
        let mut tags = None;
        if let Some((asked, reading)) = self.reading.take_if(|(_, reading)| reading.is_finished()) {
            let read = match reading.now_or_never() {
                Some(Ok(read)) => read.map_err(|error| format!("{error:#}")),
                _ => Err("reading the configuration failed".to_owned()),
            };
            let outcome = read.map(|files| {
                tags = Some(files.config.tags.clone());
                self.take_up(context, files)
            });
            if let Err(why) = &outcome {
                tracing::error!(%why, "the configuration is invalid; keeping the previous one");
                self.finding = Some(Finding::ConfigurationRefused { why: why.clone() });
            }
            for waiting in asked.into_iter().flatten() {
                let _ = waiting.send(outcome.clone());
            }
        }
        if self.reading.is_none() && !self.asked.is_empty() {
            let (context, cluster, wake) = (context.clone(), cluster(), wake.clone());
            let reading = tokio::task::spawn_blocking(move || {
                let files = read(&context, &cluster);
                wake.notify_one();
                files
            });
            self.reading = Some((std::mem::take(&mut self.asked), reading));
        }
        tags
    }

    /// Gives the outcome in words.
    fn take_up(&mut self, context: &Context, Files { config, secrets, certificates, refused }: Files) -> String {
        let before = context.live.now();
        let running = context.config.clone().with(before.settings.clone());
        let Changes { mut taken, left } = running.changes(&config);
        if before.secrets != secrets {
            taken.push("the passwords".to_owned());
        }
        context.live.replace(Current { settings: config.reloadable(), secrets, certificates });
        let (taken, left) = (taken.join(", "), left.join(", "));
        self.finding = (!left.is_empty()).then(|| Finding::ConfigurationWaits { keys: left.clone() });
        tracing::info!(applied = taken, needs_restart = left, "reloaded the configuration");
        let mut outcome =
            if taken.is_empty() { "no changes in agent.toml".to_owned() } else { format!("applied: {taken}") };
        if !left.is_empty() {
            outcome.push_str(&format!("; needs a restart of the agent: {left}"));
        }
        if !refused.is_empty() {
            outcome.push_str(&format!("; ignored because PostgreSQL would reject it: {}", refused.join("; ")));
        }
        outcome
    }
}

/// Reads both files, and writes the one that other programs read passwords from.
fn read(context: &Context, cluster: &BTreeMap<String, String>) -> anyhow::Result<Files> {
    let config = program::read(&context.file)?;
    // Another file of secrets is for the next agent.
    let secrets = crate::context::read_secrets(&context.config)?;
    if context.live.now().secrets != secrets {
        let file = context.conf.passfile();
        context.conf.write_passfile(&secrets).with_context(|| format!("cannot write {}", file.display()))?;
    }
    let lines =
        config.postgres.hba.iter().filter_map(|line| Some(format!("`{line}` of hba: {}", hba::check(line).err()?)));
    let refused = left_out(context, cluster, &config.postgres.parameters).into_iter().chain(lines).collect();
    // Others may name other files, which are for the next agent.
    let certificates = Certificates::read(&context.config)?;
    Ok(Files { config, secrets, certificates, refused })
}

/// Longer than a replay that waits for a query or for its own delay commonly stands still.
const STALL_TIMEOUT: Millis = Millis::from_secs(300);

/// Few records are longer: one with all the pages that it can have takes 256 KiB (`XLR_MAX_BLOCK_ID`), and the end of a transaction
/// that drops a thousand tables hardly more.
const TORN: u64 = 1 << 20;

/// What decisions are made with, by these tags.
pub(super) fn settings(config: &Config, tags: &Tags) -> Settings {
    let announced = MemberTags::from(tags);
    Settings {
        me: config.name.clone(),
        timing: config.timing(),
        nofailover: announced.nofailover(),
        failover_priority: announced.failover_priority(),
        replicatefrom: tags.replicatefrom.clone(),
        nostream: tags.nostream,
        stall_timeout: STALL_TIMEOUT,
        torn_tail_bytes: TORN,
        handover_lag_bytes: Settings::default_handover_lag_bytes(),
        watchdog_required: config.watchdog.mode == WatchdogMode::Required,
    }
}

/// The `config` znode of a new cluster. Times are there for `patronictl`; pgha's own come from `agent.toml`.
pub(super) fn first_settings(context: &Context) -> ClusterConfig {
    let current = context.live.now();
    let bootstrap = &current.settings.bootstrap;
    let seconds = |millis: u64| millis.div_ceil(1000).max(1);
    let timing = context.config.timing();
    let value = serde_json::json!({
        "ttl": seconds(timing.ttl.0),
        "loop_wait": seconds(timing.heartbeat.0),
        "retry_timeout": seconds(timing.heartbeat.0),
        "maximum_lag_on_failover": bootstrap.maximum_lag_on_failover,
        "synchronous_mode": bootstrap.synchronous_mode,
        "synchronous_mode_strict": bootstrap.synchronous_mode_strict,
        "synchronous_node_count": bootstrap.synchronous_node_count,
        "failsafe_mode": bootstrap.failsafe_mode,
        "postgresql": { "parameters": bootstrap.parameters },
    });
    match value {
        serde_json::Value::Object(object) => ClusterConfig::new(object),
        _ => ClusterConfig::new(serde_json::Map::new()),
    }
}
