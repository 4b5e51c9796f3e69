//! A balancer on loopback: HAProxy and the poolers for writes and reads, from the installer's templates.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::config::Pooler;
use pgha_preload::environment::{POOLED_QUERY, POOLED_STATEMENTS};
use serde_json::json;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::SOON;
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::world::{self, World, free_port};

const HAPROXY: &str = "/usr/sbin/haproxy";
const TEMPLATE: &str = include_str!("../../../pgha-install/templates/haproxy.cfg.tera");
const POOLER_TEMPLATE: &str = include_str!("../../../pgha-install/templates/pgbouncer.ini.tera");
const SCRIPT: &str = include_str!("../../../../units/haproxy/pgha.lua");
/// Of the console, and of the roles `app` and `lookup`.
pub(crate) const PASSWORD: &str = "pooled";

fn pgbouncer() -> String {
    std::env::var("PGHA_PGBOUNCER").unwrap_or_else(|_| "/usr/sbin/pgbouncer".to_owned())
}

/// Whether PgBouncer is 1.21 or later, for which the installer's template has more settings.
pub(crate) fn is_modern() -> bool {
    let output = String::from_utf8(Command::new(pgbouncer()).arg("--version").output().unwrap().stdout).unwrap();
    output.split('.').nth(1).unwrap().parse::<u32>().unwrap() >= 21
}

/// Whether the real parts are here, like [`world::is_possible`].
pub(crate) fn is_possible() -> bool {
    if ![HAPROXY, &pgbouncer()].iter().all(|program| Path::new(program).exists()) {
        assert!(std::env::var_os("PGHA_TEST_ALL").is_none(), "this test needs the packages haproxy and pgbouncer");
        eprintln!("SKIPPED: this test needs the packages haproxy and pgbouncer");
        return false;
    }
    world::is_possible()
}

pub(crate) struct Balancer {
    dir: PathBuf,
    pub(crate) write_port: u16,
    pub(crate) read_port: u16,
    /// Where the pooler for writes connects to HAProxy.
    pub(crate) write_relay: u16,
    /// HAProxy, and the processes for writes and for reads by turns.
    processes: Vec<Child>,
}

impl Balancer {
    /// Starts it, and configures the members, which must not be running yet. Agents connect to it over TLS.
    pub(crate) fn start(world: &World, drain_timeout: Duration, processes: u8) -> Self {
        let dir = world.archive().with_file_name("balancer");
        fs::create_dir(&dir).unwrap();
        give_to_postgres(&dir);
        write_certificates(&dir);
        let [write_port, read_port, drain_port, write_relay, read_relay] = [(); 5].map(|()| free_port());
        let d = dir.display();
        let sections = format!(
            "[tls]\nauthority = '{d}/ca.pem'\ncertificate = '{d}/host.pem'\nkey = '{d}/host.pem'\n\
             [pooler]\ndrain_timeout_ms = {}\n[[pooler.balancers]]\nname = 'lb'\nprocesses = {processes}\n\
             write = '127.0.0.1:{write_port}'\nread = '127.0.0.1:{read_port}'\ndrain = '127.0.0.1:{drain_port}'\n",
            drain_timeout.as_millis()
        );
        for member in &world.members {
            member.edit(|text| format!("{text}\n{sections}"));
            let secrets = member.dir.join("secrets.toml");
            let text = fs::read_to_string(&secrets).unwrap();
            fs::write(secrets, format!("{text}pooler_password = '{PASSWORD}'\n")).unwrap();
        }
        let mut balancer = Self { dir, write_port, read_port, write_relay, processes: Vec::new() };
        balancer.start_haproxy(world, drain_port, [write_relay, read_relay]);
        for process in 1..=processes {
            balancer.start_pooler("write", (process, processes), write_port, write_relay);
            balancer.start_pooler("read", (process, processes), read_port, read_relay);
        }
        balancer
    }

