//! Plans against hosts that exist only here: what is applied is not planned again, and what drifts is.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use pgha_core::config::{Clear, Config};
use pgha_core::lease::timing::Profile;
use pgha_core::postgres::parameters::start::LIBRARIES;
use pgha_core::types::time::Millis;
use pgha_core::wire::ClusterConfig;
use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::Secrets;
use pgha_install::engine::plan::{DatabasePlan, HostPlan, Plan, PlanError, planned};
use pgha_install::engine::rollout::Rollout;
use pgha_install::host::binaries::Programs;
use pgha_install::host::catalog::Catalog;
use pgha_install::host::content::Content;
use pgha_install::host::ensemble::Ensemble;
use pgha_install::host::facts::{DataDir, Device, Facts, FileFact, UnitFact};
use pgha_install::host::manifest;
use pgha_install::host::operation::{Access, Operation, WriteFile};
use pgha_install::host::script::{self, Script};
use pgha_install::output::event::{Event, PlanSummary};
use pgha_install::resource::{Change, ChangeKind, Danger};
use pgha_install::roles::{Blueprint, Phase, planned_voters, registry, settings_awaiting_restart};
use pgha_inventory::model::{Archive, Cluster, Host, Leaving};
use pgha_inventory::network::Families;
use pgha_inventory::sql_objects::Extension;
use pgha_inventory::{Role, Synchronous, Tls};

const EXAMPLES: [&str; 4] = ["lab", "vagrant", "two-node", "three-node"];

fn blueprint(cluster: Cluster, keep: &Path) -> Blueprint {
    let inventory = keep.join("cluster.toml");
    Blueprint {
        secrets: Secrets::load(&inventory, &cluster).unwrap(),
        pki: Pki::load(&inventory, &cluster, &registry::certificates(&cluster)).unwrap(),
        programs: Programs {
            agent: Content::new(b"agent".to_vec()),
            guard: Content::new(b"guard".to_vec()),
            pghactl: Content::new(b"pghactl".to_vec()),
            machine: None,
            archive_agent: None,
        },
        leaving: Leaving::default(),
        claim: pgha_install::roles::Claim::default(),
        cluster,
    }
}

fn example(name: &str) -> Cluster {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("../../inventory/{name}.toml"));
    pgha_inventory::load(&path).unwrap()
}

/// A host that does what operations say, as far as facts can tell.
#[derive(Default)]
struct Fake {
    facts: Facts,
}

impl Fake {
    fn known(&self, host: &Host) -> BTreeMap<String, Facts> {
        BTreeMap::from([(host.name.to_string(), self.facts.clone())])
    }

    fn apply(&mut self, change: &Change) {
        let facts = &mut self.facts;
        let file = |access: &Access| FileFact {
            mode: access.mode,
            owner: access.owner.clone(),
            group: access.group.clone(),
            ..FileFact::default()
        };
        match &change.operation {
            Operation::WriteFile(WriteFile { path, content, access, .. }) => {
                let text = String::from_utf8(content.bytes().to_vec()).ok();
                facts.files.insert(path.clone(), FileFact { sum: content.sum().to_owned(), text, ..file(access) });
            }
            Operation::RemoveFile { path, sum } => {
                if facts.files.get(path).is_some_and(|file| file.sum == *sum) {
                    facts.files.remove(path);
                }
            }
            Operation::MakeDirectory { path, access } => _ = facts.files.insert(path.clone(), file(access)),
            Operation::InstallPackages { names } => {
                facts.packages.extend(names.iter().map(|name| (name.clone(), "1".to_owned())));
            }
            Operation::AddUser { name, .. } => _ = facts.users.insert(name.clone()),
            Operation::MaskUnit { unit } => {
                let link = facts.files.entry(format!("/etc/systemd/system/{unit}")).or_default();
                link.target = Some("/dev/null".to_owned());
            }
            Operation::ReloadSystemd
            | Operation::CheckPackages { .. }
            | Operation::UpgradePackages { .. }
            | Operation::RestorePackages
            | Operation::Reboot => {}
            Operation::RunUnit { unit, inputs, .. } => {
                let state = |word: &str| word.to_owned();
                let fact = UnitFact { active: state("active"), file: state("enabled"), ..UnitFact::default() };
                facts.units.insert(unit.clone(), fact);
                let text = Some(script::inputs_text(inputs));
                facts.files.insert(script::started(unit), FileFact { text, ..FileFact::default() });
            }
            Operation::StopUnit { unit } => _ = facts.units.remove(unit),
            Operation::RunScript { summary, .. } => match summary.split(' ').next().unwrap() {
                "generate" => _ = facts.locales.insert("en_us.utf8".to_owned()),
                "load" => _ = facts.watchdogs.insert("/dev/watchdog".to_owned(), "root".to_owned()),
                "grant" => {
                    for group in facts.watchdogs.values_mut() {
                        "postgres".clone_into(group);
                    }
                }
                "create" => self.touch("archive", "archive.info"),
                "start" => self.touch("backup", "latest"),
                "remove" => _ = facts.files.remove(manifest::PATH),
                "stop" => _ = facts.units.remove("pgha-agent.service"),
                other => panic!("unknown script: {other}"),
            },
        }
    }

    fn touch(&mut self, directory: &str, file: &str) {
        for stanza in ["main", "vagrant"] {
            let path = format!("/var/lib/pgbackrest/{directory}/{stanza}/{file}");
            self.facts.files.insert(path, FileFact::default());
        }
    }

    fn install(&mut self, blueprint: &Blueprint, host: &Host) -> HostPlan {
        let plan = HostPlan::make(blueprint, host, &self.known(host)).unwrap();
        let items = plan.items.iter().map(|item| &item.change);
        for change in items.chain(&plan.manifest) {
            self.apply(change);
        }
        plan
    }
}

fn summaries(plan: &HostPlan) -> Vec<&str> {
    plan.items.iter().map(|item| item.change.summary.as_str()).collect()
}

#[test]
fn released_systemd_units() {
    let keep = tempfile::tempdir().unwrap();
    let optional = "\n[pooler]\n[haproxy]\nvirtual_ip = '10.77.0.100'\nvirtual_ip_interface = 'eth0'\n";
    let text = [include_str!("../../../../inventory/lab.toml"), optional].concat();
    let mut cluster = Cluster { firewall: true, ..pgha_inventory::parse("lab.toml", &text).unwrap() };
    cluster.hosts[2].cluster_address = "db3".parse().unwrap();
    let blueprint = blueprint(cluster, keep.path());
    let mut units = Vec::new();
    for host in &blueprint.cluster.hosts {
        let mut fake = Fake::default();
        fake.facts.softdog = true;
        fake.facts.devices = vec![Device { name: "eth0".to_owned(), address: "10.77.0.14/24".parse().unwrap() }];
        fake.install(&blueprint, host);
        // Links are masks of the distribution's units, and subdirectories hold drop-ins.
        let files = fake.facts.files.iter().filter(|(_, file)| file.text.is_some());
        let names = files.filter_map(|(path, _)| Some(path.split_once("/systemd/system/")?.1));
        units.extend(names.filter(|name| !name.contains('/')).map(str::to_owned));
    }
    pgha_interface::check("systemd-units", units);
}

