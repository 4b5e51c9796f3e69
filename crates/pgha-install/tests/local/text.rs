//! An operator's text stays text in every generated file and command, or is refused with its place.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use pgha_core::config::{self, Config};
use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::Secrets;
use pgha_install::engine::plan::HostPlan;
use pgha_install::host::binaries::Programs;
use pgha_install::host::content::Content;
use pgha_install::host::facts::{DataDir, Facts, FileFact};
use pgha_install::host::operation::Operation;
use pgha_install::preflight;
use pgha_install::roles::{Blueprint, registry};
use pgha_inventory::model::{Cluster, Leaving};

/// Each is special to a shell, TOML, systemd, a template, an INI file or a password file.
const SPECIAL: [&str; 9] =
    ["s3c#r e\"t", "it's", "a\\", "$(x) `y`;*", "100%h %", "{{ x }}", "a:b=[c]", "pä\u{7f}ß\t€", "two\nlines"];

/// Encrypted with the passphrase itself.
const INFO: &str = "archive/main/archive.info";

const SECRETS: &str = "/etc/pgha/secrets.toml";

const HOST: &str = "[[hosts]]\nname = 'a'\naddress = '10.0.0.1'\nroles = ['postgres', 'zookeeper', 'archive']\n";

/// Puts `text` in the place of `@`, as a TOML string.
fn fill(template: &str, text: &str) -> String {
    template.replace('@', &toml::Value::from(text).to_string())
}

