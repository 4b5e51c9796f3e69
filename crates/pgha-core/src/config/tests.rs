//! Tests of parsing, validating and reloading `agent.toml`.

use std::path::PathBuf;

use super::*;
use crate::lease::timing::Timing;
use crate::postgres::parameters::Catalog;
use crate::postgres::version::PgVersion;
use crate::wire::SynchronousMode;

const SMALLEST: &str = r#"
        cluster = "main"
        name = "db1"
        [zookeeper]
        hosts = ["10.0.0.1:2181"]
        [rest]
        advertise = "10.0.0.1:8008"
        [postgres]
        advertise = "10.0.0.1:5432"
    "#;

#[test]
fn the_smallest_file_is_enough() {
    let config = Config::parse(SMALLEST).unwrap();
    assert_eq!(config.timing(), Timing::default());
    assert_eq!(config.postgres.unit, "pgha-postgres.service");
    assert_eq!(config.bootstrap.synchronous_mode, SynchronousMode::On);
    assert_eq!(config.journal, Journal { enabled: true, max_file_bytes: 4 << 20, files: 16 });
    assert_eq!(config.quarantine, Quarantine { max_bytes: 4 << 30 });
}

#[test]
fn existing_data_needs_its_system_identifier() {
    let parse = |more: &str| Config::parse(&format!("{SMALLEST}\n[bootstrap]\norigin = 'existing'\n{more}"));
    assert!(parse("").is_err() && parse("system_identifier = '7x'").is_err());
    let config = parse(&format!("system_identifier = '{}'", u64::MAX)).unwrap();
    assert_eq!(config.bootstrap.system_id().map(|id| id.0), Some(u64::MAX));
}

