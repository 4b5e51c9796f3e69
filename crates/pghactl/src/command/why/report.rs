//! The text of `why`: the verdict, one line per member, the vitals, each finding once, then the recent disturbances.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use pgha_core::diagnostics::reason::{Reason, Severity};
use pgha_core::types::time::Millis;
use pgha_core::wire::rest::{EnsembleView, FindingView, Lag, MemberView, ServerHealth, ServerView, SiteStatus};
use pgha_core::wire::{Mode, PghaStatus};

use super::vitals;
use crate::site;

/// Without `--verbose`, only this many disturbances are listed,
const LISTED_DISTURBANCES: usize = 6;
/// and none that is older than this.
const RECENT: SignedDuration = SignedDuration::from_hours(24);

const NO_QUORUM: &str = "  hint: no primary can be elected without a quorum: bring the missing ZooKeeper servers back or, if \
                         most are permanently lost, run `pgha-install recover` (docs/guides/disaster-recovery.md)";

/// What is known of one member.
pub(super) enum State<'a> {
    Answered(&'a PghaStatus),
    /// Its agent does not answer; this is the cluster's last record of it.
    Unreachable(&'a MemberView),
}

/// The cluster, for the verdict.
pub(super) struct Cluster<'a> {
    pub(super) name: &'a str,
    pub(super) paused: bool,
    pub(super) members: &'a [MemberView],
    pub(super) site: Option<&'a SiteStatus>,
}

pub(super) struct Report<'a> {
    pub(super) members: Vec<State<'a>>,
    /// Configured agents that do not answer and that the cluster has no record of.
    pub(super) missing: usize,
    pub(super) now: Timestamp,
    pub(super) verbose: bool,
}

