//! The verbs that need no host: `init`, `schema`, `completions`, `man`, and `--version`.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use pgha_inventory::Role;
use pgha_inventory::model::{ClientPath, Cluster};
use serde_json::Value;

/// The exit status, and standard output followed by standard error.
fn run(directory: &Path, arguments: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
    // Without `--postgres`, `init` asks the hosts whose keys it knows. In this home it knows none.
    let output = command.args(arguments.split(' ')).env("HOME", directory).current_dir(directory).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The cluster that `init` describes, and its output.
fn init(arguments: &str) -> (Cluster, String) {
    let directory = tempfile::tempdir().unwrap();
    let (status, output) = run(directory.path(), &format!("init {arguments}"));
    assert_eq!(status, 0, "{output}");
    let text = fs::read_to_string(directory.path().join("inventory.toml")).unwrap();
    (pgha_inventory::parse("inventory.toml", &text).unwrap(), output)
}

fn addresses(count: usize) -> String {
    (1..=count).map(|number| format!("192.0.2.{number}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_number_of_hosts_has_its_layout_and_warnings() {
    for (layout, warnings) in [
        ("db1:pzha", 1),
        ("db1:pha db2:pzha", 1),
        ("db1:pzh db2:pzha db3:pzha", 0),
        ("db1:pzh db2:pzh db3:pzha backup1:a", 0),
        ("db1:pz db2:pz db3:pz lb1:ha lb2:ha", 0),
        ("db1:pz db2:pz db3:pz lb1:h lb2:ha backup1:a", 0),
        ("db1:pz db2:pz db3:pz db4:p lb1:h lb2:ha backup1:a", 0),
        ("db1:pz db2:pz db3:pz db4:pz db5:pz db6:p lb1:h lb2:ha backup1:a", 0),
        ("db1:pa db2:pza app1:h", 1),
        ("db1:pz db2:pza db3:pza app1:h app2:h", 0),
        ("db1:pz db2:pz db3:pz db4:pa backup1:a app1:h", 0),
    ] {
        let applications = layout.matches("app").count();
        let path = match applications {
            0 => "--virtual-ip 192.0.2.100".to_owned(),
            _ => (1..=applications).map(|n| format!("--app-host 192.0.2.20{n}")).collect::<Vec<_>>().join(" "),
        };
        let (cluster, output) =
            init(&format!("--postgres 15 {path} {}", addresses(layout.split(' ').count() - applications)));
        assert_eq!((cluster.haproxy.is_local, cluster.virtual_ip.is_some()), (applications > 0, applications == 0));
        let hosts = cluster.hosts.iter().map(|host| {
            format!("{}:{}", host.name, host.roles.iter().map(|role| &role.as_str()[..1]).collect::<String>())
        });
        assert_eq!(hosts.collect::<Vec<_>>().join(" "), layout);
        assert_eq!(output.matches("warning: ").count(), warnings, "{output}");
        assert!(output.ends_with("pgha-install inventory.toml --accept-host-key\n"));
    }
}

#[test]
fn the_next_command_accepts_host_keys_only_if_one_is_unknown() {
    let known = tempfile::NamedTempFile::new().unwrap();
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxrE4pwpsbPnq9jaTItljR8RIeV7A3icu+N97eQeAHH";
    fs::write(known.path(), format!("192.0.2.1 {key}\n")).unwrap();
    for (hosts, flag) in [("192.0.2.1", ""), ("192.0.2.1 192.0.2.2", " --accept-host-key")] {
        let (_, output) = init(&format!("--postgres 15 --ssh-known-hosts {} {hosts}", known.path().display()));
        assert!(output.ends_with(&format!("pgha-install inventory.toml{flag}\n")), "{output}");
    }
}

#[test]
fn a_list_of_balancers_is_written_only_with_a_warning() {
    let (cluster, output) = init(&format!("--postgres 15 {}", addresses(4)));
    assert_eq!(cluster.client_path(), ClientPath::MultiHost);
    assert!(output.contains("warning: clients must list all balancers") && output.contains("--app-host"), "{output}");
}

#[test]
fn a_host_that_cannot_be_asked_leaves_the_default_version() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let host = silent.local_addr().unwrap();
    let (cluster, output) = init(&host.to_string());
    assert!(cluster.version.major() == 15 && output.contains("its host key is unknown"), "{output}");
    assert!(silent.accept().is_err(), "a host with an unknown key was contacted");
    let (cluster, output) = init(&format!("--accept-host-key {host}"));
    assert!(cluster.version.major() == 15 && output.contains("no answer within"), "{output}");
    assert!(silent.accept().is_ok());
}

#[test]
fn options_and_every_form_of_a_host_reach_the_inventory() {
    let (cluster, _) = init(
        "--name shop --postgres 17 --ssh-user admin --ssh-key /k\"e\\y --database orders --clients 10.0.0.0/8 \
         192.0.2.1 db1=root@192.0.2.2:2222 pg.example.org a.east.example a.west.example",
    );
    let hosts = cluster.hosts.iter().map(|it| format!("{}={}@{}:{}", it.name, it.ssh.user, it.address, it.ssh.port));
    let expected = [
        "db2=admin@192.0.2.1:22",
        "db1=root@192.0.2.2:2222",
        "pg=admin@pg.example.org:22",
        "a.east.example=admin@a.east.example:22",
        "a.west.example=admin@a.west.example:22",
    ];
    assert_eq!(hosts.collect::<Vec<_>>(), expected);
    assert_eq!((cluster.name.as_str(), cluster.version.major()), ("shop", 17));
    assert_eq!(
        (cluster.databases[0].owner.as_str(), cluster.clients[0].to_string().as_str()),
        ("orders", "10.0.0.0/8")
    );
    assert_eq!(cluster.with(Role::Postgres).next().unwrap().ssh.key.as_deref(), Some(Path::new("/k\"e\\y")));
}

#[test]
fn invalid_arguments_write_nothing() {
    let directory = tempfile::tempdir().unwrap();
    for (arguments, message) in [
        ("192.0.2.1 192.0.2.1", "two hosts have the address"),
        ("2001:db8::1 192.0.2.1", "only some hosts have an IPv6 cluster address"),
        ("root@[fe80::1]:22", "link-local"),
        ("db1:ssh", "`ssh` is not an SSH port"),
        ("db1=", "expected [NAME=]"),
        ("a\nb=192.0.2.1", "invalid host name"),
        ("db1 --virtual-ip 192.0.2.9/24", "without a prefix length"),
        ("db1 --virtual-ip 192.0.2.9 --app-host web", "cannot be used with"),
        ("192.0.2.1 --app-host 192.0.2.1", "two hosts have the address"),
        ("db1 --postgres 14", "PostgreSQL 14 is not supported"),
        ("db1 --database postgres", "not a valid database name"),
        ("db1 --clients everyone", "is not a network"),
    ] {
        let version = if arguments.contains("--postgres") { "" } else { "--postgres 15 " };
        let (status, output) = run(directory.path(), &format!("init {version}{arguments}"));
        assert!(status == 2 && output.contains(message), "{arguments}: {status}: {output}");
    }
    let (status, output) = run(directory.path(), "init db1 --postgres 15 --plan");
    assert!(status == 0 && pgha_inventory::parse("plan", &output).is_ok(), "{output}");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn an_existing_file_is_never_replaced() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("mine.toml"), "mine").unwrap();
    let (status, output) = run(directory.path(), "init db1 --postgres 15 --output mine.toml");
    assert!(status == 1 && output.contains("mine.toml already exists"), "{output}");
    assert_eq!(fs::read_to_string(directory.path().join("mine.toml")).unwrap(), "mine");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

/// Validates with the structural keywords that the schema uses.
fn conforms(value: &Value, schema: &Value) -> bool {
    if let Some(allowed) = schema.as_bool() {
        return allowed;
    }
    let list = |keyword: &str| schema[keyword].as_array();
    let has_type = match (schema["type"].as_str(), value) {
        (None, _) | (Some("string"), Value::String(_)) | (Some("boolean"), Value::Bool(_)) => true,
        (Some("integer"), number) => number.is_u64(),
        (Some("array"), Value::Array(items)) => items.iter().all(|item| conforms(item, &schema["items"])),
        (Some("object"), Value::Object(table)) => table.iter().all(|(key, value)| {
            conforms(value, schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]))
        }),
        _ => false,
    };
    has_type
        && schema.get("const").is_none_or(|constant| constant == value)
        && list("enum").is_none_or(|values| values.contains(value))
        && list("required").is_none_or(|keys| keys.iter().all(|key| value.get(key.as_str().unwrap()).is_some()))
        && list("oneOf").is_none_or(|choices| choices.iter().filter(|choice| conforms(value, choice)).count() == 1)
}

