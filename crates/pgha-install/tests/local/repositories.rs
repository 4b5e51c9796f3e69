//! The keys of `[archive]`: what they put on the hosts, which values are refused, and that S3 credentials stay hidden.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use pgha_core::config::Config;
use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::Secrets;
use pgha_install::engine::plan::HostPlan;
use pgha_install::host::binaries::Programs;
use pgha_install::host::content::Content;
use pgha_install::host::facts::{DiskFact, Facts, FileFact, StoredBackups, UnitFact};
use pgha_install::host::operation::{Operation, WriteFile};
use pgha_install::preflight;
use pgha_install::roles::{Blueprint, registry};
use pgha_inventory::model::Leaving;

const HOSTS: &str = "hosts = [{ name = 'db1', address = '192.0.2.1', roles = ['postgres', 'zookeeper'] }, \
                     { name = 'backup', address = '192.0.2.2', roles = ['archive'] }]\n[archive]\nkind = 'pgbackrest'\n";
const DEFAULT_S3: &str = "[archive.s3]\nendpoint = 's3.example.com'\nbucket = 'backups'\n";
const S3: &str = "[archive.s3]\nendpoint = 's3.example.com'\nbucket = 'backups'\nencrypt = true\n";
const CREDENTIALS: &str = "s3_access_key = 'hunter1'\ns3_secret_key = 'hunter2'\nrepository_passphrase = 'hunter3'\n";
const CONFIG: &str = "/etc/pgbackrest/pgbackrest.conf";
const MEMBER: usize = 0;
const ARCHIVE_HOST: usize = 1;

fn blueprint(keys: &str, secrets: &str) -> Blueprint {
    let dir = tempfile::tempdir().unwrap();
    let (path, secrets_file) = (dir.path().join("t.toml"), dir.path().join("t.secrets.toml"));
    fs::write(&secrets_file, secrets).unwrap();
    fs::set_permissions(&secrets_file, fs::Permissions::from_mode(0o600)).unwrap();
    let cluster = pgha_inventory::parse("t", &format!("{HOSTS}{keys}")).unwrap();
    let program = || Content::new(Vec::new());
    Blueprint {
        secrets: Secrets::load(&path, &cluster).unwrap(),
        pki: Pki::load(&path, &cluster, &registry::certificates(&cluster)).unwrap(),
        programs: Programs {
            agent: program(),
            guard: program(),
            pghactl: program(),
            machine: None,
            archive_agent: None,
        },
        leaving: Leaving::default(),
        claim: pgha_install::roles::Claim::default(),
        cluster,
    }
}

/// The plan for a host that has nothing but `config` as its `pgbackrest.conf`.
fn plan(blueprint: &Blueprint, host: usize, config: Option<String>) -> HostPlan {
    let files = config.map(|text| (CONFIG.to_owned(), FileFact { text: Some(text), ..FileFact::default() }));
    let host = &blueprint.cluster.hosts[host];
    let facts = Facts { files: files.into_iter().collect(), ..Facts::default() };
    HostPlan::make(blueprint, host, &BTreeMap::from([(host.name.to_string(), facts)])).unwrap()
}

fn files(plan: &HostPlan) -> impl Iterator<Item = &WriteFile> {
    plan.items.iter().filter_map(|item| match &item.change.operation {
        Operation::WriteFile(file) => Some(file),
        _ => None,
    })
}

fn text(plan: &HostPlan, path: &str) -> String {
    let file = files(plan).find(|file| file.path.ends_with(path)).unwrap();
    String::from_utf8(file.content.bytes().to_vec()).unwrap()
}