/// The text of the files that the hosts get, and of the changes, if the detection of their platform prints `output`.
fn installed_on(output: &str) -> String {
    let keep = tempfile::tempdir().unwrap();
    let optional = "\n[pooler]\n[haproxy]\nvirtual_ip = '10.77.0.100'\nvirtual_ip_interface = 'eth0'\n";
    let text = [include_str!("../../../../inventory/lab.toml"), optional].concat();
    let blueprint = blueprint(pgha_inventory::parse("lab.toml", &text).unwrap(), keep.path());
    let mut all = String::new();
    for host in &blueprint.cluster.hosts {
        assert!(host.platform.detect(output));
        let mut fake = Fake::default();
        fake.facts.devices = vec![Device { name: "eth0".to_owned(), address: "10.77.0.14/24".parse().unwrap() }];
        let plan = HostPlan::make(&blueprint, host, &[(host.name.to_string(), fake.facts)].into()).unwrap();
        for item in plan.items {
            all.push_str(&format!("{}\n", item.id));
            if let Operation::WriteFile(file) = &item.change.operation {
                all.push_str(&format!("{}<end>\n", String::from_utf8_lossy(file.content.bytes())));
            }
        }
    }
    all
}

#[test]
fn each_platform_gets_its_own_paths() {
    let (debian, other) = (installed_on("apt"), installed_on("operator"));
    // A unit that differs from that of 1.0.0 is restarted.
    for (on_debian, elsewhere) in [
        ("\nExecStart=/usr/sbin/pgbouncer /etc", "\nExecStart=/usr/bin/pgbouncer /etc"),
        ("\nExecStopPost=-/bin/ip -4", "\nExecStopPost=-/usr/sbin/ip -4"),
        ("\nReadWritePaths=/var/lib/postgresql /var", "\nReadWritePaths=/var/lib/pgsql /var"),
        ("=/usr/share/java/zookeeper.jar:/usr", "=/opt/zookeeper/lib/*\n"),
        ("\\\n    org.apache.zookeeper.server.quorum", "logback.xml org.apache.zookeeper.server.quorum"),
        ("\"/var/lib/postgresql/15/pgha\"", "\"/var/lib/pgsql/15/pgha\""),
        ("mask postgresql@.service", "mask postgresql-15.service"),
    ] {
        assert!(debian.contains(on_debian) && !debian.contains(elsewhere), "{on_debian}");
        assert!(other.contains(elsewhere) && !other.contains(on_debian), "{elsewhere}");
    }
    assert!(other.contains("logging_collector") && !debian.contains("logging_collector"));
    assert!(!debian.contains("multi-user.target<end>"), "a template has lost its last line break");
    for name in ["/lib/postgresql", "/etc/apt", "postgresql-common", "command locale"] {
        assert!(!other.contains(name), "{name}");
    }
}

#[test]
fn a_second_plan_is_empty() {
    for name in EXAMPLES {
        for container in [None, Some("systemd-nspawn".to_owned())] {
            let keep = tempfile::tempdir().unwrap();
            let blueprint = blueprint(example(name), keep.path());
            for host in &blueprint.cluster.hosts {
                let mut fake = Fake::default();
                fake.facts.memory = 8 * 1024 * 1024;
                fake.facts.softdog = true;
                fake.facts.container.clone_from(&container);
                assert!(fake.install(&blueprint, host).items.len() > 5);
                let second = HostPlan::make(&blueprint, host, &fake.known(host)).unwrap();
                assert!(second.items.is_empty(), "{name}: {}: {:?}", host.name, summaries(&second));
                assert!(second.manifest.is_none(), "{name}: {}", host.name);
            }
        }
    }
}

#[test]
fn every_fact_that_a_plan_looks_at_is_asked_for() {
    for name in EXAMPLES {
        let keep = tempfile::tempdir().unwrap();
        let blueprint = blueprint(example(name), keep.path());
        for host in &blueprint.cluster.hosts {
            let probes = blueprint.probes(host).unwrap();
            let mut fake = Fake::default();
            fake.facts.softdog = true;
            for item in fake.install(&blueprint, host).items {
                let (kind, name) = item.id.split_once(' ').unwrap_or((&item.id, ""));
                let asked = match kind {
                    "file" | "directory" => probes.files.contains(name),
                    "unit" => probes.units.contains(name),
                    "user" => probes.users.contains(name),
                    _ => true,
                };
                assert!(asked, "{name}: {} is planned but not asked for", item.id);
            }
        }
    }
}

#[test]
fn only_the_inventory_wins_over_the_clusters_settings() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("three-node"), keep.path());
    let mut fake = Fake::default();
    fake.facts.memory = 8 * 1024 * 1024;
    fake.install(&blueprint, &blueprint.cluster.hosts[0]);
    let text = fake.facts.files["/etc/pgha/agent.toml"].text.clone().unwrap();
    let config = Config::parse(&text).unwrap();
    assert_eq!(config.postgres.defaults["shared_buffers"], "2048MB");
    assert!(config.postgres.parameters.keys().eq(["max_connections", "work_mem"]), "{text}");
    assert_eq!(
        config.bootstrap.parameters["max_connections"], "200",
        "300 would outlast its removal from the inventory"
    );
    assert!(!config.bootstrap.parameters.contains_key("work_mem"));
}

#[test]
fn drift_is_found_and_only_that() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let host = &blueprint.cluster.hosts[0];
    let mut fake = Fake::default();
    fake.install(&blueprint, host);
    let config = fake.facts.files.get_mut("/etc/pgha/zookeeper/zoo.cfg").unwrap();
    config.sum = "0".repeat(64);
    config.text = Some("tickTime=2000\n".to_owned());
    let plan = HostPlan::make(&blueprint, host, &fake.known(host)).unwrap();
    assert_eq!(summaries(&plan), ["change /etc/pgha/zookeeper/zoo.cfg", "restart pgha-zookeeper.service"]);
    assert!(plan.items[0].change.detail.contains(&"-tickTime=2000".to_owned()));
    assert_eq!(plan.items[1].change.kind, ChangeKind::Restart);
}

#[test]
fn a_restart_of_the_primarys_agent_is_asked_about() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let host = blueprint.cluster.hosts[0].clone();
    let mut fake = Fake::default();
    fake.install(&blueprint, &host);
    fake.facts.agent.insert("primary".to_owned(), 200);
    blueprint.programs.agent = Content::new(b"newer agent".to_vec());
    let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    assert_eq!(
        summaries(&plan),
        ["change /usr/local/bin/pgha-agent", "restart pgha-lost-check.service", "restart pgha-agent.service"]
    );
    assert!(plan.items[2].change.danger.is_some());
}

#[test]
fn an_agent_may_write_where_its_data_directory_leads() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let host = &blueprint.cluster.hosts[0];
    let mut fake = Fake::default();
    let mut places = |path: &str| {
        fake.facts.data_dir = Some(DataDir { path: path.to_owned(), mount_owner: String::new() });
        fake.install(&blueprint, host);
        let text = fake.facts.files["/etc/systemd/system/pgha-agent.service.d/places.conf"].text.clone().unwrap();
        text.lines().filter_map(|line| Some(line.strip_prefix("ReadWritePaths=-")?.to_owned())).collect::<Vec<_>>()
    };
    assert_eq!(places("/data/pg/data"), ["/data/pg"]);
    assert_eq!(places("/var/lib/postgresql/15/pgha"), [""; 0]);
}