    fn start_haproxy(&mut self, world: &World, drain_port: u16, [write, read]: [u16; 2]) {
        let file = |name: &str| self.dir.join(name);
        write_for_postgres(&file("pgha.lua"), SCRIPT);
        write_for_postgres(&file("clients"), "127.0.0.0/8 allow\n");
        // The members share an address, so each has a check port of its own instead of a relay.
        let servers = world.members.iter().map(
            |it| json!({"name": it.name, "is_remote": false, "relay": "none", "address": format!("127.0.0.1:{} port {}", it.postgres_port, it.rest_port)}),
        );
        let servers: Vec<_> = servers.collect();
        let pooled = json!({
            "wait": Pooler::HOLD.as_secs(), "drain_port": drain_port, "lost_standby_timeout": null, "pools": [
                {"name": "write", "port": write, "client_port": self.write_port},
                {"name": "read", "port": read, "client_port": self.read_port},
            ],
        });
        let timeouts = json!({
            "primary_wait": 40, "outage_limit": 64, "server_probes": 32, "patience_ms": 1000,
            "client_keepalives": {"idle": 60, "interval": 10, "count": 6},
        });
        let values = json!({
            "script": file("pgha.lua"), "clients": file("clients"), "servers": servers, "writers": servers,
            "has_site": false, "site_timeout": null, "sources": [],
            "retries": 12, "timeout_connect_ms": 250, "timeout_check": "1s", "idle_timeout": null,
            "timeouts": timeouts, "ttl": 4, "probe_ms": 100, "max_read_isolation": null,
            "reach": {"probes": [], "witnesses": [], "balancers": ["lb"], "on_isolation": "hold"},
            "rest_port": 1, "inter": "250ms", "fastinter": "100ms", "downinter": "50ms", "primary_fall": 8, "fall": 2,
            "read_balance": "leastconn", "max_read_lag": null, "port": free_port(),
            "relay_port": 0, "certificate": "host.pem", "authority": "ca.pem",
            "read_port": free_port(), "log_format": "%f %b/%s %ts", "cancel_request": "0000001004d2162e",
            "pooled": pooled,
        });
        let text = render(TEMPLATE.split_once("# Health checks reach the agents").unwrap().0, &values);
        let needs_root =
            |line: &&str| ["user ", "group ", "chroot ", "stats socket "].iter().any(|it| line.trim().starts_with(it));
        let text = text.lines().filter(|line| !needs_root(line)).collect::<Vec<_>>().join("\n") + "\n";
        let text = text.replace(" addr none port 0", "");
        write_for_postgres(&file("haproxy.cfg"), &text.replace("bind :", "bind 127.0.0.1:"));
        self.spawn(HAPROXY, &["-db", "-f", "haproxy.cfg"]);
    }

    fn start_pooler(&mut self, pooler: &str, (process, processes): (u8, u8), port: u16, relay: u16) {
        let name = format!("{pooler}{process}");
        let peers: Vec<_> = (1..=processes).filter(|_| processes > 1).map(|peer| format!("{pooler}{peer}")).collect();
        fs::create_dir(self.dir.join(&name)).unwrap();
        give_to_postgres(&self.dir.join(&name));
        let users = [Pooler::CONSOLE_USER, "lookup"].map(|user| format!("\"{user}\" \"{PASSWORD}\"\n"));
        write_for_postgres(&self.dir.join(format!("{name}.users")), &users.concat());
        write_for_postgres(
            &self.dir.join("hba.conf"),
            "host template1 lookup 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n",
        );
        let kept =
            format!("{POOLED_QUERY} application_name client_encoding DateStyle standard_conforming_strings TimeZone");
        let reset = if is_modern() {
            format!(
                " connect_query='{kept} IntervalStyle default_transaction_read_only scram_iterations {POOLED_STATEMENTS}'"
            )
        } else {
            format!(" application_name=pgbouncer connect_query='{kept}'")
        };
        let values = json!({
            "instance": name, "process": process, "peers": peers, "port": port, "ipv6": false, "relay_port": relay, "modern": is_modern(),
            "auth_user": "lookup", "auth_database": "pgha_pooler_auth", "auth_connections": 20,
            // The template appends `($1)`. A subquery needs no function in each database.
            "auth_function": "(SELECT usename, passwd FROM pg_shadow) AS roles (username, verifier) WHERE username = ",
            "console_user": Pooler::CONSOLE_USER, "hba_file": "hba.conf", "users_file": format!("{name}.users"),
            "certificate": "host.pem", "authority": "ca.pem", "client_tls": "allow", "verifies_server": false,
            "auth_condition": "", "exclusions": 0, "is_fixed": false, "session_pooling": false, "reset": reset,
            "max_client_conn": 100, "pool_size": 6, "size_entry": Pooler::SIZE_ENTRY, "session_databases": [],
            "server_lifetime": Pooler::WRITE_LIFETIME.as_secs(), "server_connect_timeout": 70,
            "timeouts": {"queue_wait": 120, "client_keepalives": {"idle": 60, "interval": 10, "count": 6}},
            "settings": ["server_reset_query_always = 0", "log_connections = 0", "log_disconnections = 0"],
        });
        let text = render(POOLER_TEMPLATE, &values).replace("0.0.0.0", "127.0.0.1");
        let text = text.replace("/run/pgha-pgbouncer-", &format!("{}/", self.dir.display()));
        write_for_postgres(&self.dir.join(format!("{name}.ini")), &text);
        self.spawn(&pgbouncer(), &[&format!("{name}.ini")]);
    }

