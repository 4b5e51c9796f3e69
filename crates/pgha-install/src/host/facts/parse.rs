//! Parses the output of the facts script.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use jiff::Timestamp;
use pgha_inventory::platform::{needs, package};

use super::model::{ClockAhead, DataDir, DiskFact, Facts, FileFact, ListenerFact, PgbackrestVersions, UnitFact};
use super::network::Device;
use crate::host::ensemble::{Ensemble, Voters};
use crate::host::firewall::HostFirewall;

impl Facts {
    /// Parses the output of a script that ran during `asked`; `None` if its last line is missing.
    pub(super) fn parse(text: &str, asked: RangeInclusive<SystemTime>) -> Option<Self> {
        let mut facts = Self::default();
        let mut unit = UnitFact::default();
        let mut unit_name = String::new();
        let mut ensemble = String::new();
        let mut complete = false;
        for line in text.lines() {
            let fields: Vec<&str> = line.split('\t').collect();
            match fields.as_slice() {
                ["clock", nanos] => facts.clock = ClockAhead::seen(nanos, &asked),
                ["uid", uid] => facts.root = *uid == "0",
                ["os", id, version, name] => {
                    (facts.os, facts.os_version) = ((*id).to_owned(), (*version).to_owned());
                    (*name).clone_into(&mut facts.os_name);
                }
                ["codename", name] => (*name).clone_into(&mut facts.os_codename),
                ["machine", machine, name, id] => {
                    (facts.machine, facts.hostname) = ((*machine).to_owned(), (*name).to_owned());
                    (*id).clone_into(&mut facts.machine_id);
                }
                ["container", kind] if !kind.is_empty() && *kind != "none" => {
                    facts.container = Some((*kind).to_owned());
                }
                ["systemd", _] => facts.systemd = true,
                ["memory", kib] => facts.memory = kib.parse().unwrap_or(0),
                ["memory_limit", bytes] => {
                    if let Ok(limit) = bytes.parse::<u64>().map(|bytes| bytes / 1024)
                        && limit < facts.memory
                    {
                        (facts.memory, facts.memory_limited) = (limit, true);
                    }
                }
                ["disk", path, free, target] => facts.disks.push(DiskFact {
                    path: (*path).to_owned(),
                    free: free.parse().unwrap_or(0),
                    target: (*target).to_owned(),
                }),
                ["data", path, owner] => {
                    facts.data_dir = Some(DataDir { path: (*path).to_owned(), mount_owner: (*owner).to_owned() });
                }
                ["backup", ended] => facts.backups.ended.extend(ended.parse::<Timestamp>().ok()),
                ["archived", at] => facts.backups.archived = facts.backups.archived.max(at.parse().ok()),
                ["repository", kib] => facts.backups.size = kib.parse().ok(),
                ["glibc", version] => (*version).clone_into(&mut facts.glibc),
                ["pgbackrest", installed, running] => {
                    let version = |text: &str| text.strip_prefix("pgBackRest ").map(str::to_owned);
                    facts.pgbackrest = PgbackrestVersions { installed: version(installed), running: version(running) };
                }
                ["pooler_cve", name] => _ = facts.pgbouncer.changelog_cves.insert((*name).to_owned()),
                ["pooler_replaced", _] => facts.pgbouncer.runs_replaced_binary = true,
                ["virtual_ip", address] => facts.virtual_ip.configured = address.parse().ok(),
                ["ipv6_name", name] => _ = facts.ipv6_names.insert((*name).to_owned()),
                ["ipv6_source", address] => facts.ipv6_source = address.parse().ok(),
                ["neighbor", mac] => facts.virtual_ip.neighbor = Some((*mac).to_owned()),
                ["interface", name, address] => facts.add_address(name, address),
                ["parameter", name, message] if message.contains("unrecognized configuration parameter") => {
                    facts.unknown_parameters.insert((*name).to_owned());
                }
                ["locale", name] => _ = facts.locales.insert(name.to_ascii_lowercase().replace('-', "")),
                ["watchdog", device, group] => {
                    facts.watchdogs.insert((*device).to_owned(), (*group).to_owned());
                }
                ["nowayout", device] => _ = facts.nowayout.insert((*device).to_owned()),
                ["holder", device, program] => facts.holders.push(((*device).to_owned(), (*program).to_owned())),
                ["fed", device, every] => facts.systemd_watchdog = Some(((*device).to_owned(), (*every).to_owned())),
                ["softdog", _] => facts.softdog = true,
                ["user", name] => _ = facts.users.insert((*name).to_owned()),
                ["link", path, target] => facts.file(path).target = Some((*target).to_owned()),
                ["file", path, kind, mode, owner, group] => {
                    let file = facts.file(path);
                    (*kind).clone_into(&mut file.kind);
                    file.mode = u32::from_str_radix(mode, 8).unwrap_or(0);
                    (file.owner, file.group) = ((*owner).to_owned(), (*group).to_owned());
                }
                ["sum", path, sum] => (*sum).clone_into(&mut facts.file(path).sum),
                ["text", path, encoded] => {
                    facts.file(path).text =
                        STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
                }
                ["pristine", path] => _ = facts.pristine.insert((*path).to_owned()),
                ["unit", line] => match line.split_once('=') {
                    Some(("Id", id)) => {
                        facts.finish_unit(&mut unit_name, &mut unit);
                        id.clone_into(&mut unit_name);
                    }
                    Some((key, value)) => unit.set(key, value),
                    None => {}
                },
                ["package", name, version] => {
                    facts.packages.insert((*name).to_owned(), (*version).to_owned());
                }
                ["missing", name] if package::OPTIONAL.contains(name) => {
                    facts.missing_optional.insert((*name).to_owned());
                }
                ["missing", name] => _ = facts.missing.insert((*name).to_owned()),
                ["candidate", name, version] => {
                    facts.candidates.insert((*name).to_owned(), (*version).to_owned());
                }
                ["lacks", title, what] => facts.lack(title, Some((*what).to_owned())),
                ["broken", title, _, _, text] => {
                    facts.lack(title, Some(format!("a program that runs ({})", text.trim())));
                }
                ["version", title, package, minimum, text] => {
                    facts.lack(title, needs::outdated(text, minimum));
                    if let Some(version) = facts.packages.get_mut(*package) {
                        needs::version_in(text).unwrap_or_default().clone_into(version);
                    }
                }
                ["listen", local, process, unit] => {
                    if let Some((address, port)) = local.rsplit_once(':')
                        && let Ok(port) = port.parse()
                    {
                        facts.listeners.push(ListenerFact {
                            address: address.to_owned(),
                            port,
                            process: (*process).to_owned(),
                            unit: (*unit).to_owned(),
                        });
                    }
                }
                ["client", port, peer] => {
                    if let (Ok(port), Ok(peer)) = (port.parse::<u16>(), peer.parse::<SocketAddr>()) {
                        *facts.clients.entry((port, peer.ip().to_canonical())).or_default() += 1;
                    }
                }
                ["cluster", unit] => _ = facts.clusters.insert((*unit).to_owned()),
                ["followers", count] => facts.zookeeper_followers = count.parse().ok(),
                ["ensemble", line] => {
                    ensemble.push_str(line);
                    ensemble.push('\n');
                }
                ["stored_server", line] => facts.stored_voters.0.extend(Voters::read(line).0),
                ["ended", _] => facts.certificates_expired = true,
                ["until", end] if !end.is_empty() => {
                    let first = facts.certified_until.take().filter(|known| known.as_str() < *end);
                    facts.certified_until = Some(first.unwrap_or_else(|| (*end).to_owned()));
                }
                ["role", name] => _ = facts.roles.insert((*name).to_owned()),
                ["password_role", name] => _ = facts.password_roles.insert((*name).to_owned()),
                ["database", name] => _ = facts.databases.insert((*name).to_owned()),
                ["pooler_lookup", name, sum] => _ = facts.pooler_lookup.insert((*name).to_owned(), (*sum).to_owned()),
                ["ssl", state] => facts.postgres_ssl = *state == "on",
                ["done"] => complete = true,
                _ => {}
            }
        }
        facts.finish_unit(&mut unit_name, &mut unit);
        facts.ensemble = Ensemble::read(&ensemble);
        let firewall = text.lines().filter_map(|line| line.strip_prefix("firewall\t")?.split_once('\t'));
        facts.firewall = HostFirewall::read(&firewall.collect::<Vec<_>>());
        complete.then_some(facts)
    }