#[test]
fn a_newer_guard_is_restarted_and_nothing_else() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let host = blueprint.cluster.hosts[0].clone();
    let mut fake = Fake::default();
    fake.install(&blueprint, &host);
    blueprint.programs.guard = Content::new(b"newer guard".to_vec());
    let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    assert_eq!(summaries(&plan), ["change /usr/local/bin/pgha-guard", "restart pgha-guard.service"]);
}

#[test]
fn no_secret_is_shown_or_put_into_a_script() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("three-node"), keep.path());
    let secrets: BTreeMap<&str, &str> = [
        "superuser_password",
        "replication_password",
        "rewind_password",
        "rest_password",
        "haproxy_stats_password",
        "zookeeper_password",
        "app_password",
    ]
    .map(|key| (key, blueprint.secrets.get(key)))
    .into();
    for host in &blueprint.cluster.hosts {
        let mut fake = Fake::default();
        let first = fake.install(&blueprint, host);
        for file in fake.facts.files.values_mut() {
            file.sum.clear();
        }
        let second = HostPlan::make(&blueprint, host, &fake.known(host)).unwrap();
        for item in first.items.iter().chain(&second.items) {
            let script = Script::from(&item.change.operation).text;
            let shown = format!("{script} {}", serde_json::to_string(item).unwrap());
            for (key, secret) in &secrets {
                assert!(secret.len() > 20 && !shown.contains(secret), "{key} in {}", item.id);
            }
            assert!(!shown.contains("PRIVATE KEY"), "{}", item.id);
        }
    }
}

#[test]
fn what_a_host_needs_no_more_goes() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let host = blueprint.cluster.hosts[0].clone();
    let mut fake = Fake::default();
    blueprint.cluster.archive = Archive::Directory { path: "/mnt/wal".into() };
    fake.install(&blueprint, &host);
    blueprint.cluster.archive = example("lab").archive;
    let plan = fake.install(&blueprint, &host);
    let drop_in = "/etc/systemd/system/pgha-agent.service.d/archive.conf";
    assert_eq!(summaries(&plan)[0], format!("remove {drop_in}"));
    assert!(summaries(&plan).contains(&"restart pgha-agent.service"), "{:?}", summaries(&plan));
    assert!(!fake.facts.files.contains_key(drop_in));
    assert!(fake.facts.files.contains_key("/mnt/wal"), "data stays");
}

#[test]
fn every_host_has_the_binary_before_its_units_and_loses_a_script_only_after_them() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let script = "file /usr/local/lib/pgha/obsolete";
    for host in blueprint.cluster.hosts.clone() {
        let mut fake = Fake::default();
        let first = fake.install(&blueprint, &host);
        let position = |start: &str| first.items.iter().position(|item| item.id.starts_with(start)).unwrap();
        assert!(position("file /usr/local/bin/pgha-agent") < position("file /etc/systemd/system/pgha-"));

        let installed = fake.facts.files.get_mut(manifest::PATH).unwrap().text.as_mut().unwrap();
        let mut with_script: serde_json::Value = serde_json::from_str(installed).unwrap();
        with_script["resources"][script] = "sum".into();
        *installed = with_script.to_string();
        blueprint.programs.agent = Content::new(host.name.to_string().into_bytes());
        let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
        assert_eq!(plan.items.iter().find(|item| item.id == script).unwrap().phase, Phase::Cluster);
        let serves = |summary: &&str| ["zookeeper", "haproxy", "keepalived"].iter().any(|it| summary.contains(it));
        assert_eq!(summaries(&plan).into_iter().find(serves), None, "a new binary restarts none of these");
    }
}

#[test]
fn a_host_that_leaves_keeps_its_data_and_nothing_else() {
    let directory = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), directory.path());
    for name in ["db3", "lb1"] {
        let host = blueprint.cluster.hosts.iter().find(|host| host.name.as_str() == name).unwrap().clone();
        let mut machine = Fake::default();
        machine.install(&blueprint, &host);
        for with_data in [false, true] {
            blueprint.leaving = Leaving::of(&blueprint.cluster, &[name.to_owned()], with_data);
            let known = BTreeMap::from([(name.to_owned(), machine.facts.clone())]);
            let plan = Plan { hosts: Vec::new(), ..Plan::make(&blueprint, &known).unwrap() };
            let [leaving] = plan.leaving.as_slice() else { panic!("{plan}") };
            assert_eq!(summaries(leaving).contains(&"delete the data"), with_data, "{plan}");
            assert_eq!(plan.dangers(false).iter().any(|danger| danger.contains("its data will be deleted")), with_data);
            // A first run that was broken off has written down no more than what it meant to do.
            let mut broken_off = machine.facts.clone();
            let begun = broken_off.files.remove(manifest::PATH).unwrap();
            broken_off.files.insert("/var/lib/pgha-install/begun.json".to_owned(), begun);
            let left = Plan::make(&blueprint, &BTreeMap::from([(name.to_owned(), broken_off)])).unwrap();
            assert_eq!(summaries(&left.leaving[0]), summaries(leaving));
            let first = leaving.items.iter().position(|item| item.phase == Phase::Cluster).unwrap();
            let members = leaving.items[..first].iter().all(|item| item.id.starts_with("unit pgha-"));
            assert!(members && first == if name == "db3" { 3 } else { 0 }, "{plan}");
            if !with_data {
                continue;
            }
            for item in leaving.items.iter().filter(|item| item.id != "data") {
                machine.apply(&item.change);
            }
            let ours = |path: &&String| path.starts_with("/etc/") && !machine.facts.files[*path].sum.is_empty();
            assert_eq!(machine.facts.files.keys().filter(ours).collect::<Vec<_>>(), Vec::<&String>::new());
            assert!(machine.facts.units.is_empty(), "{:?}", machine.facts.units);
            let known = BTreeMap::from([(name.to_owned(), machine.facts.clone())]);
            assert!(Plan::make(&blueprint, &known).unwrap().leaving[0].items.is_empty());
        }
    }
}

#[test]
fn a_run_that_was_broken_off_before_a_restart_is_finished_by_the_next() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let host = blueprint.cluster.hosts[0].clone();
    let mut fake = Fake::default();
    fake.install(&blueprint, &host);
    blueprint.programs.agent = Content::new(b"newer agent".to_vec());
    let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    fake.apply(&plan.items[0].change);
    let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    assert_eq!(summaries(&plan), ["restart pgha-lost-check.service", "restart pgha-agent.service"]);
}

/// Three members that serve, the first of which leads.
fn in_use(blueprint: &Blueprint) -> BTreeMap<String, Facts> {
    in_use_of(blueprint, &[("db1", "primary"), ("db2", "replica"), ("db3", "replica")])
}

fn in_use_of(blueprint: &Blueprint, roles: &[(&str, &str)]) -> BTreeMap<String, Facts> {
    let installed = |host: &Host| {
        let mut fake = Fake::default();
        fake.install(blueprint, host);
        (host.name.to_string(), fake.facts)
    };
    let mut all: BTreeMap<String, Facts> = blueprint.cluster.hosts.iter().map(installed).collect();
    for &(name, role) in roles {
        all.get_mut(name).unwrap().agent.insert(role.to_owned(), 200);
    }
    all
}

