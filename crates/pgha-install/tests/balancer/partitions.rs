//! A balancer tells a lost host from a broken link and from its own isolation.

use std::net::{IpAddr, TcpStream};
use std::process::Command;

use tokio::net::TcpSocket;

use crate::site::{AGENT, CLIENT, READ, Site, WRITE, await_status, reached, set_role, sh, until};
use crate::{Session, filter};

fn heal() {
    sh("nft delete table ip test");
}

/// Whether keepalived would let this balancer have `address`.
fn may_have(address: &str) -> bool {
    Command::new(AGENT).args(["host", "check-takeover", address, "7000"]).status().unwrap().success()
}

#[test]
fn an_isolated_balancer_refuses_new_clients_and_keeps_its_sessions() {
    Site::run("partitions::an_isolated_balancer_refuses_new_clients_and_keeps_its_sessions", |site| {
        site.add_balancer("");
        let mut sessions = [WRITE, READ].map(Session::open);
        let accepts = || [WRITE, READ].map(|port| TcpStream::connect((CLIENT, port)).is_ok());
        filter("ip daddr 10.77.0.11-10.77.0.13 drop");
        until("both ports refuse", || accepts() == [false; 2]);
        site.reload();
        until("the new process refuses", || accepts() == [false; 2]);
        heal();
        until("both ports accept", || accepts() == [true; 2]);
        assert_eq!(reached(CLIENT, WRITE, "app"), "db1");
        assert!(sessions.iter_mut().all(Session::is_alive));
    });
}

#[test]
fn the_virtual_ip_is_taken_only_from_a_lost_host() {
    Site::run("partitions::the_virtual_ip_is_taken_only_from_a_lost_host", |site| {
        // An address that this host has stands for the virtual IP on its holder.
        let (as_backup, as_holder) = (|| may_have("10.77.0.100"), || may_have("10.77.0.14"));
        site.add_balancer("virtual_ip = '10.77.0.100'");
        site.set_outage_limit(5);
        assert!(as_backup());
        filter("tcp dport 8008 reject with tcp reset");
        await_status("reach/db2", "DOWN");
        assert!((0..2).all(|_| as_backup()), "stopped agents are no isolation");
        heal();

        filter("ip daddr 10.77.0.11 drop");
        until("the broken link is noticed", || !as_backup());
        set_role("db1", "absent");
        until("the witnesses confirm the loss", as_backup);

        filter("ip daddr 10.77.0.12-10.77.0.13 drop");
        until("the isolation is noticed", || !as_backup());
        assert!(as_holder() && TcpStream::connect((CLIENT, WRITE)).is_ok());
        until("the holder gives up", || !as_holder());
        heal();
        until("the links are steady", as_backup);
    });
}

#[test]
fn only_a_holder_with_clients_on_other_hosts_gains_priority() {
    Site::run("partitions::only_a_holder_with_clients_on_other_hosts_gains_priority", |site| {
        site.add_balancer("virtual_ip = '10.77.0.100'");
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _within = runtime.enter();
        let bound = |address: &str| {
            let address: IpAddr = address.parse().unwrap();
            let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.unwrap();
            // HAProxy's sockets have it, too.
            socket.set_keepalive(true).unwrap();
            socket.bind((address, 0).into()).unwrap();
            socket
        };
        for (address, other) in [("10.77.0.100", "10.77.0.101"), ("fd77::100", "fd77::101")] {
            sh(&format!("ip address add {address} dev lo; ip address add {other} dev lo"));
            until("the addresses are usable", || !sh("ip address show dev lo").contains("tentative"));
            let watch = || sh(&format!("{AGENT} host watch-virtual-ip --interface=lo {address} 7000 2>&1; echo $?"));
            let listener = bound(address).listen(2).unwrap();
            let connect = |from| {
                let client = runtime.block_on(bound(from).connect(listener.local_addr().unwrap())).unwrap();
                (client, runtime.block_on(listener.accept()).unwrap())
            };
            let _own = connect(address);
            assert_eq!(watch(), "1\n", "{address}");
            let _client = connect(other);
            assert_eq!(watch(), "0\n", "{address}");
        }
    });
}

#[test]
fn readers_leave_a_lost_standby_but_wait_for_a_broken_link() {
    Site::run("partitions::readers_leave_a_lost_standby_but_wait_for_a_broken_link", |_| {
        let mut reader = Session::open(READ);
        assert_eq!(reader.member, "db2");
        filter("ip daddr 10.77.0.12 drop");
        sh("sleep 3");
        heal();
        assert!(reader.is_alive());

        let reader = reader.sleep();
        set_role("db2", "absent");
        filter("ip daddr 10.77.0.12 drop");
        reader.await_end("connection to server was lost");
    });
}

#[test]
fn readers_wait_for_a_lost_standby_until_another_member_can_serve_them() {
    Site::run("partitions::readers_wait_for_a_lost_standby_until_another_member_can_serve_them", |_| {
        let mut reader = Session::open(READ);
        assert_eq!(reader.member, "db2");
        for (member, role) in [("db1", "stopped"), ("db2", "absent"), ("db3", "stopped")] {
            set_role(member, role);
        }
        for server in ["primary/db1", "replicas/db2", "replicas/db3", "isolated/db2", "isolated/db3"] {
            await_status(server, "DOWN");
        }
        filter("ip daddr 10.77.0.12 drop");
        sh("sleep 3");
        heal();
        assert!(reader.is_alive());

        let reader = reader.sleep();
        filter("ip daddr 10.77.0.12 drop");
        set_role("db1", "primary");
        reader.await_end("connection to server was lost");
    });
}

#[test]
fn an_isolated_standby_serves_only_while_no_member_can_be_the_primary() {
    Site::run("partitions::an_isolated_standby_serves_only_while_no_member_can_be_the_primary", |_| {
        Site::resolve_name();
        for member in ["db1", "db2", "db3"] {
            set_role(member, if member == "db2" { "isolated" } else { "stopped" });
        }
        for (server, status) in [("primary/db1", "DOWN"), ("replicas/db2", "DOWN"), ("replicas/db3", "DOWN")] {
            await_status(server, status);
        }
        for (server, status) in [("ports/db3", "UP"), ("isolated/db3", "DOWN"), ("health/db2", "DOWN")] {
            await_status(server, status);
        }
        let mut reader = Session::open(READ);
        assert_eq!(reader.ask("SELECT current_setting('cluster_name') FROM pg_sleep(2)"), "db2");

        let reader = reader.sleep();
        filter("ip daddr 10.77.0.11 drop");
        reader.await_end("connection to server was lost");
        let waiting =
            format!("PGPASSWORD=secret psql 'host={CLIENT} port={READ} user=app connect_timeout=2' -l 2>&1 || true");
        assert!(sh(&waiting).contains("timeout expired"));
    });
}