#[test]
fn the_schedules_reach_systemd_and_the_agent() {
    let default = blueprint("", "");
    let timer = text(&plan(&default, ARCHIVE_HOST, None), "pgha-backup.timer");
    assert!(timer.contains("[Timer]\nOnCalendar=*-*-* 02:30:00\nRandomizedDelaySec=30min\n"), "{timer}");
    assert!(text(&plan(&default, MEMBER, None), "schedule.conf").ends_with("OnCalendar=Sun 05:00\n"));

    let keys = "schedule = ['13:00', '1:00']\nfull_on = ['Sun', 'Wed']\nkeep_days = 30\n\
                [archive.restore_test]\ndays = ['Mon', 'Thu']\ntime = '04:15'\nquery = 'SELECT \"a\"'\n";
    let chosen = blueprint(keys, "");
    let (member, archive) = (plan(&chosen, MEMBER, None), plan(&chosen, ARCHIVE_HOST, None));
    assert!(text(&archive, "pgha-backup.timer").contains("01:00:00\nOnCalendar=*-*-* 13:00:00\nPersistent"));
    assert!(text(&archive, "backup.env").contains("FULL_ON=\"3 7\"\nAGENTS=\"db1=192.0.2.1:8008\""));
    assert!(text(&archive, CONFIG).contains("repo1-retention-full=30\nrepo1-retention-full-type=time\n"));
    assert!(text(&member, "schedule.conf").ends_with("OnCalendar=Mon,Thu 04:15\n"));
    let restore = Config::parse(&text(&member, "/agent.toml")).unwrap().restore;
    assert_eq!((restore.test_query.as_deref(), restore.test_overdue_hours), (Some("SELECT \"a\""), Some(120)));

    let off = plan(&blueprint("restore_test.enabled = false\n", ""), MEMBER, None);
    assert!(off.items.iter().all(|item| item.id != "unit pgha-restore-test.timer"));
    assert!(!text(&off, "/agent.toml").contains("[restore]"));
}

#[test]
fn backups_expire_by_age_unless_the_inventory_counts_them() {
    let config = |keys| text(&plan(&blueprint(keys, CREDENTIALS), ARCHIVE_HOST, None), CONFIG);
    for number in [1, 2] {
        let week = format!("repo{number}-retention-full=7\nrepo{number}-retention-full-type=time\n");
        assert!(config(S3).contains(&week), "{}", config(S3));
    }
    let counted = config("keep_full = 2\n");
    assert!(counted.contains("repo1-retention-full=2\n") && !counted.contains("retention-full-type"), "{counted}");
}

fn with_config(config: &str) -> Facts {
    let file = FileFact { text: Some(config.to_owned()), ..FileFact::default() };
    Facts { files: [(CONFIG.to_owned(), file)].into(), ..Facts::default() }
}

#[test]
fn a_member_archives_to_both_repositories_and_backs_up_into_its_own() {
    let both = blueprint("encrypt = true\n", CREDENTIALS);
    let (member, archive) = (plan(&both, MEMBER, None), plan(&both, ARCHIVE_HOST, None));
    let (config, backups) = (text(&member, CONFIG), text(&member, "/backup.conf"));
    assert!(
        config.contains("repo1-host=192.0.2.2\n") && config.contains("repo3-path=/var/lib/pgbackrest\n"),
        "{config}"
    );
    assert!(backups.contains("repo3-cipher-pass=hunter3\n") && !backups.contains("repo1-"), "{backups}");
    let environment = text(&member, "backup.env");
    assert!(environment.contains("CONFIG=/etc/pgbackrest/backup.conf\n") && environment.contains("\"3=/var/lib/"));
    assert!(text(&archive, "backup.env").contains("\"1=/var/lib/") && !text(&archive, CONFIG).contains("repo3-"));
    let requests = text(&member, "backup-requests.conf");
    assert!(requests.contains("repo101-host=192.0.2.2\n") && requests.contains("repo103-host=192.0.2.1\n"));
    assert!(!serde_json::to_string(&plan(&both, MEMBER, Some(String::new()))).unwrap().contains("hunter"));
}

#[test]
fn the_plan_announces_a_second_repository_with_its_space() {
    let findings = |keys: &str, free_gib: u64| {
        let backups = StoredBackups { ended: vec![jiff::Timestamp::UNIX_EPOCH], archived: None, size: Some(5 << 20) };
        let existing = Facts { backups, ..with_config("repo1-path=/var/lib/pgbackrest\nrepo1-retention-full=2\n") };
        let disks = vec![DiskFact { path: "/var".to_owned(), free: free_gib << 20, target: "/".to_owned() }];
        let all = [("db1".to_owned(), Facts { disks, ..Facts::default() }), ("backup".to_owned(), existing)];
        let findings = preflight::check(&blueprint(keys, ""), &all.into());
        (findings.remarks.join("\n"), findings.refusals.iter().any(|it| it.what.contains("a second repository")))
    };
    let (remarks, is_refused) = findings("", 6);
    for part in [
        "db1: it gets a second repository, repo3",
        "on backup (5.0 GiB), and 6.0 GiB",
        "7 days restorable instead of 2",
    ] {
        assert!(remarks.contains(part) && !is_refused, "{part}: {remarks}");
    }
    assert!(findings("", 4).1);
    let (remarks, is_refused) = findings("second_repository = false\nkeep_full = 2\n", 4);
    assert!(!remarks.contains("repo3") && !remarks.contains("7 days") && !is_refused, "{remarks}");
}

