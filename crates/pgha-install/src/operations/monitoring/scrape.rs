//! The files of one cluster: scrape jobs for the agents, the exporters and HAProxy, their targets and their credentials.
//!
//! ZooKeeper has no job. Debian builds it without its Prometheus provider, so the agents export each server's state.

use pgha_client::read_only;
use pgha_core::types::name::ClusterName;
use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, REST_PORT};

use super::file::{File, Kind, MARKER, quoted};
use super::request::Request;
use crate::credentials::pki::Pair;
use crate::credentials::secrets::Secrets;

pub(super) const CONFIG: &str = "scrape.yml";
const AGENTS: &str = "agents.yml";
const BALANCERS: &str = "balancers.yml";
const CA: &str = "ca.crt";
pub(super) const AGENTS_PASSWORD: &str = "agents.password";
const PASSWORD: &str = "haproxy.password";
const CLIENT_CERTIFICATE: &str = "client.crt";
const CLIENT_KEY: &str = "client.key";

pub(super) struct Scrape<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) request: &'a Request<'a>,
    /// Names the cluster in Prometheus, and its subdirectory.
    pub(super) scope: &'a ClusterName,
    /// The output directory on the Prometheus host.
    pub(super) location: &'a str,
    pub(super) secrets: &'a Secrets,
    /// The CA certificates, in PEM.
    pub(super) ca: &'a str,
    /// Prometheus's certificate, if the agents require one.
    pub(super) client: Option<&'a Pair>,
}

impl Scrape<'_> {
    /// The first line of the configuration. It tells apart two clusters of the same name.
    pub(super) fn header(&self) -> String {
        format!("# {MARKER} for the installation {}.\n", quoted(self.secrets.installation()))
    }

    /// The configuration comes first, because its header marks the others as replaceable.
    pub(super) fn files(&self) -> [File; 8] {
        let config = format!("{}scrape_configs:\n{}", self.header(), self.jobs());
        let password = self.secrets.get("haproxy_stats_password");
        let has_balancer = self.has_balancer();
        let balancers = self.targets(Role::Haproxy, self.cluster.haproxy.stats_port, "pgha-haproxy");
        [
            (CONFIG, Kind::Public, Some(config)),
            (AGENTS, Kind::Public, Some(self.targets(Role::Postgres, REST_PORT, "pgha"))),
            (BALANCERS, Kind::Public, has_balancer.then_some(balancers)),
            (CA, Kind::Public, Some(self.ca.to_owned())),
            (AGENTS_PASSWORD, Kind::Secret, Some(read_only::password(self.secrets.get("rest_password")))),
            (PASSWORD, Kind::Secret, has_balancer.then(|| password.to_owned())),
            (CLIENT_CERTIFICATE, Kind::Public, self.client.map(|pair| pair.certificate.clone())),
            (CLIENT_KEY, Kind::Secret, self.client.map(|pair| pair.key.clone())),
        ]
        .map(|(name, kind, content)| File { path: format!("{}/{name}", self.scope), content, kind })
    }

    /// The entries of `scrape_configs`.
    pub(super) fn jobs(&self) -> String {
        let tls = format!("    scheme: https\n    tls_config:\n      ca_file: {}\n", self.path(CA));
        let mut access = tls.clone();
        if self.client.is_some() {
            let (certificate, key) = (self.path(CLIENT_CERTIFICATE), self.path(CLIENT_KEY));
            access.push_str(&format!("      cert_file: {certificate}\n      key_file: {key}\n"));
        }
        access.push_str(&self.login(read_only::USER, AGENTS_PASSWORD));
        let mut text = self.job("agents", AGENTS, 1) + &access;
        // The targets have these labels too, so that `up` has them. Prometheus keeps those, and renames the agents'.
        text.push_str("    metric_relabel_configs:\n      - {action: labeldrop, regex: \"exported_(scope|name)\"}\n");
        // No alert waits for the exporter, and each of its scrapes measures the files of all databases.
        text.push_str(&self.job("postgres", AGENTS, 4));
        text.push_str(&access);
        text.push_str("    metrics_path: /metrics/postgres\n");
        text.push_str("    relabel_configs:\n      - {target_label: job, replacement: pgha-postgres}\n");
        if self.has_balancer() {
            text.push_str(&self.job("balancers", BALANCERS, 1));
            if self.cluster.haproxy.stats_tls {
                text.push_str(&tls);
            }
            text.push_str(&self.login("admin", PASSWORD));
        }
        text
    }

    fn login(&self, user: &str, file: &str) -> String {
        format!("    basic_auth:\n      username: {user}\n      password_file: {}\n", self.path(file))
    }

    pub(super) fn has_balancer(&self) -> bool {
        self.cluster.with(Role::Haproxy).next().is_some()
    }

    /// A job has its own interval: with Prometheus's default of a minute, one sample from a switchover would fire an alert.
    fn job(&self, name: &str, targets: &str, intervals: u64) -> String {
        let (scope, seconds, targets) = (self.scope, intervals * self.request.interval.as_secs(), self.path(targets));
        format!(
            "  - job_name: pgha/{scope}/{name}\n    scrape_interval: {seconds}s\n    file_sd_configs:\n      - files: [{targets}]\n"
        )
    }

    /// A file for `file_sd_configs`, which Prometheus watches. Job names must be unique, so the label `job` is set here.
    fn targets(&self, role: Role, port: u16, job: &str) -> String {
        let entries = self.cluster.with(role).map(|host| {
            let address = if self.request.cluster_addresses { &host.cluster_address } else { &host.address };
            let (target, scope, name) =
                (quoted(&address.with_port(port)), quoted(self.scope.as_str()), quoted(host.name.as_str()));
            format!("- targets: [{target}]\n  labels: {{job: {job}, scope: {scope}, name: {name}}}\n")
        });
        format!("# {MARKER}.\n{}", entries.collect::<String>())
    }

    fn path(&self, name: &str) -> String {
        quoted(&format!("{}/{}/{name}", self.location, self.scope))
    }
}
