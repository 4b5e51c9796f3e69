//! What works on a direct connection works through HAProxy, what is forbidden there is forbidden here, and administering HAProxy
//! is safe.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

mod ipv6;
mod partitions;
mod plans;
mod site;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command};

use site::{
    CLIENT, READ, STATS_PASSWORD, STRANGER, Site, WRITE, admin, await_status, log, outcome, psql, reached,
    set_generation, set_role, sh, until,
};

/// An open session through the balancer.
struct Session {
    psql: Child,
    member: String,
}

impl Session {
    fn open(port: u16) -> Self {
        let mut session = Self { psql: psql(CLIENT, port, "app").spawn().unwrap(), member: String::new() };
        session.member = session.ask("SHOW cluster_name");
        session
    }

    fn send(&mut self, sql: &str) {
        writeln!(self.psql.stdin.as_mut().unwrap(), "{sql};").unwrap();
    }

    /// Empty if the session has ended.
    fn ask(&mut self, sql: &str) -> String {
        self.send(sql);
        let mut line = String::new();
        BufReader::new(self.psql.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        line.trim().to_owned()
    }

    fn is_alive(&mut self) -> bool {
        self.ask("SELECT 1") == "1"
    }

    /// Starts a statement that only a cancel request or the end of the session stops.
    fn sleep(mut self) -> Self {
        let pid = self.ask("SELECT pg_backend_pid()");
        self.send("SELECT pg_sleep(600)");
        until("the statement runs", || {
            std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap().contains("SELECT")
        });
        self
    }

    fn await_end(mut self, error: &str) {
        drop(self.psql.stdin.take());
        until(error, || self.psql.try_wait().unwrap().is_some());
        let said = outcome(self.psql);
        assert!(said.contains(error), "{said}");
    }

    fn cancel(self) {
        sh(&format!("kill -INT {}", self.psql.id()));
        self.await_end("canceling statement due to user request");
    }
}

/// Adds an nftables rule for incoming packets to the table `test`.
fn filter(rule: &str) {
    let chain = "add table ip test; add chain ip test input { type filter hook input priority 0; }";
    sh(&format!("nft '{chain}; add rule ip test input {rule}'"));
}

#[test]
fn access_rules_logs_and_names() {
    Site::run("access_rules_logs_and_names", |site| {
        assert_eq!(reached(CLIENT, WRITE, "app"), "db1");
        assert_eq!(reached(CLIENT, READ, "app"), "db2");
        for port in [WRITE, READ] {
            assert!(reached(STRANGER, port, "app").contains("failed"));
            assert!(reached(CLIENT, port, "intern").contains("pg_hba.conf rejects connection"));
            assert!(reached(CLIENT, port, "postgres").contains("pg_hba.conf rejects connection"));
        }
        let refused = format!("client {STRANGER}:");
        assert!(log("haproxy").lines().any(|line| line.contains(&refused) && line.ends_with("state PR")));

        let leads_to_client = |seen: &str| {
            let (client, server) = (format!("client {CLIENT}:"), format!("server primary/db1 as {seen} "));
            until(seen, || log("haproxy").lines().any(|line| line.contains(&client) && line.contains(&server)));
        };
        leads_to_client(log("db1").lines().find(|line| line.contains("intern")).unwrap().split(' ').next().unwrap());
        leads_to_client(
            &Session::open(WRITE).ask("SELECT format('%s(%s)', host(inet_client_addr()), inet_client_port())"),
        );

        let mut curl = Command::new("curl");
        curl.args([
            "-sfo",
            "/dev/null",
            "--noproxy",
            "*",
            "--cacert",
            "/etc/haproxy/pgha-ca.crt",
            "https://127.0.0.1:7000/",
        ]);
        assert!(curl.arg("-u").arg(format!("admin:{STATS_PASSWORD}")).status().unwrap().success());
        let metrics = |password: &str| {
            let mut curl = Command::new("curl");
            curl.args([
                "-s",
                "--noproxy",
                "*",
                "--cacert",
                "/etc/haproxy/pgha-ca.crt",
                "https://127.0.0.1:7000/metrics",
            ]);
            String::from_utf8(curl.arg("-u").arg(format!("admin:{password}")).output().unwrap().stdout).unwrap()
        };
        assert!(metrics(STATS_PASSWORD).contains("haproxy_backend_active_servers{proxy=\"primary\"}"));
        assert!(metrics("wrong").contains("401 Unauthorized"));

        // The name of db3 appears, and is then missing again during a reload.
        Site::resolve_name();
        sh(": >/etc/hosts");
        site.reload();
        await_status("replicas/db3", "UP");
    });
}

#[test]
fn cancel_requests_reach_the_statement() {
    Site::run("cancel_requests_reach_the_statement", |site| {
        Site::resolve_name();
        let readers: Vec<Session> = (0..4).map(|_| Session::open(READ).sleep()).collect();
        assert_eq!(readers.iter().filter(|reader| reader.member == "db2").count(), 2);
        let mut readers = readers.into_iter();
        readers.next().unwrap().cancel();

        // Lagging standbys get no new readers and keep those that they have.
        for member in ["db2", "db3"] {
            set_role(member, "lagging");
            await_status(&format!("replicas/{member}"), "DOWN");
        }
        let fallback = Session::open(READ).sleep();
        assert_eq!(fallback.member, "db1");
        readers.next().unwrap().cancel();
        set_role("db2", "replica");
        await_status("replicas/db2", "UP");
        fallback.cancel();

        let writer = Session::open(WRITE).sleep();
        admin("set server primary/db1 state drain");
        writer.cancel();
        site.reload();
        readers.for_each(Session::cancel);
        Session::open(WRITE).sleep().cancel();
    });
}

#[test]
fn administration_misroutes_nobody_and_failover_still_closes_sessions() {
    Site::run("administration_misroutes_nobody_and_failover_still_closes_sessions", |site| {
        let mut old = Session::open(WRITE);
        site.reload();
        assert!((0..4).all(|_| reached(CLIENT, WRITE, "app") == "db1"));
        let mut writer = Session::open(WRITE);
        for (server, there, back) in [
            ("db2", "disable server @", "enable server @"),
            ("db2", "set server @ state maint", "set server @ state ready"),
            ("db2", "disable health @", "enable health @"),
            ("db2", "set server @ health up", "shutdown sessions server @"),
            ("db2", "set server @ addr 10.77.0.13", "set server @ addr 10.77.0.12"),
            ("db1", "set server @ state drain", "set server @ state ready"),
            ("db1", "disable health @", "enable health @"),
            ("db1", "disable server @", "enable server @"),
        ] {
            admin(&there.replace('@', &format!("primary/{server}")));
            // Long enough for the script to see that state.
            assert_eq!(writer.ask("SELECT 1 FROM pg_sleep(0.2)"), "1", "{there}");
            admin(&back.replace('@', &format!("primary/{server}")));
            assert!((0..2).all(|_| reached(CLIENT, WRITE, "app") == "db1") && writer.is_alive(), "{back}");
        }
        set_role("db1", "absent");
        await_status("primary/db1", "DOWN");
        assert_eq!(writer.ask("SELECT 1 FROM pg_sleep(0.3)"), "1", "the agent is restarting");
        set_role("db1", "primary");
        await_status("primary/db1", "UP");
        assert!(old.is_alive());

        // db1 still claims to be the primary.
        admin("disable server primary/db3");
        let (writer, old) = (writer.sleep(), old.sleep());
        set_role("db2", "primary");
        writer.await_end("connection to server was lost");
        old.await_end("connection to server was lost");
        assert!((0..4).all(|_| reached(CLIENT, WRITE, "app") == "db2"));

        // Without a successor, if PostgreSQL refuses connections.
        let writer = Session::open(WRITE).sleep();
        set_role("db1", "replica");
        set_role("db2", "stopped");
        filter("ip daddr 10.77.0.12 tcp dport 5432 tcp flags == syn reject with tcp reset");
        writer.await_end("connection to server was lost");

        // Or after the limit, if it hangs.
        set_role("db1", "primary");
        sh("nft delete table ip test");
        set_role("db2", "replica");
        site.set_outage_limit(2);
        let writer = Session::open(WRITE).sleep();
        set_role("db1", "stopped");
        writer.await_end("connection to server was lost");
    });
}

#[test]
fn a_client_that_is_connecting_to_a_lost_primary_reaches_its_successor() {
    Site::run("a_client_that_is_connecting_to_a_lost_primary_reaches_its_successor", |site| {
        site.set_timeout_connect(3000);
        let writer = Session::open(WRITE).sleep();
        filter("ip daddr 10.77.0.11 tcp dport 5432 drop");
        let mut connecting = psql(CLIENT, WRITE, "app").args(["-c", "SHOW cluster_name"]).spawn().unwrap();
        until("HAProxy connects", || admin("show sess").matches("be=primary srv=db1").count() == 2);
        set_role("db1", "absent");
        set_role("db2", "primary");
        until("the client is served", || connecting.try_wait().unwrap().is_some());
        assert_eq!(outcome(connecting), "db2");
        writer.await_end("connection to server was lost");
    });
}

#[test]
fn closed_connections_to_the_services_do_not_keep_the_old_process_alive() {
    Site::run("closed_connections_to_the_services_do_not_keep_the_old_process_alive", |site| {
        site.add_pooler();
        let answer =
            sh("coproc timeout 20 openssl s_client -quiet -connect 10.77.0.14:6434 -cert /run/site/db1-agent.pem
            echo hold db1 >&${COPROC[1]}; head -n 1 <&${COPROC[0]}; kill $COPROC_PID");
        assert_eq!(answer, "busy\n");
        let listeners = sh("ss -Hltn src 127.0.0.2 | awk '{ print $4 }'");
        let silent: Vec<_> = listeners.lines().map(|address| TcpStream::connect(address).unwrap()).collect();
        until("the services read", || {
            ["fe=current_primary", "fe=pooled_wait"].iter().all(|service| admin("show sess").contains(service))
        });
        drop(silent);
        site.reload();
        until("the old process exits", || site.workers() == 1);
    });
}

#[test]
#[ignore = "slow: cargo xtask test --long slow"]
fn a_blocked_backend_keeps_its_session_and_a_lost_host_does_not() {
    Site::run("a_blocked_backend_keeps_its_session_and_a_lost_host_does_not", |site| {
        site.set_outage_limit(5);
        sh("yes 'a row of some length' | head -1500000 >/run/site/rows");
        // The backend reads nothing for 13 s, so the window towards it closes.
        let stall = "COPY t FROM STDIN WHERE line = 'first' AND pg_sleep(13)::text = ''";
        let mut copy = psql(CLIENT, WRITE, "app");
        sh("sed -i '1i first' /run/site/rows");
        copy.args(["-c", stall, "-c", "SELECT count(*) FROM t"]).stdin(std::fs::File::open("/run/site/rows").unwrap());
        let copy = copy.spawn().unwrap();
        until("COPY runs", || Session::open(WRITE).ask("SELECT count(*) FROM pg_stat_progress_copy") == "1");

        let before_reload = Session::open(READ);
        site.reload();
        await_status("replicas/db2", "UP");
        let mut readers = [before_reload, Session::open(READ)];
        filter("ip daddr 10.77.0.12 drop");
        // With unacknowledged data, the kernel sends no keepalives.
        for reader in &mut readers {
            assert_eq!(reader.member, "db2");
            reader.send("SELECT 1");
        }
        for reader in readers {
            reader.await_end("connection to server was lost");
        }
        assert_eq!(outcome(copy), "1");

        let writer = Session::open(WRITE).sleep();
        filter("ip daddr 10.77.0.11 drop");
        writer.await_end("connection to server was lost");
    });
}

#[test]
#[ignore = "slow: cargo xtask test --long slow"]
fn sessions_outlast_a_frozen_primary_a_network_outage_and_a_paused_balancer() {
    Site::run("sessions_outlast_a_frozen_primary_a_network_outage_and_a_paused_balancer", |site| {
        let mut sessions = vec![Session::open(WRITE), Session::open(READ)];
        site.reload();
        await_status("replicas/db2", "UP");
        sessions.extend([WRITE, READ].map(Session::open));

        set_role("db1", "frozen");
        await_status("primary/db1", "NOLB");
        set_role("db1", "primary");
        assert_eq!(reached(CLIENT, WRITE, "app"), "db1");
        assert!(sessions.iter_mut().all(Session::is_alive));

        set_role("db1", "frozen");
        await_status("primary/db1", "NOLB");
        let waiting = psql(CLIENT, WRITE, "app").args(["-c", "SHOW cluster_name"]).spawn().unwrap();
        // Connections time out at first. Then they fail at once, which is no refusal either.
        filter("ip daddr 10.77.0.11-10.77.0.13 drop");
        sh("sleep 14");
        await_status("primary/db1", "DOWN");
        sh("for n in 1 2; do ip route del local 10.77.0.1$n dev lo; done; nft delete table ip test; sleep 4");
        site.pause(8);
        // The agent answers 503 until the primary is thawed.
        sh("for n in 1 2; do ip route add local 10.77.0.1$n dev lo src 10.77.0.14; done; sleep 4");
        set_role("db1", "primary");
        assert_eq!(outcome(waiting), "db1");
        assert!(sessions.iter_mut().all(Session::is_alive));
    });
}

#[test]
fn writers_never_reach_the_primary_of_a_superseded_site() {
    Site::run("writers_never_reach_the_primary_of_a_superseded_site", |site| {
        site.pair();
        set_role("db3", "primary");
        set_role("db1", "absent");
        await_status("primary/db1", "DOWN");
        let across_failover = |to: &str| {
            let waiting = psql(CLIENT, WRITE, "app").args(["-c", "SHOW cluster_name"]).spawn().unwrap();
            sh("sleep 1");
            set_generation(to, 2);
            set_role(to, "primary");
            assert_eq!(outcome(waiting), to);
        };
        across_failover("db2");
        set_role("db2", "replica");
        site.reload();
        across_failover("db1");

        // A site switchover, and then the loss of this site's members.
        set_role("db1", "replica");
        set_generation("db3", 3);
        await_status("primary/db3", "UP");
        set_role("db1", "absent");
        set_role("db2", "absent");
        site.reload();
        assert_eq!(reached(CLIENT, WRITE, "app"), "db3");
    });
}