/// The summary and the script of the step that fills the host's repository.
fn copy_step(blueprint: &Blueprint, host: usize, all: [Facts; 2]) -> Option<String> {
    let all = ["db1", "backup"].map(str::to_owned).into_iter().zip(all).collect();
    let plan = HostPlan::make(blueprint, &blueprint.cluster.hosts[host], &all).unwrap();
    let position = |id: &str| plan.items.iter().position(|item| item.id == id);
    let copy = position("command copy-repository")?;
    assert!(Some(copy) < position("command stanza"));
    let Operation::RunScript { summary, script, .. } = &plan.items[copy].change.operation else { return None };
    Some(format!("{summary}: {script}"))
}

#[test]
fn a_new_repository_is_copied_from_one_that_it_can_read_and_hold() {
    let existing = |number: u32| {
        let backups = StoredBackups { ended: vec![jiff::Timestamp::UNIX_EPOCH], archived: None, size: Some(5 << 20) };
        Facts { backups, ..with_config(&format!("repo{number}-path=/var/lib/pgbackrest\n")) }
    };
    let new = |free_gib: u64| {
        let disks = vec![DiskFact { path: "/var".to_owned(), free: free_gib << 20, target: "/".to_owned() }];
        Facts { disks, ..Facts::default() }
    };
    let default = blueprint("", "");
    let step = copy_step(&default, MEMBER, [new(6), existing(1)]).unwrap();
    assert!(step.contains("repo1 on backup (5.0 GiB)") && step.ends_with("--from=1"), "{step}");
    let step = copy_step(&default, ARCHIVE_HOST, [existing(3), new(6)]).unwrap();
    assert!(step.contains("PGBACKREST_REPO3_HOST=192.0.2.1 ") && step.ends_with("--from=3"), "{step}");
    assert_eq!(copy_step(&default, ARCHIVE_HOST, [existing(3), new(4)]), None);
    assert_eq!(copy_step(&default, MEMBER, [new(6), new(6)]), None);
    let uninstalled = Facts { backups: existing(1).backups, ..Facts::default() };
    assert!(copy_step(&default, MEMBER, [new(6), uninstalled]).unwrap().ends_with("--from=1"));

    let staging = format!("/var/lib/pgbackrest/pgha-copy.{}", default.cluster.name);
    let interrupted = || Facts { files: [(staging.clone(), FileFact::default())].into(), ..new(1) };
    assert!(copy_step(&default, MEMBER, [interrupted(), existing(1)]).unwrap().ends_with("--from=1"));
    assert!(copy_step(&default, MEMBER, [interrupted(), new(6)]).unwrap().starts_with("clean up"));

    for (keys, is_copied) in [("encrypt = true\n", true), ("", false)] {
        let blueprint = blueprint(&format!("{keys}{S3}"), CREDENTIALS);
        let member = with_config(&text(&plan(&blueprint, MEMBER, None), CONFIG));
        let step = copy_step(&blueprint, ARCHIVE_HOST, [member, new(6)]);
        assert_eq!(step.is_some_and(|step| step.ends_with("--from=2")), is_copied, "{keys}");
    }
}

#[test]
fn a_new_repository_waits_for_an_unreachable_source_that_is_still_in_the_inventory() {
    let blueprint = blueprint("", "");
    let outcome = |config: &str| {
        let mut facts = with_config(config);
        facts.files.insert(format!("/var/lib/pgbackrest/pgha-copy.{}", blueprint.cluster.name), FileFact::default());
        let all = BTreeMap::from([("db1".to_owned(), facts)]);
        let plan = HostPlan::make(&blueprint, &blueprint.cluster.hosts[MEMBER], &all).unwrap();
        let has = |id: &str| plan.items.iter().any(|item| item.id == format!("command {id}"));
        let remarks = preflight::check(&blueprint, &all).remarks.join("\n");
        (["copy-repository", "stanza", "first-backup"].map(has), remarks.contains("can copy that of backup"))
    };
    assert_eq!(outcome("repo1-host=192.0.2.2\n"), ([false; 3], true));
    assert_eq!(outcome("repo1-host=192.0.2.99\n"), ([true; 3], false));
}