    /// Starts the pooler for writes again once it has exited, as systemd does.
    pub(crate) async fn restart_write_pooler(&mut self) {
        wait_for!(self.processes[1].try_wait().unwrap(), SOON, "the pooler still runs\n{}", self.log());
        self.spawn(&pgbouncer(), &["write1.ini"]);
        self.processes.swap_remove(1).wait().unwrap();
        let login = || connect(self.write_port, Pooler::CONSOLE_USER, "pgbouncer");
        wait_while!(login().await.is_err(), SOON, "the pooler does not start\n{}", self.log());
    }

    fn spawn(&mut self, program: &str, args: &[&str]) {
        let log = fs::OpenOptions::new().create(true).append(true).open(self.dir.join("log")).unwrap();
        let mut command = as_postgres(Path::new(program));
        command.args(args).current_dir(&self.dir).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.processes.push(command.spawn().unwrap());
    }

    /// The pooler for reads accepts connections, but answers nothing.
    pub(crate) fn freeze_read_pooler(&self) {
        kill(Pid::from_raw(self.processes[2].id().cast_signed()), Signal::SIGSTOP).unwrap();
    }

    /// Waits until the pooler for writes does, or does not, have `server_lifetime = 0`.
    pub(crate) async fn await_draining(&self, expected: bool) {
        self.await_row("SHOW CONFIG", &[("key", "server_lifetime"), ("value", "0")], expected).await;
    }

    /// The console of the pooler for writes.
    pub(crate) async fn console(&self) -> Client {
        connect(self.write_port, Pooler::CONSOLE_USER, "pgbouncer").await.unwrap()
    }

    /// Waits until a command on that console does, or does not, return a row with these values.
    pub(crate) async fn await_row(&self, command: &str, values: &[(&str, &str)], expected: bool) {
        let has_values = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => values.iter().all(|&(column, value)| row.get(column) == Some(value)),
            _ => false,
        };
        let (console, begun) = (self.console().await, Instant::now());
        while console.simple_query(command).await.unwrap().iter().any(has_values) != expected {
            assert!(begun.elapsed() < SOON, "{command}: {values:?} is not {expected}\n{}", self.log());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn render(template: &str, values: &serde_json::Value) -> String {
    let mut tera = tera::Tera::new();
    tera.add_raw_templates([("template", template)]).unwrap();
    tera.render("template", &tera::Context::from_serialize(values).unwrap()).unwrap()
}

/// A client of a pooler.
pub(crate) async fn connect(port: u16, user: &str, database: &str) -> Result<Client, tokio_postgres::Error> {
    let mut config = tokio_postgres::Config::new();
    config.host("127.0.0.1").port(port).user(user).password(PASSWORD).dbname(database).application_name("shop");
    let (client, connection) = config.connect(NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// `ca.pem`, and `host.pem` with a certificate for 127.0.0.1 and its key.
fn write_certificates(dir: &Path) {
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let authority = rcgen::CertifiedIssuer::self_signed(authority, rcgen::KeyPair::generate().unwrap()).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let host = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    write_for_postgres(&dir.join("ca.pem"), &authority.pem());
    write_for_postgres(&dir.join("host.pem"), &(host.pem() + &key.serialize_pem()));
}