#[test]
fn the_plan_begins_with_the_restarts_and_the_switchover() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    let stored = br#"{"postgresql":{"parameters":{"max_connections":200}}}"#;
    all.get_mut("db1").unwrap().settings = Some(ClusterConfig::parse(stored).unwrap());
    let restarts = |blueprint: &Blueprint, all: &BTreeMap<String, Facts>| {
        let plan = Plan::make(blueprint, all).unwrap();
        assert_eq!(plan.notices, plan.dangers(true));
        assert_eq!(serde_json::to_value(&plan).unwrap()["notices"], serde_json::json!(plan.notices));
        let text = plan.to_string();
        let first = text.lines().skip(1).map(str::trim).take_while(|line| line.contains("PostgreSQL is restarted"));
        first.map(str::to_owned).collect::<Vec<_>>()
    };
    let parameter = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);

    blueprint.cluster.parameters = parameter("work_mem", "9MB");
    assert_eq!(restarts(&blueprint, &all), [""; 0]);
    blueprint.cluster.parameters = parameter("shared_buffers", "99MB");
    assert_eq!(
        restarts(&blueprint, &all),
        [
            "db1: it is the primary: a switchover closes its sessions, and PostgreSQL is restarted for shared_buffers",
            "db2: PostgreSQL is restarted for shared_buffers, which closes its read-only sessions",
            "db3: PostgreSQL is restarted for shared_buffers, which closes its read-only sessions"
        ]
    );
    for (connections, expected) in [("300", "a switchover"), ("150", "in place")] {
        blueprint.cluster.parameters = parameter("max_connections", connections);
        assert!(restarts(&blueprint, &all)[0].contains(expected), "{connections}");
    }

    blueprint.cluster.parameters.clear();
    blueprint.cluster.hosts[1].parameters = parameter("shared_buffers", "99MB");
    assert!(matches!(&restarts(&blueprint, &all)[..], [only] if only.starts_with("db2: ")));
    all.get_mut("db1").unwrap().pending_restart = true;
    assert!(restarts(&blueprint, &all)[0].contains("a switchover"), "a postponed restart happens too");
    all.get_mut("db1").unwrap().paused = true;
    assert_eq!(restarts(&blueprint, &all), [""; 0], "restarts stay pending");
}

#[test]
fn a_reloadable_parameter_restarts_nothing_and_reaches_one_host_at_a_time() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let all = in_use(&blueprint);
    blueprint.cluster.parameters.insert("Work_Mem".to_owned(), "9MB".to_owned());
    let plan = Plan::make(&blueprint, &all).unwrap();
    assert_eq!(summaries(&plan.hosts[0]), ["change /etc/pgha/agent.toml", "reload pgha-agent.service"]);
    assert_eq!(plan.notices, [""; 0]);
    let rolling = Rollout::of(&plan, &blueprint.cluster, &all).rolling;
    assert_eq!(rolling.iter().map(|plan| plan.host.as_str()).collect::<Vec<_>>(), ["db2", "db3", "db1"]);
    assert!(shown(&plan).text.contains("+Work_Mem = \"9MB\""), "{plan}");

    blueprint.cluster.parameters.insert("Shared_Buffers".to_owned(), "99MB".to_owned());
    assert!(summaries(&Plan::make(&blueprint, &all).unwrap().hosts[0]).contains(&"restart pgha-agent.service"));
}

/// What people see of a plan without `--verbose`.
fn shown(plan: &Plan) -> PlanSummary {
    let Event::Planned { text, summary, .. } = planned(plan) else { unreachable!() };
    summary.unwrap_or(PlanSummary { text, quiet_steps: BTreeSet::new() })
}

#[test]
fn a_summary_is_short_and_hides_nothing_that_disrupts_or_removes() {
    for name in EXAMPLES {
        let keep = tempfile::tempdir().unwrap();
        let blueprint = blueprint(example(name), keep.path());
        let all = blueprint.cluster.hosts.iter().map(|host| (host.name.to_string(), Facts::default())).collect();
        let mut plan = Plan::make(&blueprint, &all).unwrap();
        let text = shown(&plan).text;
        assert!(text.lines().count() * 5 < plan.changes() && text.contains("--verbose"), "{name}:\n{text}");
        assert!(!serde_json::to_string(&planned(&plan)).unwrap().contains("--verbose"));

        let mut serious = Vec::new();
        for (index, item) in plan.hosts.iter_mut().flat_map(|host| &mut host.items).enumerate() {
            match index % 7 {
                0 => item.change.kind = ChangeKind::Remove,
                1 => item.change.kind = ChangeKind::Restart,
                2 => item.change.danger = Some(Danger::Loss(String::new())),
                _ => continue,
            }
            item.change.summary = format!("change {index}");
            item.change.detail = vec![format!("detail {index}")];
            serious.push(index);
        }
        plan.notices.push("a notice".to_owned());
        plan.database.warnings.push("a warning".to_owned());
        let PlanSummary { text, quiet_steps } = shown(&plan);
        assert!(text.contains("a notice") && text.contains("a warning"), "{text}");
        for index in serious {
            assert!(text.contains(&format!("change {index}\n      detail {index}\n")), "{index}:\n{text}");
            assert!(!quiet_steps.contains(&format!("change {index}")));
        }
    }
}

#[test]
fn an_inventory_that_lacks_a_running_member_is_refused() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    let third = blueprint.cluster.hosts.remove(2);
    all.remove("db3");
    let mut refuses = |name: &str, address: String| {
        all.get_mut("db2").unwrap().members = [(name.to_owned(), address)].into();
        let refusals = pgha_install::preflight::check(&blueprint, &all).refusals;
        refusals.iter().any(|it| it.what.contains("would cut it off") && it.help.contains(name))
    };
    assert!(refuses("db3", third.cluster_address.to_string()));
    assert!(!refuses("removed", "192.0.2.9".to_owned()), "the others do not admit it");
}

#[test]
fn another_timing_needs_every_member_and_a_pause() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    assert!(!Plan::make(&blueprint, &all).unwrap().pause);
    blueprint.cluster.profile = Profile::Wide;
    assert!(Plan::make(&blueprint, &all).unwrap().pause);
    let away = all.remove("db3").unwrap();
    let refused = Plan::make(&blueprint, &all).unwrap_err();
    assert!(matches!(&refused, PlanError::TimingNeedsAll { host } if host == "db3"), "{refused}");
    all.insert("db3".to_owned(), away);
    all.remove("lb1");
    assert!(Plan::make(&blueprint, &all).unwrap().pause, "a host without a member is not needed");
}

#[test]
fn the_primary_gets_a_longer_lease_last_and_a_shorter_one_first() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    blueprint.cluster.failover_delay = Millis::from_secs(20);
    let all = in_use(&blueprint);
    assert!(!Plan::make(&blueprint, &all).unwrap().pause);
    for (seconds, place) in [(60, 2), (0, 0)] {
        blueprint.cluster.failover_delay = Millis::from_secs(seconds);
        let plan = Plan::make(&blueprint, &all).unwrap();
        let rolling = Rollout::of(&plan, &blueprint.cluster, &all).rolling;
        assert!(plan.pause && rolling.len() == 3 && rolling[place].host == "db1", "{plan}");
        let text = plan.to_string();
        assert!(text.contains("reload haproxy") && !text.contains("SessionTimeout"), "{text}");
    }
}