#[test]
fn only_an_existing_bucket_or_a_key_leaves_s3_unencrypted() {
    let keys = "s3_access_key = 'a'\ns3_secret_key = 'b'\n";
    let config = |blueprint: &Blueprint, installed| text(&plan(blueprint, MEMBER, installed), CONFIG);
    let is_encrypted = |config: &str| config.contains("repo2-cipher-type=aes-256-cbc\nrepo2-cipher-pass=");
    let mut default = blueprint(DEFAULT_S3, keys);
    assert!(is_encrypted(&config(&default, None)) && !config(&default, None).contains("cipher-pass=\n"));
    let plain = config(&blueprint(&format!("{DEFAULT_S3}encrypt = false"), keys), None);
    assert!(!is_encrypted(&plain));

    let installed = BTreeMap::from([("db1".to_owned(), with_config(&plain))]);
    assert!(preflight::check(&default, &installed).remarks.iter().any(|it| it.contains("stays unencrypted")));
    let changed = blueprint(&format!("processes = 8\n{DEFAULT_S3}"), keys);
    assert!(!is_encrypted(&config(&changed, Some(plain.clone()))));
    assert!(is_encrypted(&config(&blueprint(&format!("{DEFAULT_S3}path = '/new'"), keys), Some(plain))));

    // A run that ends before its claim has not saved the passphrase, and has encrypted nothing with it.
    let interrupted = BTreeMap::from([("db1".to_owned(), with_config(&config(&default, None)))]);
    assert!(preflight::check(&default, &interrupted).refusals.iter().all(|it| !it.what.contains("passphrase")));

    // After the loss of every host, only the secrets file tells.
    let mut with_passphrase = blueprint(DEFAULT_S3, CREDENTIALS);
    (default.claim.takes_over, with_passphrase.claim.takes_over) = (true, true);
    assert_eq!([&default, &with_passphrase].map(|it| is_encrypted(&config(it, None))), [false, true]);
}

#[test]
fn an_interrupted_run_leaves_pgbackrest_a_matching_certificate_and_key() {
    let blueprint = blueprint("", "");
    for (host, config) in [(MEMBER, CONFIG), (MEMBER, "backup-requests.conf"), (ARCHIVE_HOST, CONFIG)] {
        let plan = plan(&blueprint, host, None);
        let settings = text(&plan, config);
        for option in ["-cert-file=", "-key-file="] {
            assert!(settings.contains(option), "{config} lacks {option}");
            for line in settings.lines().filter(|line| line.contains(option)) {
                assert!(line.ends_with("=/etc/pgbackrest/tls/host.pem"), "{config}: {line}");
            }
        }
        assert_eq!(text(&plan, "host.pem"), [text(&plan, "host.crt"), text(&plan, "host.key")].concat());
        // The configuration of an earlier release names the separate files.
        let order = ["host.pem", config, "host.crt", "host.key"]
            .map(|name| files(&plan).position(|file| file.path.ends_with(name)).unwrap());
        assert!(order.is_sorted(), "{config}: {order:?}");
    }
}

#[test]
fn invalid_values_are_refused() {
    for (keys, cause) in [
        ("schedule = ['25:00']", "`25:00` is not a time of day"),
        ("schedule = []", "archive.schedule is empty"),
        ("full_on = ['Sunday']", "Sunday"),
        ("keep_full = 0", "archive.keep_full cannot be 0"),
        ("keep_full = 2\nkeep_days = 7", "both keep_full and keep_days"),
        ("processes = 0", "archive.processes cannot be 0"),
        ("local = false", "leaves no repository"),
        ("s3 = { endpoint = 'https://s3.example.com', bucket = 'b' }", "invalid archive.s3.endpoint"),
        ("s3 = { endpoint = 'e', bucket = \"b\\nrepo2-type=posix\" }", "invalid archive.s3.bucket"),
        ("s3 = { endpoint = 'e', bucket = 'b', path = '/a/../b' }", "invalid archive.s3.path"),
        ("s3 = { endpoint = 'e', bucket = 'a.b' }", "has a dot"),
        ("s3 = { endpoint = 'e', bucket = 'b', key_type = 'web-id' }", "does not match role and token_file"),
        ("s3 = { endpoint = 'e', bucket = 'b', key_type = 'auto', role = \"a'b\" }", "invalid archive.s3.role"),
        ("s3 = { endpoint = 'e', bucket = 'b', token_file = '/tmp/t' }", "invalid archive.s3.token_file"),
        ("restore_test.database = 'app'", "a database but no query"),
    ] {
        let error = pgha_inventory::parse("t", &format!("{HOSTS}{keys}")).unwrap_err().to_string();
        assert!(error.contains(cause), "{keys}: {error}");
    }
}

