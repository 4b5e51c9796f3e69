//! Ends a successful run with its summary and the connection details.

use std::collections::BTreeMap;

use super::hosts::Hosts;
use crate::credentials::secrets::owner_key;
use crate::engine::outcome::Outcome;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::output::event::Event;
use crate::roles::{Blueprint, has_stats_tls};

/// Reports the end of a run that has made `changes` in all its passes.
pub(crate) fn finish(hosts: &Hosts<'_>, facts: &BTreeMap<String, Facts>, changes: usize) -> Outcome {
    // An unreachable host may still have the previous passwords, so they are kept.
    if hosts.all_reachable()
        && let Err(error) = hosts.blueprint.secrets.are_known()
    {
        hosts.remark(error.to_string());
    }
    for remote in &hosts.remotes {
        hosts.reporter.say(&Event::HostDone { host: remote.name() });
    }
    hosts.reporter.say(&Event::Finished {
        changes,
        milliseconds: u64::try_from(hosts.started.elapsed().as_millis()).unwrap_or(u64::MAX),
        next: next_steps(hosts.blueprint, facts),
    });
    if hosts.all_reachable() { Outcome::Done(changes) } else { Outcome::Partly }
}

/// How to connect to the cluster and inspect it.
fn next_steps(blueprint: &Blueprint, facts: &BTreeMap<String, Facts>) -> Vec<String> {
    let cluster = &blueprint.cluster;
    if cluster.hosts.is_empty() {
        return Vec::new();
    }
    let secrets = blueprint.secrets.path().display();
    let mut lines = vec![String::new()];
    let balancer = cluster.with(Role::Haproxy).next();
    if let Some(database) = cluster.databases.first() {
        let (owner, name) = (&database.owner, &database.name);
        // A client with all addresses keeps working if one host fails.
        let all = |role: Role, port: u16| -> String {
            let endpoints: Vec<String> = cluster.with(role).map(|host| host.endpoint(port)).collect();
            endpoints.join(",")
        };
        if balancer.is_some() {
            let (write, read) = (cluster.haproxy.port, cluster.haproxy.read_port);
            for (what, port) in [("Connect  ", write), ("Read only", read)] {
                let endpoints = all(Role::Haproxy, port);
                lines.push(format!("  {what}    postgresql://{owner}@{endpoints}/{name}"));
            }
        } else {
            let endpoints = all(Role::Postgres, cluster.port);
            lines.push(format!(
                "  Connect      postgresql://{owner}@{endpoints}/{name}?target_session_attrs=read-write"
            ));
        }
        lines.push(format!("  Password     {} in {secrets}", owner_key(owner)));
    }
    if let Some(balancer) = balancer {
        lines.push(format!(
            "  Statistics   {}://{}/ (user admin, haproxy_stats_password in {secrets})",
            if has_stats_tls(cluster, facts) { "https" } else { "http" },
            balancer.endpoint(cluster.haproxy.stats_port)
        ));
    }
    if let Some(member) = cluster.with(Role::Postgres).next() {
        let login = format!("ssh {}@{}", member.ssh.user, member.address);
        lines.push(format!("  Members      {login} sudo pghactl list"));
        lines.push(format!("  Agent        {login} systemctl status pgha-agent"));
    }
    lines
}