#[test]
fn a_stored_failsafe_mode_is_migrated_once() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let current = in_use(&blueprint);
    assert!(current["db1"].files["/etc/pgha/agent.toml"].text.as_ref().unwrap().contains("failsafe_mode = true"));
    let mut released = current.clone();
    edit(&mut released, manifest::PATH, "\"defaults\": ", "\"defaults\": 2, \"unread\": ");
    let (off, on) = (r#"{"failsafe_mode":false}"#, r#"{"failsafe_mode":true}"#);
    for (inventory, stored, all, is_set) in [
        (None, off, &released, true),
        (None, off, &current, false),
        (None, on, &released, false),
        (None, "{}", &current, true),
        (Some(false), off, &released, false),
        (Some(false), "{}", &current, false),
        (Some(true), off, &current, true),
    ] {
        let mut all = all.clone();
        blueprint.cluster.failsafe = inventory;
        all.get_mut("db1").unwrap().settings = Some(ClusterConfig::parse(stored.as_bytes()).unwrap());
        let plan = Plan::make(&blueprint, &all).unwrap();
        assert_eq!(plan.settings.iter().any(|it| it.name == "failsafe_mode"), is_set, "{inventory:?} {stored}");
    }
}

#[test]
fn parameters_that_a_release_accepted_are_ignored_with_a_remark() {
    let text = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]\n\
                postgres.parameters.update_process_title = false";
    let cluster = pgha_inventory::parse("t", text).unwrap();
    assert!(cluster.parameters.is_empty());
    assert!(cluster.remarks.iter().any(|remark| remark.contains("update_process_title is ignored")));
}

/// Replaces text in a file, on all hosts that have it.
fn edit(all: &mut BTreeMap<String, Facts>, path: &str, from: &str, to: &str) {
    for file in all.values_mut().filter_map(|facts| facts.files.get_mut(path)) {
        let text = file.text.as_ref().unwrap();
        assert!(text.contains(from), "{path} lacks {from}");
        *file = FileFact { text: Some(text.replace(from, to)), sum: "edited".to_owned(), ..file.clone() };
    }
}

const ZOO_CFG: &str = "/etc/pgha/zookeeper/zoo.cfg";
const AGENT_TOML: &str = "/etc/pgha/agent.toml";

#[test]
fn a_cluster_from_before_1_0_is_stopped_and_started_as_a_whole() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let current = in_use(&blueprint);
    assert!(!Plan::make(&blueprint, &current).unwrap().stops_cluster);
    let [mut format_1, mut format_3, mut half_way] = [(); 3].map(|()| current.clone());
    let own = "authority = \"/etc/pgha/tls/ca.crt\"\ncertificate = \"/etc/pgha/tls/agent.pem\"\nkey = \"/etc/pgha/tls/agent.pem\"\n";
    edit(&mut format_1, AGENT_TOML, &format!("[tls]\n{own}"), "");
    for facts in format_1.values_mut() {
        facts.files.remove(manifest::PATH);
    }
    edit(&mut format_3, manifest::PATH, "secrets_generation", "unread");
    edit(&mut half_way, ZOO_CFG, "portUnification=false", "portUnification=true\nclientPort=2181");
    let mut one_left = current.clone();
    one_left.insert("db3".to_owned(), format_3["db3"].clone());
    for mut all in [format_1, format_3, half_way, one_left] {
        let plan = Plan::make(&blueprint, &all).unwrap();
        assert!(plan.stops_cluster && plan.notices[0].starts_with("the cluster is stopped"), "{plan}");
        assert!(!plan.to_string().contains("switchover closes"), "{plan}");
        for host in &plan.hosts[..3] {
            let starts = ["start pgha-zookeeper.service", "start pgha-agent.service"];
            assert!(starts.iter().all(|start| summaries(host).contains(start)), "{plan}");
        }
        all.remove("db2");
        let refusals = pgha_install::preflight::check(&blueprint, &all).refusals;
        assert!(refusals.iter().any(|it| it.host.as_deref() == Some("db2") && it.what.contains("must stop every")));
    }
}

fn is_refused(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, host: &str, what: &str) -> bool {
    let refusals = pgha_install::preflight::check(blueprint, all).refusals;
    refusals.iter().any(|it| it.host.as_deref() == Some(host) && it.what.contains(what))
}

#[test]
fn a_migration_takes_no_role_from_a_host() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    for unit in ["pgha-agent.service", "pgha-zookeeper.service"] {
        let mut all = in_use(&blueprint);
        let running = all["db1"].units[unit].clone();
        all.get_mut("lb1").unwrap().units.insert(unit.to_owned(), running);
        assert!(!is_refused(&blueprint, &all, "lb1", "cannot take a role"));
        edit(&mut all, manifest::PATH, "secrets_generation", "unread");
        assert!(is_refused(&blueprint, &all, "lb1", "cannot take a role"), "{unit}");
        assert!(!is_refused(&blueprint, &all, "db1", "cannot take a role"));
    }
}

#[test]
fn the_files_of_a_role_that_a_host_lost_under_0_1_need_no_migration() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    let mut old = all.clone();
    let own = "authority = \"/etc/pgha/tls/ca.crt\"\ncertificate = \"/etc/pgha/tls/agent.pem\"\nkey = \"/etc/pgha/tls/agent.pem\"\n";
    edit(&mut old, AGENT_TOML, &format!("[tls]\n{own}"), "");
    edit(&mut old, ZOO_CFG, "portUnification=false", "clientPort=2181");
    for path in [AGENT_TOML, ZOO_CFG] {
        all.get_mut("lb1").unwrap().files.insert(path.to_owned(), old["db1"].files[path].clone());
    }
    assert!(!Plan::make(&blueprint, &all).unwrap().stops_cluster);
}

#[test]
fn an_interrupted_migration_needs_the_former_primary_until_a_member_leads() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    for (roles, is_reachable, refused) in
        [(&[][..], false, true), (&[], true, false), (&[("db2", "primary")], false, false)]
    {
        let mut all = in_use_of(&blueprint, roles);
        let record = FileFact { text: Some("db1\n".to_owned()), ..FileFact::default() };
        all.get_mut("db3").unwrap().files.insert("/var/lib/pgha-install/former-primary".to_owned(), record);
        all.retain(|name, _| is_reachable || name != "db1");
        assert_eq!(is_refused(&blueprint, &all, "db1", "was the primary"), refused, "{roles:?} {is_reachable}");
    }
}

#[test]
fn the_access_that_1_0_has_kept_for_0_1_is_closed_while_the_cluster_serves() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let closed = blueprint.cluster.clone();
    blueprint.cluster.tls = Tls::Allow;
    blueprint.cluster.rest.clear = Clear::Everything;
    blueprint.cluster.haproxy.stats_tls = false;
    let mut all = in_use(&blueprint);
    edit(&mut all, ZOO_CFG, "secureClientPort", "clientPort=2181\nsecureClientPort");
    edit(&mut all, AGENT_TOML, "    \"host all postgres all reject\",\n", "");
    edit(&mut all, manifest::PATH, "\"defaults\"", "\"legacy_access\": [\"zookeeper_plaintext\"], \"defaults\"");
    let always = ["closes port 2181", "postgres can no longer connect remotely"];
    let without_keys =
        ["clients without TLS will be rejected", "REST API on other hosts need HTTPS", "statistics page"];
    for (cluster, has_keys) in [(blueprint.cluster.clone(), true), (closed, false)] {
        blueprint.cluster = cluster;
        let plan = Plan::make(&blueprint, &all).unwrap();
        let notices = plan.notices.join("\n");
        assert!(!plan.stops_cluster && always.iter().all(|it| notices.contains(it)), "{notices}");
        assert_eq!(without_keys.map(|it| notices.contains(it)), [!has_keys; 3], "{notices}");
        assert!(plan.to_string().contains("-clientPort=2181"), "{plan}");
    }
}