    /// A point-to-point address has no prefix length.
    fn add_address(&mut self, interface: &str, address: &str) {
        let Ok(address) = address.parse().or_else(|_| address.parse::<IpAddr>().map(IpNet::from)) else { return };
        if matches!(address, IpNet::V6(address) if address.addr().is_unicast_link_local()) {
            return;
        }
        if self.virtual_ip.configured == Some(address.addr()) {
            self.virtual_ip.is_held = true;
        } else {
            self.devices.push(Device { name: interface.to_owned(), address });
        }
    }

    fn lack(&mut self, title: &str, what: Option<String>) {
        if let Some(what) = what {
            self.lacking.entry(title.to_owned()).or_default().push(what);
        }
    }

    fn file(&mut self, path: &str) -> &mut FileFact {
        self.files.entry(path.to_owned()).or_default()
    }

    fn finish_unit(&mut self, name: &mut String, unit: &mut UnitFact) {
        let (name, unit) = (std::mem::take(name), std::mem::take(unit));
        if !name.is_empty() {
            self.units.insert(name, unit);
        }
    }
}

impl ClockAhead {
    /// The host's clock showed `nanos` at some time in `asked`.
    fn seen(nanos: &str, asked: &RangeInclusive<SystemTime>) -> Self {
        let theirs = nanos.parse::<i128>().unwrap_or(0) / 1_000_000;
        let ahead = |ours: &SystemTime| {
            let ours = ours.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
            i64::try_from(theirs - i128::try_from(ours).unwrap_or(0)).unwrap_or(i64::MAX)
        };
        Self { min: ahead(asked.end()), max: ahead(asked.start()) }
    }
}