fn blueprint(cluster: Cluster, inventory: &Path) -> Blueprint {
    let program = || Content::new(Vec::new());
    Blueprint {
        secrets: Secrets::load(inventory, &cluster).unwrap(),
        pki: Pki::load(inventory, &cluster, &registry::certificates(&cluster)).unwrap(),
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

/// Whether the preflight has a refusal, and whether it has a remark, that mentions `word`, on a host with these files.
fn verdict(blueprint: &Blueprint, has: &[&str], word: &str) -> (bool, bool) {
    let private = FileFact { owner: "postgres".to_owned(), mode: 0o700, ..FileFact::default() };
    let files = has.iter().map(|path| ((*path).to_owned(), private.clone())).collect();
    let found = preflight::check(blueprint, &[("a".to_owned(), Facts { files, ..Facts::default() })].into());
    (found.refusals.iter().any(|it| it.what.contains(word)), found.remarks.iter().any(|it| it.contains(word)))
}

/// The files that a new host gets.
fn files(cluster: Cluster, inventory: &Path, facts: Facts) -> BTreeMap<String, String> {
    let blueprint = blueprint(cluster, inventory);
    let plan = HostPlan::make(&blueprint, &blueprint.cluster.hosts[0], &[("a".to_owned(), facts)].into()).unwrap();
    let written = plan.items.into_iter().filter_map(|item| match item.change.operation {
        Operation::WriteFile(file) => Some((file.path, String::from_utf8(file.content.bytes().to_vec()).unwrap())),
        _ => None,
    });
    written.collect()
}

fn assert_refused(template: &str, text: &str) {
    let inventory = fill(template, text);
    let Err(error) = pgha_inventory::parse("t.toml", &inventory) else { panic!("accepted:\n{inventory}") };
    assert!(error.to_string().contains("t.toml:"), "no place in:\n{error}");
}

#[test]
fn what_reaches_a_command_unquoted_is_refused() {
    let with_host = |line: &str| format!("{line}\n{HOST}");
    let archive = with_host("archive = { kind = 'directory', path = @ }").replace(", 'archive'", "");
    let paths = [with_host("postgres.tablespaces = [@]"), with_host("postgres.wal_dir = @"), archive];
    for template in &paths {
        assert!(pgha_inventory::parse("t", &fill(template, "/srv/a")).is_ok(), "{template}");
        for text in SPECIAL {
            assert_refused(template, &format!("/srv/{text}"));
        }
        for path in ["/usr", "/srv/../etc", "/home/wal", "/tmp/wal", "/var/lib/pgha"] {
            let cluster = pgha_inventory::parse("t", &fill(template, path)).unwrap();
            let (blueprint, word) = (blueprint(cluster, Path::new("/nowhere/t.toml")), format!("`{path}`"));
            assert_eq!(verdict(&blueprint, &[SECRETS], &word), (true, false), "{path}");
            assert_eq!(verdict(&blueprint, &[SECRETS, path], &word), (false, true), "{path}");
        }
    }
    let words: [(&str, &str, &[&str]); 9] = [
        ("cluster.name = @", "shop", &["global"]),
        ("cluster.operators = [@]", "%dba", &[]),
        ("cluster.watchdog_device = @", "/dev/watchdog1", &[]),
        ("postgres.packages = [@]", "g++", &[]),
        ("postgres.locales = [@]", "de_DE.utf8", &["--purge.x"]),
        ("postgres.clients = [@]", "10.0.0.0/8", &[]),
        ("postgres.parameters = { @ = 1 }", "my.note", &["my.täg", "a.b.c"]),
        ("postgres.superuser = [@]", "samenet", &[]),
        ("rest.allowlist = [@]", "10.0.0.0/8", &[]),
    ];
    for (line, good, bad) in words {
        assert!(pgha_inventory::parse("t", &fill(&with_host(line), good)).is_ok(), "{line}");
        for text in SPECIAL.iter().chain(bad) {
            assert_refused(&with_host(line), text);
        }
    }
    let of_host = [HOST.replace("'a'", "@"), HOST.replace("'10.0.0.1'", "@"), format!("{HOST}cluster_address = @")];
    for (template, text) in of_host.iter().flat_map(|template| SPECIAL.map(|text| (template, text))) {
        assert_refused(template, text);
    }
}

#[test]
fn lists_that_a_release_accepted_still_load_and_instruct_nothing() {
    let lists = "postgres.packages = ['--purge', 'openssh-server-', '..', 'g++']\ncluster.operators = ['%']\n\
                 postgres.clients = ['10.0.0.0/+8']";
    let cluster = pgha_inventory::parse("t", &format!("{lists}\n{HOST}")).unwrap();
    assert_eq!(cluster.remarks.iter().filter(|remark| remark.contains("is ignored")).count(), 4);
    assert_eq!([cluster.packages, cluster.operators].concat(), ["g++"]);
    assert_eq!(cluster.clients[0].to_string(), "10.0.0.0/8");
}

#[test]
fn parameters_and_tags_reach_the_agent_unchanged() {
    let template =
        format!("postgres.parameters = {{ log_line_prefix = @, 'my.note' = @ }}\n{HOST}tags = {{ note = @ }}");
    for text in SPECIAL {
        if text.contains('\n') {
            assert_refused(&template, text);
            continue;
        }
        let cluster = pgha_inventory::parse("t", &fill(&template, text)).unwrap();
        let files = files(cluster, Path::new("/nowhere/t.toml"), Facts::default());
        let config = Config::parse(&files["/etc/pgha/agent.toml"]).unwrap();
        assert_eq!(config.postgres.parameters.values().collect::<Vec<_>>(), [text; 2]);
        assert_eq!(config.tags.own["note"], text);
    }
}

#[test]
fn passwords_reach_the_agent_and_pgbackrest_unchanged() {
    let cluster =
        pgha_inventory::parse("t", &format!("archive = {{ kind = 'pgbackrest', encrypt = true }}\n{HOST}")).unwrap();
    let keys =
        ["superuser_password", "replication_password", "rewind_password", "app_password", "repository_passphrase"];
    let dir = tempfile::tempdir().unwrap();
    let (inventory, file) = (dir.path().join("t.toml"), dir.path().join("t.secrets.toml"));
    let set = |keys: &[&str], text| {
        fs::write(&file, keys.iter().map(|key| fill(&format!("{key} = @\n"), text)).collect::<String>()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    };
    for (key, text) in keys.into_iter().flat_map(|key| ["", "two\nlines", "cr\r", "nul\0"].map(|text| (key, text))) {
        set(&[key], text);
        let blueprint = blueprint(cluster.clone(), &inventory);
        assert_eq!(verdict(&blueprint, &[], key), (true, false), "{key}");
        assert_eq!(verdict(&blueprint, &[SECRETS], key), (false, true), "{key}");
        assert_eq!(verdict(&blueprint, &[], "two\n"), (false, false));
    }
    for text in SPECIAL.into_iter().filter(|text| !text.contains('\n')) {
        set(&[&keys[..], &["rest_username", "rest_password"]].concat(), text);
        let files = files(cluster.clone(), &inventory, Facts::default());
        let got = config::Secrets::parse(&files["/etc/pgha/secrets.toml"]).unwrap();
        let got = [
            got.superuser_password,
            got.replication_password,
            got.rewind_password,
            got.rest_username,
            got.rest_password,
        ];
        assert_eq!(got, [text; 5]);

        // What OpenSSL has encrypted with this passphrase, pgBackRest decrypts with the generated file.
        let repository = tempfile::tempdir().unwrap();
        fs::create_dir_all(repository.path().join("archive/main")).unwrap();
        fs::write(repository.path().join("plain"), "readable").unwrap();
        fs::write(repository.path().join("conf"), &files["/etc/pgbackrest/pgbackrest.conf"]).unwrap();
        let mut openssl = Command::new("openssl");
        openssl.args(["enc", "-aes-256-cbc", "-md", "sha1", "-in", "plain", "-out", INFO, "-pass", "env:PASS"]);
        assert!(openssl.env("PASS", text).current_dir(&repository).output().unwrap().status.success());
        let path = repository.path().display();
        let arguments =
            [format!("--config={path}/conf"), format!("--repo1-path={path}"), "repo-get".into(), INFO.into()];
        let Some(said) = output(Command::new("pgbackrest").args(arguments)) else { continue };
        assert_eq!(said, "readable", "{text}");
    }
}

/// The data directory can be a link to any path.
#[test]
fn systemd_reads_the_path_of_a_linked_data_directory() {
    for text in SPECIAL.into_iter().filter(|text| !text.contains(['\n', '\t'])) {
        let data_dir = Some(DataDir { path: format!("/mnt/{text}/data"), mount_owner: String::new() });
        let cluster = pgha_inventory::parse("t", HOST).unwrap();
        let files = files(cluster, Path::new("/nowhere/t.toml"), Facts { data_dir, ..Facts::default() });
        let dir = tempfile::tempdir().unwrap();
        let unit = dir.path().join("t.service");
        let places = &files["/etc/systemd/system/pgha-agent.service.d/places.conf"];
        fs::write(&unit, format!("{places}\nExecStart=/bin/true\n")).unwrap();
        let mut verify = Command::new("systemd-analyze");
        let Some(said) = output(verify.arg("verify").arg(unit).env("SYSTEMD_LOG_LEVEL", "debug")) else { return };
        for line in [format!("RequiresMountsFor: /mnt/{text} ("), format!("ReadWritePaths: -/mnt/{text}\n")] {
            assert!(said.contains(&line), "{line}\n{places}");
        }
    }
}

#[test]
fn an_operators_name_is_no_keyword_of_sudo() {
    let cluster =
        pgha_inventory::parse("t", &format!("cluster.operators = ['bob', '%dba', 'ALL', 'EVE']\n{HOST}")).unwrap();
    let files = files(cluster, Path::new("/nowhere/t.toml"), Facts::default());
    assert!(files["/etc/sudoers.d/pgha"].contains("\nbob, %dba, \"ALL\", \"EVE\" ALL = (root)"));
}

/// Standard output; `None` if the program is not installed.
fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok();
    assert!(output.is_some() || std::env::var_os("PGHA_TEST_ALL").is_none(), "cannot run {command:?}");
    Some(String::from_utf8_lossy(&output?.stdout).into_owned())
}