#[test]
fn new_and_existing_clusters_of_three_get_strict_mode() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    let agent = all["db1"].files["/etc/pgha/agent.toml"].text.as_ref().unwrap();
    assert!(agent.contains("synchronous_mode_strict = true\nstrict_by_default = true\n"), "{agent}");
    let stored = br#"{"synchronous_mode":true,"synchronous_mode_strict":false,"failsafe_mode":true}"#;
    all.get_mut("db1").unwrap().settings = Some(ClusterConfig::parse(stored).unwrap());
    let plan = Plan::make(&blueprint, &all).unwrap();
    assert!(plan.to_string().contains("change synchronous_mode_strict (with three members"), "{plan}");
    assert_eq!(plan.dangers(true), [""; 0]);
}

#[test]
fn the_pause_of_a_run_that_was_broken_off_ends_and_that_of_a_person_does_not() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    all.get_mut("db1").unwrap().paused = true;
    assert!(!Plan::make(&blueprint, &all).unwrap().pause);
    all.get_mut("db2").unwrap().files.insert("/var/lib/pgha-install/paused".to_owned(), FileFact::default());
    assert!(Plan::make(&blueprint, &all).unwrap().pause);
}

/// A cluster of before TLS: nobody is shut out, in whatever order its members become new ones.
#[test]
fn members_ask_for_certificates_when_all_have_one() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let tls = |blueprint: &Blueprint, all: &BTreeMap<String, Facts>| {
        let plan = HostPlan::make(blueprint, &blueprint.cluster.hosts[0], all).unwrap();
        let config = plan.items.iter().find_map(|item| match &item.change.operation {
            Operation::WriteFile(file) if file.path == "/etc/pgha/agent.toml" => Some(file.content.bytes().to_vec()),
            _ => None,
        });
        config.map(|text| Config::parse(str::from_utf8(&text).unwrap()).unwrap().postgres.tls.map(|tls| tls.required))
    };
    assert_eq!(tls(&blueprint, &BTreeMap::new()), Some(Some(true)), "a new cluster");
    blueprint.cluster.tls = Tls::Off;
    let mut all = in_use(&blueprint);
    assert_eq!(tls(&blueprint, &all), None, "nothing is to change");
    blueprint.cluster.tls = Tls::Require;
    assert_eq!(tls(&blueprint, &all), Some(Some(false)), "the others have none yet");
    let hosts = blueprint.cluster.hosts.clone();
    for host in &hosts {
        let mut fake = Fake { facts: all[host.name.as_str()].clone() };
        for item in HostPlan::make(&blueprint, host, &all).unwrap().items {
            fake.apply(&item.change);
        }
        all.insert(host.name.to_string(), fake.facts);
    }
    let mut away = all.clone();
    away.remove("db3");
    assert_eq!(tls(&blueprint, &away), None, "nobody knows whether db3 has one");
    assert_eq!(tls(&blueprint, &all), Some(Some(true)));
    assert_eq!(blueprint.left_for_later(&all), None);
    let asking = FileFact {
        text: all["db2"].files["/etc/pgha/agent.toml"]
            .text
            .as_ref()
            .map(|text| text.replace("required = false", "required = true")),
        ..FileFact::default()
    };
    all.get_mut("db2").unwrap().files.insert("/etc/pgha/agent.toml".to_owned(), asking);
    blueprint.cluster.tls = Tls::Off;
    assert_eq!(tls(&blueprint, &all), Some(Some(false)), "db2 must cease to ask first");
    assert!(blueprint.left_for_later(&all).is_some());
}

/// The others have to know it first, so that it comes after them.
#[test]
fn a_host_that_becomes_a_member_is_a_new_one() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    blueprint.cluster.hosts[2].roles.remove(&Role::Postgres);
    let mut all = in_use(&blueprint);
    all.get_mut("db3").unwrap().agent.clear();
    blueprint.cluster.hosts[2].roles.insert(Role::Postgres);
    let plan = Plan::make(&blueprint, &all).unwrap();
    let rollout = Rollout::of(&plan, &blueprint.cluster, &all);
    let new: Vec<&str> = rollout.new.iter().map(|host| host.host.as_str()).collect();
    assert_eq!(new, ["db3"]);
    assert_eq!(rollout.agents.len(), 2, "it cannot be waited for yet");
}

/// The leader rejects its replication connection until then, so that the health gate of every other host would fail.
#[test]
fn a_joining_member_starts_after_the_leader_is_changed_whatever_its_host_has() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let installed = in_use(&blueprint).remove("db3").unwrap();
    let db3 = blueprint.cluster.hosts.remove(2);
    let mut all = in_use_of(&blueprint, &[("db1", "primary"), ("db2", "replica")]);
    blueprint.cluster.hosts.insert(2, db3);
    let members = |group: &[&HostPlan]| {
        group.iter().map(|plan| plan.host.as_str()).filter(|host| *host != "lb1").collect::<Vec<_>>().join(" ")
    };
    // Each with a ZooKeeper server that needs a restart.
    for (case, has_manifest, runs_agent) in [
        ("a new host after an interrupted run", false, false),
        ("a host that was removed while it was down", true, false),
        ("the same after it has booted", true, true),
    ] {
        let mut facts = Facts { agent: BTreeMap::new(), ..installed.clone() };
        facts.units.retain(|unit, _| runs_agent || unit == "pgha-zookeeper.service");
        facts.files.remove(&script::started("pgha-zookeeper.service"));
        facts.files.retain(|path, _| has_manifest || path != manifest::PATH);
        all.insert("db3".to_owned(), facts);
        let plan = Plan::make(&blueprint, &all).unwrap();
        let Rollout { undisturbed, rolling, new, agents } = Rollout::of(&plan, &blueprint.cluster, &all);
        assert_eq!([&undisturbed, &rolling, &new].map(|it| members(it)), ["", "db2 db1", "db3"], "{case}");
        assert!(plan.hosts[2].interrupts() && agents.len() == 2, "{case}");
        let has = |phase, id: &str| plan.hosts[2].in_phase(phase).any(|item| item.id == id);
        assert_eq!(has(Phase::Prepare, "command stop-moved-member"), runs_agent, "{case}");
        assert!(has(Phase::Agents, "unit pgha-agent.service"), "{case}");
    }
    // A host in use that gains the role has its restart alone, after the leader.
    blueprint.cluster.hosts[2].roles.remove(&Role::Postgres);
    let mut all = in_use_of(&blueprint, &[("db1", "primary"), ("db2", "replica")]);
    blueprint.cluster.hosts[2].roles.insert(Role::Postgres);
    blueprint.programs.guard = Content::new(b"newer guard".to_vec());
    all.get_mut("db3").unwrap().files.remove(&script::started("pgha-zookeeper.service"));
    let plan = Plan::make(&blueprint, &all).unwrap();
    assert_eq!(members(&Rollout::of(&plan, &blueprint.cluster, &all).rolling), "db2 db1 db3");
}