#[test]
fn s3_is_repo2_even_if_it_is_alone() {
    let alone = blueprint(&format!("local = false\n{S3}"), CREDENTIALS);
    for host in [MEMBER, ARCHIVE_HOST] {
        let config = text(&plan(&alone, host, None), CONFIG);
        assert!(config.contains("repo2-cipher-pass=hunter3\n") && !config.contains("repo1-"), "{config}");
        assert_eq!(config.contains("archive-async=y"), host == MEMBER);
    }
    assert!(text(&plan(&alone, ARCHIVE_HOST, None), "backup.env").contains("REPOSITORIES=\"2=s3\""));
}

#[test]
fn s3_credentials_are_required_and_never_shown() {
    let is_refused = |secrets| {
        let refusals = preflight::check(&blueprint(S3, secrets), &BTreeMap::new()).refusals;
        refusals.iter().any(|refusal| refusal.what.contains("s3_secret_key"))
    };
    assert_eq!(["", "s3_secret_key = \"a\\nb\"", CREDENTIALS].map(is_refused), [true, true, false]);
    let (without, with) = (blueprint("", ""), blueprint(S3, CREDENTIALS));
    let config = |blueprint| Some(text(&plan(blueprint, MEMBER, None), CONFIG));
    for plan in [plan(&with, MEMBER, config(&without)), plan(&without, MEMBER, config(&with))] {
        let shown = serde_json::to_string(&plan).unwrap();
        assert!(shown.contains("repo2-s3-key-secret=…") && !shown.contains("hunter"), "{shown}");
        for file in files(&plan).filter(|file| String::from_utf8_lossy(file.content.bytes()).contains("hunter")) {
            assert_eq!((file.path.as_str(), file.access.mode), (CONFIG, 0o640));
        }
    }
}