impl UnitFact {
    fn set(&mut self, key: &str, value: &str) {
        match key {
            "LoadState" => value.clone_into(&mut self.load),
            "ActiveState" => value.clone_into(&mut self.active),
            "SubState" => value.clone_into(&mut self.sub),
            "UnitFileState" => value.clone_into(&mut self.file),
            "NeedDaemonReload" => self.stale = value == "yes",
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_output_of_the_script_is_parsed() {
        let text = "clock\t1000000000\nuid\t0\nos\tdebian\t12\tDebian GNU/Linux 12 (bookworm)\nmemory\t2048\n\
                    memory_limit\t1048576\nfile\t/etc/a\tregular file\t640\troot\tpostgres\nsum\t/etc/a\tabc\n\
                    text\t/etc/a\taGk=\nunit\tId=a.service\nunit\tActiveState=active\nunit\t\nunit\tId=b.service\n\
                    unit\tLoadState=not-found\ncandidate\tpostgresql-15\t15.18\nlisten\t[::]:22\tsshd\tssh.service\nrole\tapp\n\
                    parameter\tport\t5432\nparameter\tprot\tFATAL:  unrecognized configuration parameter\ndone\n";
        let facts = Facts::parse(text, UNIX_EPOCH..=UNIX_EPOCH + Duration::from_millis(400)).unwrap();
        assert!(facts.root);
        assert!(facts.unknown_parameters.iter().eq(["prot"]));
        assert_eq!(facts.clock, ClockAhead { min: 600, max: 1000 });
        assert_eq!((facts.memory, facts.memory_limited), (1024, true));
        let file = &facts.files["/etc/a"];
        assert_eq!((file.mode, file.text.as_deref()), (0o640, Some("hi")));
        assert!(facts.runs("a.service") && !facts.runs("b.service"));
        assert_eq!(facts.candidates["postgresql-15"], "15.18");
        assert_eq!(facts.listeners[0].port, 22);
        assert!(facts.roles.contains("app"));
    }

    #[test]
    fn the_virtual_ip_is_not_an_address_of_its_holder() {
        let text = "virtual_ip\t10.0.0.100\ninterface\teth0\t10.0.0.1/24\ninterface\teth0\t10.0.0.100/32\n\
                    interface\ttun0\t10.8.0.1\ndone\n";
        let facts = Facts::parse(text, UNIX_EPOCH..=UNIX_EPOCH).unwrap();
        let addresses: Vec<String> = facts.devices.iter().map(|device| device.address.to_string()).collect();
        assert_eq!(addresses, ["10.0.0.1/24", "10.8.0.1/32"]);
        assert!(facts.virtual_ip.is_held);
    }

    #[test]
    fn connections_are_counted_by_port_and_address() {
        let text = "client\t5432\t192.0.2.7:1\nclient\t5432\t[::ffff:192.0.2.7]:2\nclient\t6432\t[fd00::7]:3\ndone\n";
        let facts = Facts::parse(text, UNIX_EPOCH..=UNIX_EPOCH).unwrap();
        let counts: Vec<String> =
            facts.clients.iter().map(|((port, address), count)| format!("{port} {address} {count}")).collect();
        assert_eq!(counts, ["5432 192.0.2.7 2", "6432 fd00::7 1"]);
    }

    #[test]
    fn the_operators_programs_are_looked_for_on_this_machine() {
        let cell = pgha_inventory::platform::PlatformCell::new(Some("/nonexistent/{version}".to_owned()));
        assert!(cell.detect("operator"));
        let packages = ["curl", "postgresql-17", "postgresql-17-pgvector"].map(str::to_owned).into();
        let probes = super::super::probes::Probes { platform: cell.get().clone(), packages, ..Default::default() };
        let output = std::process::Command::new("sh").args(["-c", &probes.script()]).output().unwrap();
        let facts = Facts::parse(&String::from_utf8_lossy(&output.stdout), UNIX_EPOCH..=UNIX_EPOCH).unwrap();
        assert!(facts.packages["curl"].starts_with(|first: char| first.is_ascii_digit()), "{:?}", facts.packages);
        assert!(facts.missing.is_empty() && facts.packages.contains_key("postgresql-17-pgvector"));
        assert_eq!(facts.lacking["PostgreSQL 17 in /nonexistent/17"][..2], ["postgres 17", "initdb"]);
        assert!(!facts.lacking.contains_key("curl"));
    }

    #[test]
    fn truncated_output_is_rejected() {
        assert!(Facts::parse("uid\t0\n", UNIX_EPOCH..=UNIX_EPOCH).is_none());
    }
}