#[test]
fn what_an_interrupted_run_has_left_outlasts_a_second_interruption() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let (mut fake, mut host) = (Fake::default(), blueprint.cluster.hosts[3].clone());
    fake.install(&blueprint, &host);
    host.roles.insert(Role::Zookeeper);
    blueprint.cluster.hosts[3] = host.clone();
    let first = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    first.begun.iter().chain(first.items.iter().map(|item| &item.change)).for_each(|change| fake.apply(change));
    host.roles.remove(&Role::Zookeeper);
    blueprint.cluster.hosts[3] = host.clone();
    blueprint.programs.agent = Content::new(b"newer agent".to_vec());
    for run in ["second", "third"] {
        let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
        assert!(summaries(&plan).contains(&"stop and disable pgha-zookeeper.service"), "{run}");
        fake.apply(&plan.begun.unwrap());
    }
}

#[test]
fn a_server_that_leaves_the_ensemble_runs_until_the_others_do_without_it() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = in_use(&blueprint);
    let told = planned_voters(&blueprint, &BTreeMap::new()).lines().join("\n") + "\nversion=100000000";
    all.get_mut("db1").unwrap().ensemble = Ensemble::read(&told);
    assert_eq!(Plan::make(&blueprint, &all).unwrap().ensemble, None);
    blueprint.cluster.hosts[2].roles.remove(&Role::Zookeeper);
    blueprint.cluster.hosts[3].roles.insert(Role::Zookeeper);
    let plan = Plan::make(&blueprint, &all).unwrap();
    assert_eq!(plan.ensemble.as_ref().unwrap().after, ["db1", "db2", "lb1"]);
    let stop = plan.hosts[2].items.iter().find(|item| item.id == "unit pgha-zookeeper.service").unwrap();
    assert_eq!(stop.phase, Phase::Cluster);
    assert_eq!(plan.hosts.iter().map(HostPlan::has_late_removals).collect::<Vec<_>>(), [false, false, true, false]);
    // A server that knows nothing has no vote of its own.
    let begins = plan.hosts[3].items.iter().find(|item| item.id == "file /etc/pgha/zookeeper/servers").unwrap();
    let Operation::WriteFile(file) = &begins.change.operation else { panic!("{begins:?}") };
    let text = String::from_utf8_lossy(file.content.bytes());
    assert!(text.contains("server.4=10.77.0.14:2888:3888:observer"), "{text}");
    assert_eq!(text.matches(":participant").count(), 3, "{text}");
}

/// Who has a turn alone, and who comes before and after.
#[test]
fn who_interrupts_somebody_comes_alone_and_the_primary_last() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut facts = BTreeMap::new();
    for host in blueprint.cluster.hosts.clone() {
        let mut fake = Fake::default();
        fake.install(&blueprint, &host);
        facts.insert(host.name.to_string(), fake.facts);
    }
    let order = |blueprint: &Blueprint, facts: &BTreeMap<String, Facts>| {
        let hosts = blueprint.cluster.hosts.iter().filter(|host| facts.contains_key(host.name.as_str()));
        let hosts = hosts.map(|host| HostPlan::make(blueprint, host, facts).unwrap()).collect();
        let plan = Plan {
            notices: Vec::new(),
            disturbances: Vec::new(),
            lease_change: None,
            hosts,
            pause: false,
            ensemble: None,
            settings: Vec::new(),
            stops_cluster: false,
            database: DatabasePlan::default(),
            leaving: Vec::new(),
        };
        let rollout = Rollout::of(&plan, &blueprint.cluster, facts);
        let names = |plans: &[&HostPlan]| plans.iter().map(|plan| plan.host.clone()).collect::<Vec<_>>().join(" ");
        ([names(&rollout.undisturbed), names(&rollout.rolling), names(&rollout.new)], rollout.agents.len())
    };
    assert_eq!(order(&blueprint, &facts), ([""; 3].map(String::from), 3));
    blueprint.programs.agent = Content::new(b"newer agent".to_vec());
    assert_eq!(
        order(&blueprint, &facts).0,
        ["", "", "db1 db2 db3 lb1"],
        "nobody leads: there is nobody to be disturbed"
    );
    facts.get_mut("db1").unwrap().agent.insert("primary".to_owned(), 200);
    facts.get_mut("db2").unwrap().synchronous.insert("db2".to_owned());
    facts.get_mut("db3").unwrap().agent.insert("replica".to_owned(), 200);
    assert_eq!(order(&blueprint, &facts).0[1], "lb1 db2 db3 db1", "the gates would wait for the sick db2");
    facts.get_mut("db2").unwrap().agent.insert("replica".to_owned(), 200);
    assert_eq!(order(&blueprint, &facts).0[1], "lb1 db3 db2 db1", "commits wait for db2");
    facts.get_mut("db2").unwrap().synchronous.clear();
    facts.get_mut("db2").unwrap().zookeeper_followers = Some(2);
    assert_eq!(order(&blueprint, &facts).0, ["", "lb1 db3 db2 db1", ""], "the archive host runs the binary too");
    facts.get_mut("db3").unwrap().certificates_expired = true;
    assert_eq!(order(&blueprint, &facts).0, ["db3", "lb1 db2 db1", ""], "nobody talks to db3");
    facts.get_mut("db3").unwrap().certificates_expired = false;
    // A new host, one whose agent stands still, and one that does not answer.
    facts.insert("lb1".to_owned(), Facts::default());
    blueprint.programs.agent = Content::new(b"agent".to_vec());
    blueprint.programs.guard = Content::new(b"newer guard".to_vec());
    facts.get_mut("db3").unwrap().units.clear();
    assert_eq!(order(&blueprint, &facts), (["db3", "db2 db1", "lb1"].map(String::from), 3));
    facts.remove("db3");
    assert_eq!(order(&blueprint, &facts).1, 3, "its agent is asked, and nobody has a turn without it");
}

#[test]
fn another_listen_address_restarts_postgres() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let (mut all, host) = (in_use(&blueprint), blueprint.cluster.hosts[0].clone());
    all.get_mut("db1")
        .unwrap()
        .devices
        .push(Device { name: "eth0".to_owned(), address: "fd00::1/64".parse().unwrap() });
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), [""; 0]);
    blueprint.cluster.families = Families::Ipv6Clients;
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), ["listen_addresses"]);
}

#[test]
fn another_environment_restarts_postgres_and_stays_out_of_the_plan() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let (mut all, host) = (in_use(&blueprint), blueprint.cluster.hosts[0].clone());
    let library = format!("PGHA_LIBRARY=\"{}\"", pgha_preload::environment::REVISION.to_string_lossy());
    let facts = all.get_mut("db1").unwrap();
    facts.units.insert("pgha-postgres.service".to_owned(), facts.units["pgha-agent.service"].clone());
    facts.files.insert("/run/pgha/postgres.env".to_owned(), FileFact { text: Some(library), ..FileFact::default() });
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), [""; 0]);

    blueprint.cluster.environment.variables.insert("TOKEN".to_owned(), "hunter2".to_owned());
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), ["postgres.environment"]);
    let plan = Plan::make(&blueprint, &all).unwrap();
    let shown = format!("{plan}{}{blueprint:?}", serde_json::to_string(&plan).unwrap());
    assert!(shown.contains("/etc/pgha/postgres.environment") && !shown.contains("hunter2"), "{plan}");

    let sum = Content::new(blueprint.cluster.environment.text().into_bytes()).sum().to_owned();
    let started = FileFact { sum, ..FileFact::default() };
    all.get_mut("db1").unwrap().files.insert("/run/pgha/postgres.environment".to_owned(), started);
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), [""; 0]);
    blueprint.cluster.environment.variables.clear();
    assert_eq!(settings_awaiting_restart(&blueprint, &host, &all).unwrap(), ["postgres.environment"]);
}