#[test]
fn the_schema_accepts_the_examples_and_rejects_mistakes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let schema: Value = serde_json::from_str(&run(root, "schema").1).unwrap();
    let accepts = |text: &str| conforms(&toml::from_str(text).unwrap(), &schema);
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap();
    for example in ["lab", "three-node", "two-node", "vagrant"] {
        assert!(accepts(&read(&format!("../../inventory/{example}.toml"))), "{example}");
    }
    assert!(accepts(&run(root, "init --postgres 15 --plan a root@b:2222 c").1));
    for mistake in ["unknown-key", "unknown-role", "unknown-timing", "missing-roles", "archive-kind", "port-as-text"] {
        assert!(!accepts(&read(&format!("../pgha-inventory/tests/inventory/{mistake}.toml"))), "{mistake}");
    }
    assert!(!accepts("cluster.postgres = 14"));
}

#[test]
fn man_pages_and_completions_cover_the_verbs() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(run(directory.path(), "man pages").0, 0);
    let page = fs::read_to_string(directory.path().join("pages/pgha-install-rotate.1")).unwrap();
    assert!(page.contains(r"\-\-passwords"), "{page}");
    for shell in ["bash", "zsh", "fish"] {
        let (status, script) = run(directory.path(), &format!("completions {shell}"));
        assert!(status == 0 && script.contains("ssh-user"), "{shell}");
    }
}

#[test]
fn the_version_names_the_commit() {
    let (_, version) = run(Path::new("/"), "--version");
    assert!(version.starts_with(concat!("pgha-install ", env!("CARGO_PKG_VERSION"), " (")), "{version}");
    assert!(version.contains("commit"), "{version}");
}