#[test]
fn temporary_credentials_need_no_access_key() {
    let auto = blueprint(&format!("{S3}key_type = 'auto'\nrole = 'backup'"), "");
    let web = blueprint(&format!("{S3}key_type = 'web-id'\nrole = 'arn:aws:iam::1:role/b'\ntoken_file = '/run/t'"), "");
    for host in [MEMBER, ARCHIVE_HOST] {
        for (blueprint, lines) in [(&auto, "auto\nrepo2-s3-role=backup"), (&web, "web-id")] {
            let config = text(&plan(blueprint, host, None), CONFIG);
            assert!(config.contains(&format!("repo2-s3-key-type={lines}\nrepo2-bundle=y\n")), "{config}");
            let refusals = preflight::check(blueprint, &BTreeMap::new()).refusals;
            assert!(refusals.iter().all(|refusal| !refusal.what.contains("s3_")));
        }
        let wrapper = text(&plan(&web, host, None), "/usr/local/bin/pgbackrest");
        assert!(wrapper.contains("AWS_ROLE_ARN='arn:aws:iam::1:role/b' AWS_WEB_IDENTITY_TOKEN_FILE='/run/t'\n"));
        assert!(text(&plan(&web, host, None), "web-identity.json").contains(r#""token_file":"/run/t""#));
    }
}

#[test]
fn only_new_s3_settings_are_tested() {
    let installed = text(&plan(&blueprint(S3, CREDENTIALS), MEMBER, None), CONFIG);
    let is_tested = |keys: &str, secrets: &str| {
        let plan = plan(&blueprint(keys, secrets), MEMBER, Some(installed.clone()));
        files(&plan).any(|file| file.path == CONFIG && file.check.is_some())
    };
    assert!(!is_tested(&format!("processes = 8\nkeep_full = 5\n{S3}"), CREDENTIALS));
    assert!(is_tested(S3, &CREDENTIALS.replace("hunter2", "other")));
    assert!(is_tested(&format!("{S3}path = '/other'"), CREDENTIALS));
}

/// The member's plan, if the hosts have these files.
fn plan_with(blueprint: &Blueprint, member: &[(&str, &str)], archive_host: &[(&str, &str)]) -> HostPlan {
    let all = [("db1", member), ("backup", archive_host)].map(|(name, files)| {
        let fact = |text: &str| FileFact { text: Some(text.to_owned()), ..FileFact::default() };
        let files = files.iter().map(|&(path, text)| (path.to_owned(), fact(text))).collect();
        (name.to_owned(), Facts { files, ..Facts::default() })
    });
    HostPlan::make(blueprint, &blueprint.cluster.hosts[MEMBER], &BTreeMap::from(all)).unwrap()
}

#[test]
fn the_owner_id_comes_from_the_hosts_and_not_from_the_inventory() {
    let claims = |plan: HostPlan, expected: &str| {
        let item = plan.items.into_iter().find(|item| item.id == "command claim-repository").unwrap();
        let shown = serde_json::to_string(&item.change.operation).unwrap();
        assert!(shown.contains(expected), "{expected}: {shown}");
        assert_eq!(item.change.danger.is_some(), expected.ends_with("any"));
        assert_eq!(item.change.summary.contains("the run stops"), item.change.danger.is_none());
    };
    let mut copy = blueprint(S3, CREDENTIALS);
    assert_ne!(copy.claim.new_id, blueprint(S3, CREDENTIALS).claim.new_id);
    let new = format!("--owner={} --scope=empty", copy.claim.new_id);
    let id = ("/var/lib/pgha-repository/owner", "abc\n");
    let manifest = (pgha_install::host::manifest::PATH, r#"{"installation":"x","cluster":"main","resources":{}}"#);
    claims(plan_with(&copy, &[], &[]), &new);
    // A host that was removed from the owner; a survivor; all members after `destroy`.
    claims(plan_with(&copy, &[], &[id]), &new);
    claims(plan_with(&copy, &[], &[id, manifest]), "--owner=abc ");
    claims(plan_with(&copy, &[id], &[]), "--owner=abc ");
    // An earlier release has installed it with this path, or with another.
    let config = text(&plan(&copy, MEMBER, None), CONFIG);
    claims(plan_with(&copy, &[(CONFIG, config.as_str())], &[]), "--scope=unowned");
    claims(plan_with(&copy, &[(CONFIG, config.replace("=/pgha", "=/pgha2").as_str())], &[]), &new);
    copy.claim.takes_over = true;
    claims(plan_with(&copy, &[], &[]), "--scope=any");
}

#[test]
fn the_agent_is_installed_before_it_checks_s3() {
    for host in [MEMBER, ARCHIVE_HOST] {
        let plan = plan(&blueprint(S3, CREDENTIALS), host, None);
        let position = |path: &str| files(&plan).position(|file| file.path == path).unwrap();
        assert!(position("/usr/local/bin/pgha-agent") < position(CONFIG));
    }
}

const CLONE: &str = "[clone]\ncluster = 'production'\ns3 = { endpoint = 's3.example.com', bucket = 'backups' }\n";

#[test]
fn access_to_the_source_of_a_clone_is_separate_and_temporary() {
    let staging = blueprint(CLONE, "clone_s3_access_key = 'hunter1'\nclone_s3_secret_key = 'hunter2'\n");
    let new = plan_with(&staging, &[], &[]);
    assert!(text(&new, "/clone.conf").contains("repo2-s3-key-secret=hunter2\n"));
    assert!(!text(&new, CONFIG).contains("repo2") && !serde_json::to_string(&new).unwrap().contains("hunter"));
    let position = |id: &str| new.items.iter().position(|item| item.id == id).unwrap();
    assert!(position("command clone") < position("unit pgha-agent.service"));

    let version = format!("{}/PG_VERSION", staging.cluster.data_dir(&staging.cluster.hosts[0]));
    let done = plan_with(&staging, &[(version.as_str(), "15")], &[]);
    let left: Vec<&str> = done.items.iter().map(|item| item.id.as_str()).filter(|id| id.contains("clone")).collect();
    assert_eq!(left, ["file /etc/pgbackrest/clone.source", "file /etc/pgbackrest/clone.isolated"]);
}

#[test]
fn a_clone_is_isolated_before_its_scripts_run_unless_the_inventory_allows_the_network() {
    for (key, is_isolated) in [("", true), ("allow_network = true", false)] {
        let plan = plan_with(&blueprint(&format!("{CLONE}{key}"), ""), &[], &[]);
        let mut earlier = plan.items.iter().take_while(|item| item.id != "command clone");
        assert_eq!(earlier.any(|item| item.id == "file /etc/pgbackrest/clone.isolated"), is_isolated);
    }
}

#[test]
fn an_invalid_clone_is_refused() {
    for (keys, cause) in [
        (format!("{S3}{CLONE}"), "would write to its source's repository"),
        (format!("{CLONE}time = '2026-01-31 12:00:00'"), "invalid clone.time"),
        (CLONE.replace("production", "a/b"), "invalid clone.cluster"),
        (CLONE.replace("backups", "a b"), "invalid clone.s3.bucket"),
    ] {
        let error = pgha_inventory::parse("t", &format!("{HOSTS}{keys}")).unwrap_err().to_string();
        assert!(error.contains(cause), "{keys}: {error}");
    }
}

#[test]
fn no_first_backup_is_planned_while_a_backup_runs() {
    let blueprint = blueprint("", "");
    let host = &blueprint.cluster.hosts[ARCHIVE_HOST];
    let stanza = format!("/var/lib/pgbackrest/archive/{}/archive.info", blueprint.cluster.name.as_str());
    for (unit, state, is_planned) in [
        ("pgha-backup.service", "activating", false),
        ("pgha-backup-full.service", "activating", false),
        ("pgha-backup-full.service", "inactive", true),
    ] {
        let mut facts = Facts::default();
        facts.files.insert(stanza.clone(), FileFact::default());
        facts.units.insert(unit.to_owned(), UnitFact { active: state.to_owned(), ..UnitFact::default() });
        let plan = HostPlan::make(&blueprint, host, &BTreeMap::from([(host.name.to_string(), facts)])).unwrap();
        assert_eq!(plan.items.iter().any(|item| item.id == "command first-backup"), is_planned, "{unit} {state}");
    }
}

#[test]
fn the_archive_host_gets_the_agents_binary_but_no_agent() {
    let plan = plan(&blueprint("", ""), ARCHIVE_HOST, None);
    let position = |name: &str| files(&plan).position(|file| file.path.ends_with(name));
    assert!(position("/usr/local/bin/pgha-agent").unwrap() < position("pgha-backup.service").unwrap());
    assert!(plan.items.iter().all(|item| item.id != "unit pgha-agent.service"));
}

#[test]
fn an_archive_host_of_another_architecture_gets_its_own_binary() {
    let (dir, mut mixed) = (tempfile::tempdir().unwrap(), blueprint("", ""));
    let elf = |machine: char| format!("\x7fELF{}{machine}\0", " ".repeat(14));
    let (amd64, arm) = (elf('\x3e'), elf('\x28'));
    let facts = |machine: &str| {
        BTreeMap::from([("backup".to_owned(), Facts { machine: machine.to_owned(), ..Facts::default() })])
    };
    let is_refused = |blueprint: &Blueprint| {
        let refusals = preflight::check(blueprint, &facts("armv7l")).refusals;
        refusals.iter().any(|refusal| refusal.help.contains("pgha-agent.archive-host"))
    };
    for name in ["pgha-agent", "pgha-guard", "pghactl"] {
        fs::write(dir.path().join(name), &amd64).unwrap();
    }
    mixed.programs = Programs::load(Some(dir.path())).unwrap();
    assert!(is_refused(&mixed));
    fs::write(dir.path().join("pgha-agent.archive-host"), &amd64).unwrap();
    mixed.programs = Programs::load(Some(dir.path())).unwrap();
    assert!(is_refused(&mixed), "the file has the wrong architecture");
    fs::write(dir.path().join("pgha-agent.archive-host"), &arm).unwrap();
    mixed.programs = Programs::load(Some(dir.path())).unwrap();
    assert!(!is_refused(&mixed));
    for (machine, expected) in [("armv7l", arm), ("x86_64", amd64)] {
        let plan = HostPlan::make(&mixed, &mixed.cluster.hosts[ARCHIVE_HOST], &facts(machine)).unwrap();
        assert_eq!(text(&plan, "/usr/local/bin/pgha-agent"), expected);
    }
}