/// Declares extensions in the first database.
fn declare(blueprint: &mut Blueprint, names: &[&str]) {
    let extension = |name: &&str| Extension { name: (*name).to_owned(), ..Extension::default() };
    blueprint.cluster.databases[0].options.extensions = names.iter().map(extension).collect();
}

#[test]
fn the_library_of_an_extension_is_preloaded_until_no_database_has_it() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let (host, mut fake) = (blueprint.cluster.hosts[0].clone(), Fake::default());
    // The parameters that need a restart, and the new defaults.
    let run = |blueprint: &Blueprint, fake: &mut Fake| {
        let restart = settings_awaiting_restart(blueprint, &host, &fake.known(&host)).unwrap();
        fake.install(blueprint, &host);
        let text = fake.facts.files["/etc/pgha/agent.toml"].text.clone().unwrap();
        (restart, Config::parse(&text).unwrap().postgres.defaults)
    };
    let (restart, first) = run(&blueprint, &mut fake);
    assert!(restart.is_empty() && first[LIBRARIES] == "pg_stat_statements");
    assert_eq!(first["pg_stat_statements.track_utility"], "off");
    declare(&mut blueprint, &["pg_stat_statements", "hstore"]);
    assert_eq!(run(&blueprint, &mut fake), (Vec::new(), first.clone()));

    declare(&mut blueprint, &["pgaudit", "pg_cron"]);
    let (restart, with) = run(&blueprint, &mut fake);
    assert_eq!(restart, ["cron.database_name", "cron.use_background_workers", LIBRARIES]);
    assert_eq!(with[LIBRARIES], "pg_stat_statements,pg_cron,pgaudit");
    assert_eq!(with["cron.database_name"], blueprint.cluster.databases[0].name);

    declare(&mut blueprint, &[]);
    assert_eq!(run(&blueprint, &mut fake), (Vec::new(), with));
    let created_extensions = Some(["pgaudit".to_owned()].into());
    fake.facts.catalog = Some(Catalog { created_extensions, ..Catalog::default() });
    assert_eq!(run(&blueprint, &mut fake).1[LIBRARIES], "pg_stat_statements,pgaudit");
}

#[test]
fn the_plan_names_what_the_inventory_unloads_or_overrides() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    blueprint.cluster.parameters.insert(LIBRARIES.to_owned(), "passwordcheck".to_owned());
    let mut all = in_use(&blueprint);
    let stored = br#"{"postgresql":{"parameters":{"shared_preload_libraries":"pgaudit","jit":"off"}}}"#;
    let primary = all.values_mut().find(|facts| facts.is_primary()).unwrap();
    primary.settings = Some(ClusterConfig::parse(stored).unwrap());
    let parameters = [(LIBRARIES, "auto_explain"), ("jit", "on")];
    blueprint.cluster.parameters.extend(parameters.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let dangers = Plan::make(&blueprint, &all).unwrap().dangers(true).concat();
    assert!(dangers.contains("passwordcheck will be unloaded") && !dangers.contains("pgaudit"), "{dangers}");
    assert!(dangers.contains("override the jit that was set with pghactl"), "{dangers}");
}

#[test]
fn settings_of_the_cluster_restart_nobody() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let host = blueprint.cluster.hosts[0].clone();
    let mut fake = Fake::default();
    fake.install(&blueprint, &host);
    blueprint.cluster.synchronous = Some(Synchronous::Quorum);
    blueprint.cluster.failsafe = Some(true);
    let plan = HostPlan::make(&blueprint, &host, &fake.known(&host)).unwrap();
    assert!(plan.items.is_empty(), "{:?}", summaries(&plan));
}

/// `modules-load.d` obeys deny lists, so a host on which `softdog` is loaded now may lack it after a reboot.
#[test]
fn a_host_that_has_a_watchdog_now_gets_the_unit_that_loads_one_at_boot() {
    let keep = tempfile::tempdir().unwrap();
    let blueprint = blueprint(example("three-node"), keep.path());
    let mut fake = Fake::default();
    fake.facts.watchdogs.insert("/dev/watchdog".to_owned(), "postgres".to_owned());
    let plan = fake.install(&blueprint, &blueprint.cluster.hosts[0]);
    let place = |summary| summaries(&plan).iter().position(|step| *step == summary).unwrap();
    assert!(place("start pgha-watchdog.service") < place("start pgha-agent.service"));
}

/// Like [`in_use`], and every ZooKeeper server has stored and reports the ensemble.
fn with_ensemble(blueprint: &Blueprint) -> BTreeMap<String, Facts> {
    let (mut all, voters) = (in_use(blueprint), planned_voters(blueprint, &BTreeMap::new()));
    for name in ["db1", "db2", "db3"] {
        let facts = all.get_mut(name).unwrap();
        facts.stored_voters.clone_from(&voters);
        facts.ensemble = Some(Ensemble { version: 1, voters: voters.clone() });
    }
    all
}

/// The hosts whose stored ZooKeeper configuration is edited.
fn readdressed(plan: &Plan) -> Vec<&str> {
    let hosts = plan.hosts.iter().filter(|host| host.items.iter().any(|item| item.id == "command readdress-servers"));
    hosts.map(|host| host.host.as_str()).collect()
}

#[test]
fn a_member_with_a_new_address_starts_after_the_others_admit_it() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = with_ensemble(&blueprint);
    blueprint.cluster.hosts[2].cluster_address = "10.77.0.113".parse().unwrap();
    for is_resumed in [false, true] {
        let plan = Plan::make(&blueprint, &all).unwrap();
        let rollout = Rollout::of(&plan, &blueprint.cluster, &all);
        let [moved] = rollout.new[..] else { panic!("{plan}") };
        assert_eq!((moved.host.as_str(), rollout.agents.len()), ("db3", 2));
        assert_eq!(readdressed(&plan), ["db3"]);
        assert_eq!(moved.in_phase(Phase::Prepare).any(|item| item.id == "command stop-moved-member"), !is_resumed);
        let mut fake = Fake { facts: all["db3"].clone() };
        for item in moved.in_phase(Phase::Prepare) {
            fake.apply(&item.change);
        }
        all.insert("db3".to_owned(), fake.facts);
    }
    let voters = planned_voters(&blueprint, &all);
    assert_eq!(voters.number_at(&"10.77.0.113".parse().unwrap()), Some(3));
    all.get_mut("db1").unwrap().ensemble.as_mut().unwrap().voters = voters;
    assert!(Plan::make(&blueprint, &all).unwrap().ensemble.is_some(), "db2 still has the old address");
}

#[test]
fn a_majority_of_the_zookeeper_servers_moves_only_in_a_stopped_cluster() {
    let keep = tempfile::tempdir().unwrap();
    let mut blueprint = blueprint(example("lab"), keep.path());
    let mut all = with_ensemble(&blueprint);
    for host in &mut blueprint.cluster.hosts[..2] {
        host.cluster_address = format!("{}0", host.cluster_address).parse().unwrap();
    }
    let is_refused = |all: &BTreeMap<String, Facts>| {
        pgha_install::preflight::check(&blueprint, all).refusals.iter().any(|it| it.what.contains("a majority"))
    };
    assert!(is_refused(&all));
    for facts in all.values_mut() {
        facts.agent.clear();
    }
    assert!(!is_refused(&all));
    assert_eq!(readdressed(&Plan::make(&blueprint, &all).unwrap()), ["db1", "db2", "db3"]);
}