impl Report<'_> {
    /// The first line, and a second one if there is another site. `cluster` is `None` if no agent could describe the cluster.
    pub(super) fn verdict(&self, cluster: Option<&Cluster<'_>>) -> String {
        let health = self.health(cluster);
        match cluster.and_then(|it| it.site) {
            Some(status) => format!("{health}\n{}", one_line(&site::summary(status))),
            None => health,
        }
    }

    fn health(&self, cluster: Option<&Cluster<'_>>) -> String {
        let leased = || self.answers().filter(|it| it.lease_ms.is_some_and(|left| left > 0) && !it.is_frozen());
        if let Some(frozen) = self.answers().find(|it| it.is_frozen() && leased().next().is_none()) {
            return format!(
                "The primary {} is frozen: sessions wait until its lease is renewed or a standby takes over.",
                frozen.name
            );
        }
        let Some(cluster) = cluster else {
            return "The state of the cluster is unknown: no agent has read it from ZooKeeper.".to_owned();
        };
        let name = cluster.name;
        let paused = if cluster.paused { " Automatic failover is paused." } else { "" };
        let mode = cluster.site.map_or(Mode::Primary, |site| site.mode);
        if mode == Mode::Fenced {
            return format!("Cluster {name} is fenced: it serves no clients until `pgha-install site rejoin` is run.");
        }
        let title = site::leader_title(mode.is_standby());
        let has_lease = |name: &str| leased().any(|it| it.name.as_str() == name);
        let Some(leader) = cluster.members.iter().find(|member| member.role.is_leader()) else {
            return format!("Cluster {name} has no {title}.{paused}");
        };
        let holder = &leader.name;
        if mode == Mode::Standby && leader.state != "streaming" {
            return format!("Cluster {name} does not stream from its source: {holder} is the {title}.{paused}");
        }
        if mode != Mode::Standby && (!has_lease(holder) || leader.state != "running") {
            return format!("Cluster {name} has no working primary: {holder} holds the leader lock.{paused}");
        }
        let is_streaming = |member: &&MemberView| *member != leader && member.state == "streaming";
        let standbys = counted(cluster.members.iter().filter(is_streaming).count(), "streaming standby");
        let is_replicating = |member: &MemberView| {
            member == leader
                || member.tags.is_delayed() && member.state == "running"
                || matches!(member.state.as_str(), "streaming" | "in archive recovery")
        };
        let is_healthy = self.missing == 0
            && cluster.members.iter().all(is_replicating)
            && self.members.iter().all(|member| matches!(member, State::Answered(it) if !needs_attention(it)));
        let state = if is_healthy { "is healthy" } else { "needs attention" };
        format!("Cluster {name} {state}: {holder} is the {title}, with {standbys}.{paused}")
    }

    /// Everything after the verdict, as paragraphs.
    pub(super) fn paragraphs(&self) -> Vec<String> {
        let members: Vec<String> = self.members.iter().map(|member| self.member(member)).collect();
        let vitals = vitals::paragraph(&self.answers().collect::<Vec<_>>());
        let paragraphs = [members.join("\n"), self.zookeeper(), vitals, self.findings(), self.disturbances()];
        paragraphs.into_iter().filter(|text| !text.is_empty()).collect()
    }

    fn answers(&self) -> impl Iterator<Item = &PghaStatus> {
        self.members.iter().filter_map(|member| match member {
            State::Answered(status) => Some(*status),
            State::Unreachable(_) => None,
        })
    }

    fn member(&self, member: &State<'_>) -> String {
        match member {
            State::Unreachable(member) => last_known(member),
            State::Answered(status) => {
                let age = age(status.since.at, self.now).map(|age| format!(", for {age}")).unwrap_or_default();
                let details = if self.verbose { details(status) } else { Vec::new() };
                let details: String = details.iter().map(|line| format!("\n    {line}")).collect();
                format!("{}: {} ({}{age}){details}", status.name, one_line(&status.reason), status.code)
            }
        }
    }

    /// One line if the members agree, and otherwise one for each view.
    fn zookeeper(&self) -> String {
        let mut views = BTreeMap::<String, Vec<&str>>::new();
        for status in self.answers() {
            if let Some(view) = &status.zookeeper {
                views.entry(ensemble(view)).or_default().push(status.name.as_str());
            }
        }
        let from =
            |names: &[&str]| if views.len() == 1 { String::new() } else { format!(", from {}", names.join(", ")) };
        let mut lines: Vec<String> =
            views.iter().map(|(view, names)| format!("ZooKeeper{}: {view}", from(names))).collect();
        let mut servers = self.answers().filter_map(|it| it.zookeeper.as_ref()).flat_map(|view| &view.servers);
        if !lines.is_empty() && servers.all(|it| matches!(it.state, ServerHealth::Idle | ServerHealth::Unreachable)) {
            lines.push(NO_QUORUM.to_owned());
        }
        lines.join("\n")
    }

    fn disturbances(&self) -> String {
        let mut all: Vec<_> = (self.answers())
            .flat_map(|status| status.disturbances.iter().map(|it| (&status.name, it)))
            .filter(|(_, it)| self.verbose || self.now.duration_since(it.started.at) < RECENT)
            .collect();
        if all.is_empty() {
            return String::new();
        }
        all.sort_by_key(|(_, it)| Reverse(it.started.at));
        let listed = if self.verbose { all.len() } else { LISTED_DISTURBANCES };
        let mut lines = vec!["Disturbances ridden out:".to_owned()];
        lines.extend(all.iter().take(listed).map(|(name, it)| {
            let started = it.started.at.strftime("%F %T UTC");
            format!("  {started} {name}: {} ({})", one_line(&it.text), it.cause)
        }));
        lines.extend((all.len() > listed).then(|| format!("  and {} more: use --verbose", all.len() - listed)));
        lines.join("\n")
    }

    fn findings(&self) -> String {
        let mut distinct: Vec<(&FindingView, Vec<&str>)> = Vec::new();
        for status in self.answers() {
            for finding in &status.findings {
                match distinct.iter_mut().find(|(known, _)| known.code == finding.code && known.text == finding.text) {
                    Some((_, names)) => names.push(status.name.as_str()),
                    None => distinct.push((finding, vec![status.name.as_str()])),
                }
            }
        }
        let lines = distinct.iter().map(|(finding, names)| {
            let age = age(finding.since.at, self.now).map(|age| format!(", for {age}")).unwrap_or_default();
            let (text, advice) = (one_line(&finding.text), one_line(&finding.advice));
            format!("! {}: {text} ({}{age})\n  hint: {advice}", names.join(", "), finding.code)
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn needs_attention(status: &PghaStatus) -> bool {
    let is_warning =
        Reason::TABLE.iter().any(|(code, severity, _)| *code == status.code && *severity == Severity::Warning);
    is_warning || !status.findings.is_empty()
}

fn details(status: &PghaStatus) -> Vec<String> {
    let mut lines = vec![format!("since: {}", status.since)];
    lines.extend(status.epoch.map(|epoch| format!("epoch: {epoch}")));
    lines.extend(status.lease_ms.map(|lease| match lease {
        0 => "lease: expired".to_owned(),
        _ => format!("lease expires in: {}", Millis(lease)),
    }));
    lines.extend(status.patience_ms.map(|it| format!("leader's renewal is overdue after: {}", Millis(it))));
    lines.push(format!("watchdog: {}", status.watchdog));
    lines.extend(status.zookeeper.as_ref().map(|view| format!("ZooKeeper: {}", session(view))));
    let own: Vec<&str> = status.own_settings.iter().map(String::as_str).collect();
    lines.extend((!own.is_empty()).then(|| format!("local parameters: {}", own.join(", "))));
    lines
}

fn ensemble(view: &EnsembleView) -> String {
    let of = |state| view.servers.iter().filter(move |server| server.state == state);
    let mut facts = vec![format!("{} of {} servers available", of(ServerHealth::Serving).count(), view.servers.len())];
    facts.extend(of(ServerHealth::Idle).map(|server| format!("{} has no quorum", server.address)));
    facts.extend(of(ServerHealth::Unreachable).map(|server| {
        format!("{} is unreachable ({})", server.address, server.error.as_deref().unwrap_or("no response"))
    }));
    facts.join(", ")
}

fn session(view: &EnsembleView) -> String {
    let mut facts = vec![match view.servers.iter().find(|server| server.connected) {
        Some(server) => format!("connected to {}", server.address),
        None => "not connected".to_owned(),
    }];
    let is_leader = |server: &&ServerView| server.mode.as_deref() == Some("leader");
    facts.extend(view.servers.iter().find(is_leader).map(|server| format!("leader {}", server.address)));
    facts.push(format!("slowest response {} (limit {})", Millis(view.slowest_ms), Millis(view.margin_ms)));
    facts.join(", ")
}

fn last_known(member: &MemberView) -> String {
    let mut facts = vec![member.role.as_str().to_owned(), member.state.clone()];
    facts.extend(member.timeline.map(|timeline| format!("timeline {timeline}")));
    if let Some(Lag::Bytes(bytes)) = member.lag.or(member.receive_lag) {
        facts.push(format!("lag {} MiB", bytes >> 20));
    }
    format!("{}: agent unreachable (last known: {})", member.name, facts.join(", "))
}

fn counted(count: usize, noun: &str) -> String {
    match count {
        0 => format!("no {noun}"),
        1 => format!("1 {noun}"),
        _ => format!("{count} {noun}s"),
    }
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The time since then in its two largest units; `None` if it lies in the future.
fn age(since: Timestamp, now: Timestamp) -> Option<String> {
    u64::try_from(now.duration_since(since).as_secs()).ok().map(vitals::span)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SINCE: &str = "2026-01-01T10:00:00+00:00";

    fn status(name: &str, code: &str, more: &Value) -> PghaStatus {
        let servers = json!([{"address": "zk1:2281", "state": "serving", "mode": "leader", "connected": true}]);
        let mut body = json!({"name": name, "reason": "text", "code": code, "since": SINCE, "epoch": 7, "watchdog": "armed",
            "lease_ms": (code == "leading").then_some(4321),
            "zookeeper": {"servers": servers, "slowest_ms": 12, "margin_ms": 2500}});
        body.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
        serde_json::from_value(body).unwrap()
    }

    fn members() -> Vec<MemberView> {
        serde_json::from_value(json!([{"name": "db1", "role": "leader", "state": "running"},
            {"name": "db2", "role": "sync_standby", "state": "streaming", "timeline": 3, "lag": 3_145_728}]))
        .unwrap()
    }

    fn text(states: Vec<State<'_>>, members: &[MemberView], verbose: bool) -> String {
        let report = Report { members: states, missing: 0, now: "2026-01-01T10:03:20Z".parse().unwrap(), verbose };
        let verdict = report.verdict(Some(&Cluster { name: "main", paused: false, members, site: None }));
        [vec![verdict], report.paragraphs()].concat().join("\n\n")
    }

    #[test]
    fn a_healthy_cluster_takes_one_line_per_member() {
        let all = [status("db1", "leading", &Value::Null), status("db2", "following", &Value::Null)];
        assert_eq!(
            text(all.iter().map(State::Answered).collect(), &members(), false),
            "Cluster main is healthy: db1 is the primary, with 1 streaming standby.\n\n\
             db1: text (leading, for 3 min 20 s)\ndb2: text (following, for 3 min 20 s)\n\n\
             ZooKeeper: 1 of 1 servers available"
        );
        let verbose = text(all.iter().map(State::Answered).collect(), &members(), true);
        let details = "    epoch: 7\n    lease expires in: 4321ms\n    watchdog: armed\n    ZooKeeper: connected to zk1:2281, \
                       leader zk1:2281, slowest response 12ms (limit 2500ms)\ndb2";
        assert!(verbose.contains(details), "{verbose}");
    }

    #[test]
    fn a_common_finding_appears_once_and_differing_views_are_named() {
        let findings =
            json!([{"code": "weak_setting", "text": "fsync = off:\nrisky", "advice": "reset it", "since": SINCE}]);
        let servers = json!([{"address": "zk1:2281", "state": "unreachable", "error": "refused"}]);
        let cut_off = json!({"findings": findings, "zookeeper": {"servers": servers, "slowest_ms": 0, "margin_ms": 1}});
        let all = [status("db1", "leading", &json!({"findings": findings})), status("db2", "following", &cut_off)];
        let text = text(all.iter().map(State::Answered).collect(), &members(), false);
        assert!(text.starts_with("Cluster main needs attention: db1 is the primary"), "{text}");
        let end = "ZooKeeper, from db2: 0 of 1 servers available, zk1:2281 is unreachable (refused)\n\
                   ZooKeeper, from db1: 1 of 1 servers available\n\n\
                   ! db1, db2: fsync = off: risky (weak_setting, for 3 min 20 s)\n  hint: reset it";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn a_lost_quorum_comes_with_the_next_step() {
        let servers =
            json!([{"address": "zk1:2281", "state": "idle"}, {"address": "zk2:2281", "state": "unreachable"}]);
        let view = json!({"zookeeper": {"servers": servers, "slowest_ms": 0, "margin_ms": 1}});
        let text = text(vec![State::Answered(&status("db2", "silent_waiting", &view))], &members(), false);
        assert!(text.ends_with(&format!("zk2:2281 is unreachable (no response)\n{NO_QUORUM}")), "{text}");
    }

    #[test]
    fn the_verdict_does_not_trust_the_record_of_an_unreachable_member() {
        let (members, primary) = (members(), status("db1", "leading", &Value::Null));
        let text_of = |states, members| text(states, members, false);
        let standby_lost = text_of(vec![State::Answered(&primary), State::Unreachable(&members[1])], &members);
        assert!(standby_lost.starts_with("Cluster main needs attention"), "{standby_lost}");
        let line = "db2: agent unreachable (last known: sync_standby, streaming, timeline 3, lag 3 MiB)";
        assert!(standby_lost.contains(line), "{standby_lost}");
        let primary_lost = text_of(vec![State::Unreachable(&members[0])], &members);
        assert!(primary_lost.starts_with("Cluster main has no working primary: db1 holds the leader lock."));
        assert_eq!(text_of(Vec::new(), &members[1..]), "Cluster main has no primary.");
    }

    #[test]
    fn a_frozen_primary_is_the_verdict_until_another_member_has_a_lease() {
        let frozen = status("db1", "frozen", &json!({"lease_ms": 0}));
        let beside = |code| {
            text(vec![State::Answered(&frozen), State::Answered(&status("db2", code, &Value::Null))], &members(), false)
        };
        assert!(beside("following").starts_with("The primary db1 is frozen"));
        assert!(beside("leading").starts_with("Cluster main"));
    }

    #[test]
    fn old_disturbances_are_listed_only_on_request() {
        let all = [SINCE, "2025-12-01T10:00:00+00:00"].map(|started| {
            json!({"cause": "paused", "text": "text", "started": started, "duration_ms": 1, "frozen_ms": 0, "failsafe": false})
});
        let primary = status("db1", "leading", &json!({"disturbances": all}));
        let text = |verbose| text(vec![State::Answered(&primary)], &members(), verbose);
        assert!(text(false).starts_with("Cluster main is healthy"));
        assert!(text(false).ends_with("\n\nDisturbances ridden out:\n  2026-01-01 10:00:00 UTC db1: text (paused)"));
        assert!(text(true).ends_with("(paused)\n  2025-12-01 10:00:00 UTC db1: text (paused)"));
    }

    #[test]
    fn ages_have_two_units_and_none_is_negative() {
        let at = |now: &str| age(SINCE.parse().unwrap(), now.parse().unwrap());
        assert_eq!(at("2026-01-03T11:00:00Z").as_deref(), Some("2 d 1 h"));
        assert_eq!(at("2026-01-01T08:00:00Z"), None);
    }

    #[test]
    fn a_standby_cluster_is_healthy_without_a_lease_while_it_streams() {
        let verdict = |mode: &str, state: &str| {
            let all = [status("db1", "standby_leading", &Value::Null), status("db2", "following", &Value::Null)];
            let mut members = members();
            (members[0].role, members[0].state) = ("standby_leader".to_owned().into(), state.to_owned());
            let site = json!({"mode": mode, "generation": 3, "source": "a:5432", "lag_bytes": 2 << 20, "lag_ms": 1500});
            let site: SiteStatus = serde_json::from_value(site).unwrap();
            let report = Report {
                members: all.iter().map(State::Answered).collect(),
                missing: 0,
                now: Timestamp::UNIX_EPOCH,
                verbose: false,
            };
            report.verdict(Some(&Cluster { name: "dr", paused: false, members: &members, site: Some(&site) }))
        };
        assert_eq!(
            verdict("standby", "streaming"),
            "Cluster dr is healthy: db1 is the standby leader, with 1 streaming standby.\n\
             Site: standby, generation 3; source: primary at a:5432; lag: 2 MiB, 1 s"
        );
        assert!(verdict("standby", "running").starts_with("Cluster dr does not stream from its source"));
        assert!(verdict("fenced", "running").starts_with("Cluster dr is fenced"));
    }
}