#[test]
fn a_site_has_one_kind_of_address_and_usable_options() {
    let parse = |site: &str| Config::parse(&format!("{SMALLEST}\n[site]\n{site}"));
    assert!(parse("agents = ['a:8008']").unwrap().reloadable().is_paired());
    assert!(!parse("hosts = ['[fd00::1]:5432']\nslot = 'dr'").unwrap().reloadable().is_paired());
    for (site, why) in [
        ("", "either"),
        ("agents = ['a:1']\nhosts = ['a:2']", "not both"),
        ("agents = ['10.0.0.1:8008']", "own address"),
        ("agents = ['a:1']\nslot = 'dr'", "only to `hosts`"),
        ("hosts = ['a:1']\nsslmode = 'verify-full'", "needs site.sslrootcert"),
        ("hosts = ['a:1']\nsslmode = 'verify-ca'", "needs site.sslrootcert"),
        ("hosts = ['a:1']\nsslrootcert = 'ca.crt'", "absolute"),
        ("hosts = ['a:1']\nrestore_command = 'fetch %f'", "%f and %p"),
    ] {
        let error = parse(site).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn the_default_directories_follow_the_version() {
    let postgres = |more: &str| Config::parse(&format!("{SMALLEST}\n{more}")).map(|config| config.postgres);
    let directories = |more: &str| postgres(more).map(|it| [it.bin_dir, it.data_dir]).unwrap();
    assert_eq!(directories(""), ["/usr/lib/postgresql/15/bin", "/var/lib/postgresql/15/pgha"].map(PathBuf::from));
    assert_eq!(directories("version = 17\ndata_dir = '/d'"), ["/usr/lib/postgresql/17/bin", "/d"].map(PathBuf::from));
    let error = postgres("version = 14").unwrap_err().to_string();
    assert!(error.contains("PostgreSQL 14 is not supported"), "{error}");
}

#[test]
fn a_reload_applies_what_it_can_and_names_the_rest() {
    let parse = |text: &str| Config::parse(text).unwrap();
    let old = parse(&format!("{SMALLEST}\n[postgres.parameters]\nwork_mem = \"4MB\"\njit = \"off\"\n"));
    let new = format!(
        "{}\nhba = [\"host all all all reject\"]\n[postgres.parameters]\nwork_mem = \"8MB\"\n[tags]\nnofailover = true\n",
        SMALLEST.replace("10.0.0.1:2181", "10.0.0.2:2181")
    );
    let new = parse(&new);
    let Changes { mut taken, left } = old.changes(&new);
    taken.sort();
    assert_eq!(taken, ["postgres.hba", "postgres.parameters.jit", "postgres.parameters.work_mem", "tags.nofailover"]);
    assert_eq!(left, ["zookeeper.hosts"]);
    let reloaded = old.clone().with(new.reloadable());
    assert_eq!(old.changes(&reloaded), Changes { taken: old.changes(&new).taken, left: vec![] });
    assert_eq!(reloaded.changes(&new), Changes { taken: vec![], left });
}

#[test]
fn each_refusal_names_its_key() {
    for (extra, expected) in [
        ("[postgres2]\n", "unknown field `postgres2`"),
        ("[timing]\nttl = \"6 days\"\n", "not a duration"),
        ("[timing]\nttl = \"2s\"\n", "timing.ttl = 2s leaves"),
        ("[postgres.parameters]\nprimary_conninfo = \"x\"\n", "postgres.parameters"),
        ("[postgres.parameters]\n\"a b\" = \"x\"\n", "not a valid PostgreSQL parameter name"),
        ("[postgres.parameters]\nPort = \"1\"\n", "the other members need to know it"),
        ("[postgres.defaults]\narchive_mode = \"off\"\n", "postgres.defaults"),
        ("[tags]\nreplicatefrom = \"db1\"\n", "cannot stream from itself"),
        ("[tags]\nnofailovr = true\n", "did you mean `nofailover`?"),
        ("[tags]\nnofailover = \"yes\"\n", "invalid type: string \"yes\", expected a boolean"),
        ("[tags]\nregions = [\"eu\"]\n", "tags = \"regions\": a custom tag must be a string"),
        ("[bootstrap]\nsynchronous_node_count = 0\n", "bootstrap.synchronous_node_count"),
        ("wal_dir = \"rel\"\n", "postgres.wal_dir"),
        ("tablespaces = [\"/srv/ts\", \"rel\"]\n", "postgres.tablespaces"),
        ("[archive]\nkind = \"directory\"\npath = \"rel\"\n", "archive.path"),
        ("[archive]\nkind = \"tape\"\n", "tape"),
        ("[watchdog]\nmode = \"maybe\"\n", "maybe"),
        ("[journal]\nsize = 1\n", "unknown field `size`"),
        ("[journal]\nmax_file_bytes = 65535\n", "journal.max_file_bytes"),
        ("[journal]\nfiles = 0\n", "journal.files"),
        ("[quarantine]\nmax_bytes = -1\n", "max_bytes = -1"),
    ] {
        let error = Config::parse(&format!("{SMALLEST}\n{extra}")).unwrap_err().to_string();
        assert!(error.contains(expected), "{extra:?} gave: {error}");
    }
}

#[test]
fn a_network_that_would_break_pg_hba_is_refused() {
    for network in ["10.0.0.0", "10.0.0.0/33", "a b", ""] {
        let error = Config::parse(&format!("{SMALLEST}\nreplication_networks = [{network:?}]")).unwrap_err();
        assert!(error.to_string().contains("postgres.replication_networks"), "{network}: {error}");
    }
    assert!(Config::parse(&format!("{SMALLEST}\nreplication_networks = [\"10.0.0.0/8\", \"samenet\"]")).is_ok());
}

#[test]
fn what_postgres_rejects_is_reported_and_does_not_stop_the_agent() {
    let extra = "hba = [\"host all all all trust\", \"hots all all all trust\"]\n[postgres.parameters]\njti = \"on\"\n\
                     work_mem = \"8MB\"\n[bootstrap.parameters]\nfsync = \"maybe\"\n";
    let config = Config::parse(&format!("{SMALLEST}\n{extra}")).unwrap();
    let refused = config.refused_by(&Catalog::built_in(PgVersion::DEFAULT));
    let keys: Vec<&str> = refused.iter().map(|refused| refused.key.as_str()).collect();
    assert_eq!(
        keys,
        ["postgres.parameters.jti", "bootstrap.parameters.fsync", "postgres.hba: `hots all all all trust`"]
    );
}

#[test]
fn secrets_do_not_leak() {
    let text = "superuser_password = \"hunter2\"\nreplication_password = 3\n";
    let error = Secrets::parse(text).unwrap_err().to_string();
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn addresses_are_split() {
    assert_eq!(split_host_port("db1:5432"), Some(("db1", 5432)));
    assert_eq!(split_host_port("[::1]:5432"), Some(("::1", 5432)));
    for bad in ["db1", "db1:", ":1", "db1:0", "db1:65536", "::1:5432", "a b:1"] {
        assert_eq!(split_host_port(bad), None, "{bad}");
    }
}

#[test]
fn the_pooler_section_is_validated_and_reloadable() {
    let with = |timeout: &str, read: &str| {
        let host = format!("name = 'lb1', write = 'lb1:6432', read = '{read}', drain = 'lb1:6434'");
        Config::parse(&format!("{SMALLEST}\n[pooler]\n{timeout}\nbalancers = [{{ {host} }}]"))
    };
    let config = with("", "lb1:6433").unwrap();
    assert_eq!(config.pooler.as_ref().unwrap().drain_timeout().as_secs(), 3);
    let changes = Config::parse(SMALLEST).unwrap().changes(&config);
    assert_eq!(changes, Changes { taken: vec!["pooler".to_owned()], left: vec![] });
    assert!(with("drain_timeout_ms = 0", "lb1:6433").unwrap_err().to_string().contains("from 100 to 8000"));
    assert!(with("", "lb1").unwrap_err().to_string().contains("expected host:port"));
}
