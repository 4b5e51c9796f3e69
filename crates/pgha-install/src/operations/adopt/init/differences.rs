//! What changes with the adoption, whatever the inventory says.

use std::collections::BTreeSet;

use pgha_inventory::model::{PGBACKREST_PORT, REST_PORT, ZOOKEEPER_PEER_PORTS, ZOOKEEPER_TLS_PORT};

use super::draft::{Kind, Notes};
use super::{delay, parameters, patroni};
use crate::operations::adopt::source::{ServerFacts, Survey, dcs_readers};

pub(super) fn note(survey: &Survey, primary: &ServerFacts, in_place: bool, notes: &mut Notes) {
    let postgres = &primary.postgres;
    for (applies, what, remedy) in [
        (
            in_place,
            "a server's own address and port do not follow the primary after a switchover or failover",
            "move the applications to the connection string that `adopt --cutover` prints",
        ),
        (
            true,
            "PostgreSQL logs to the journal, and parameters that the source does not set get pgha's defaults",
            "see docs/reference/defaults.md",
        ),
        (
            primary.setting("ssl") == "on",
            "the server's certificate comes from the cluster CA",
            "give that CA to clients that verify the server",
        ),
        (
            primary.setting("archive_mode") != "off",
            "pgha's archive replaces the source's, and does not contain its backups",
            "stop the previous backup jobs at the cutover, and keep their repository apart",
        ),
        (
            in_place && primary.setting("unix_socket_directories") != "/var/run/postgresql",
            "the only Unix socket is in /var/run/postgresql",
            "point local clients there",
        ),
        (
            !in_place && postgres.parameters.contains_key("shared_buffers"),
            "the new hosts get the source's memory settings",
            "remove shared_buffers from [postgres.parameters] to have it sized for them",
        ),
    ] {
        if applies {
            notes.add(Kind::Difference, what, remedy);
        }
    }
    let urls = primary.patroni.iter().filter(|_| in_place).flat_map(|it| &it.members).flat_map(|it| &it.api_url);
    let what = format!("the REST API moves to port {REST_PORT} from");
    let moved = urls.filter(|url| !url.contains(&format!(":{REST_PORT}/")));
    notes.list(Kind::Difference, &what, moved, "change the health checks of your balancers at the cutover");
    let unlogged = primary.contents.iter().filter(|(_, it)| it.unlogged_tables > 0).map(|(name, _)| name);
    let what = "unlogged tables are empty whenever the primary changes hosts, in the databases";
    notes.list(Kind::Difference, what, unlogged, "ALTER TABLE ... SET LOGGED, if their rows matter");
    let what = "subscriptions connect from whichever member is the primary";
    notes.list(Kind::Difference, what, &postgres.subscriptions, "admit all members at their publishers");
    let receivers = postgres.senders.iter().filter(|it| !it.is_standby || primary.patroni.is_some());
    let is_own = |address: &String| {
        survey.servers.iter().flat_map(|it| &it.platform.addresses).any(|own| own.to_string() == *address)
    };
    let receivers: BTreeSet<String> = receivers.filter_map(|it| it.address.clone()).filter(|it| !is_own(it)).collect();
    notes.list(Kind::Difference, "replication clients must follow the primary", receivers, "point them at HAProxy");

    for server in &survey.servers {
        let (host, own) = (&server.name, &server.postgres.parameters);
        let differing = own.keys().filter(|name| own.get(*name) != postgres.parameters.get(*name));
        let what = format!("parameters in which {host} differs from the primary");
        let differing = differing.filter(|name| *name != delay::PARAMETER);
        let remedy = "if they are needed, set them in [hosts.parameters]";
        notes.list(Kind::Untranslated, &what, differing.filter(|name| !parameters::is_replaced(name)), remedy);
        if let Some(length) = delay::of(server).filter(|_| !in_place) {
            let remedy = format!("set delay = \"{length}\" on one of the new hosts");
            notes.add(Kind::Untranslated, format!("{host} is a delayed standby"), remedy);
        }
        if in_place {
            let needed = [ZOOKEEPER_TLS_PORT, ZOOKEEPER_PEER_PORTS.0, ZOOKEEPER_PEER_PORTS.1, PGBACKREST_PORT];
            let taken = needed.iter().filter(|port| server.platform.ports.contains(*port)).map(ToString::to_string);
            let what = format!("pgha's own ZooKeeper or pgBackRest needs ports that are in use on {host}");
            notes.list(Kind::Difference, &what, taken, "free them, or assign the role to other hosts");
            let running = ["haproxy", "keepalived", "pgbouncer"].into_iter();
            let running = running.filter(|name| server.platform.processes.contains(*name));
            let what = format!("`adopt` refuses to install pgha's own beside these services on {host}");
            notes.list(Kind::Difference, &what, running, "assign the role haproxy to other hosts");
            for issue in dcs_readers(server) {
                notes.add(Kind::Difference, issue.what, issue.remedy);
            }
        } else if let Some(member) = &server.patroni {
            let (what, tags) = (format!("tags of {}", member.name), patroni::set_tags(member).map(|(name, _)| name));
            notes.list(Kind::Untranslated, &what, tags, "set `tags` of the new hosts that need them");
        }
    }
}
