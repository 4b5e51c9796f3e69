//! A real server, and two installations of PostgreSQL that have their own libraries, shared files and home directories.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::PathBuf;

use pgha_behavior::outside::{Answers, Comparison, DATABASE_SQL, Place, Probe, Reference, SERVER_SQL};
use pgha_commands::behavior::outside::{Ask, Carry, Derive, Fetch, Side};
use pgha_core::postgres::version::PgVersion;
use tempfile::TempDir;

use super::{ask, carry, derive, fetch};
use crate::system::program;
use crate::system::user::{self, as_postgres};

/// PostgreSQL finds its directories relative to its programs, which therefore are copies.
const INSTALL: &str = r#"
mkdir root home etc tools && cp -Rs --parents $("$0/pg_config" --bindir --sharedir --pkglibdir) root
for program in postgres initdb pg_config pg_ctl; do cp --remove-destination "$0/$program" "root$0"; done"#;

struct Host {
    side: Side,
    directory: TempDir,
}

impl Host {
    fn new() -> Self {
        let (directory, owner) = (tempfile::tempdir().unwrap(), user::postgres().unwrap());
        chown(&directory, Some(owner.uid.as_raw()), Some(owner.gid.as_raw())).unwrap();
        let installed = PgVersion::ALL.iter().map(|it| it.default_bin_dir()).find(|it| it.join("initdb").exists());
        let bin = std::env::var_os("PGHA_POSTGRES_BIN").map(PathBuf::from).or(installed).expect("no PostgreSQL");
        let (bin, root) = (bin.canonicalize().unwrap(), directory.path().display().to_string());
        as_postgres(|| program::run(program::new("sh").args(["-ec", INSTALL]).arg(&bin).current_dir(&root))).unwrap();
        let environment = [("HOME", "home"), ("PGSYSCONFDIR", "etc"), ("PATH", "tools:/usr/bin:/bin")];
        let environment = environment.map(|(name, path)| (name.to_owned(), format!("{root}/{path}"))).into();
        Self {
            side: Side { bin_dir: format!("{root}/root{}", bin.display()).into(), port: 5432, environment },
            directory,
        }
    }

    /// In its directory, with `$share` and `$lib`.
    fn sh(&self, script: &str, input: &str) -> String {
        let script = format!(
            "export PATH={}:$PATH PGHOST=$PWD PGPORT=5439 PGUSER=postgres
            share=$(pg_config --sharedir) lib=$(pg_config --pkglibdir); {script}",
            self.side.bin_dir.display()
        );
        let mut sh = program::new("sh");
        sh.args(["-ec", &script]).envs(&self.side.environment).current_dir(&self.directory);
        program::text(&as_postgres(|| program::feed(&mut sh, input.as_bytes())).unwrap())
    }

    fn sql(&self, sql: &str) -> String {
        self.sh("psql -XqAt -v ON_ERROR_STOP=1", sql)
    }

    /// The role `remote` needs the password `hunter2`.
    fn serve(&self, settings: &str, sql: &str) {
        let start = r#"initdb --no-sync -U postgres -E UTF8 --no-locale data; cat >>data/postgresql.conf
            printf 'local all remote scram-sha-256\nlocal all all trust\n' >data/pg_hba.conf
            pg_ctl -D data -l log -w start -o "-F -h '' -k $PWD""#;
        self.sh(start, settings);
        self.sql(&format!("CREATE ROLE remote LOGIN PASSWORD 'hunter2'; {sql}"));
    }

    fn answers(&self, probes: Vec<Probe>) -> Answers {
        let request = Ask(self.side.clone(), probes);
        let answers = ask(&request).unwrap();
        request.1.into_iter().zip(answers).collect()
    }

    fn comparison(&self) -> Comparison {
        let rows = self.sql(&format!("SET search_path = pg_catalog; {SERVER_SQL}{DATABASE_SQL}"));
        let references = rows.lines().map(|row| serde_json::from_str::<Reference>(row).unwrap()).collect();
        let data_dir = self.directory.path().join("data");
        let questions = derive(&Derive { side: self.side.clone(), data_dir, references }).unwrap();
        let old =
            self.answers(questions.iter().map(|it| it.probe.clone()).collect::<BTreeSet<_>>().into_iter().collect());
        Comparison { questions, old, is_upgrade: false, keeps_old_host: false, allows_other_collation_versions: false }
    }

    /// A line for each, with `!` after the name of a fatal one.
    fn differences(&self, comparison: &Comparison) -> Vec<String> {
        let found = comparison.differences("new", &self.answers(comparison.probes()), &[]);
        found.iter().map(|it| format!("{}{} {}", it.name, if it.is_fatal { "!" } else { "" }, it.what)).collect()
    }

    /// Returns the names of the files.
    fn take_files(&self, old: &Self, comparison: &Comparison) -> Vec<String> {
        let mut names = Vec::new();
        for (probe, answer) in self.answers(comparison.files()) {
            if let (Probe::File(place), true) = (probe, answer.is_err_and(|it| it.is_missing)) {
                let file = fetch(&Fetch(old.side.clone(), place)).unwrap().unwrap();
                names.push(carry(&Carry(self.side.clone(), file)).unwrap().file_name().unwrap().display().to_string());
            }
        }
        names
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.sh("[ ! -e data/postmaster.pid ] || pg_ctl -D data -m immediate stop", "");
    }
}

/// Each difference has its name and contains its text.
#[track_caller]
fn assert_found(found: &[String], expected: &[(&str, &str)]) {
    let fits =
        |(line, (name, text)): (&String, &(&str, &str))| line.starts_with(&format!("{name} ")) && line.contains(text);
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(fits), "{found:#?}");
}

#[test]
fn dictionaries_and_abbreviations_are_carried_but_never_overwritten() {
    let (old, new) = (Host::new(), Host::new());
    old.sh(
        r"cd $share/tsearch_data; echo 'pg postgres' >own.syn; chmod 640 own.syn; echo 'pg pg : pg' >jobs.ths
        echo der >mine.stop; echo 'a b' >unused.syn; cp -L ispell_sample.dict spell.dict; cp -L ispell_sample.affix spell.affix
        cd ../timezonesets; printf '@INCLUDE Default\n@INCLUDE Inner\n' >Outer; echo 'XYZT 3600' >Inner",
        "",
    );
    old.serve(
        "",
        "CREATE TEXT SEARCH DICTIONARY syn (template = synonym, synonyms = own);
        CREATE TEXT SEARCH DICTIONARY ths (template = thesaurus, dictfile = jobs, dictionary = public.syn);
        CREATE TEXT SEARCH DICTIONARY spell (template = ispell, dictfile = spell, afffile = spell);
        ALTER TEXT SEARCH DICTIONARY german_stem (stopwords = mine);
        ALTER ROLE remote SET timezone_abbreviations = 'Outer'",
    );
    let comparison = old.comparison();
    assert!(comparison.old.values().all(Result::is_ok), "{:#?}", comparison.old.values());
    let expected = [
        ("abbreviations:Outer", "invalid value"),
        ("dictionary:postgres.pg_catalog.german_stem", "mine.stop"),
        ("dictionary:postgres.public.spell", "spell.dict"),
        ("dictionary:postgres.public.syn", "own.syn"),
        ("dictionary:postgres.public.ths", "No such file"),
    ];
    assert_found(&new.differences(&comparison), &expected);

    let carried = ["Inner", "Outer", "jobs.ths", "mine.stop", "own.syn", "spell.affix", "spell.dict"];
    assert_eq!(new.take_files(&old, &comparison), carried);
    assert_eq!(new.sh("stat -c %a $share/tsearch_data/own.syn", ""), "640");
    assert_found(&new.differences(&comparison), &[]);

    new.sh("echo 'pg other' >$share/tsearch_data/own.syn; echo '# a comment' >>$share/timezonesets/Inner", "");
    assert_eq!(new.take_files(&old, &comparison), [""; 0]);
    let other = "has another content in tsearch_data/own.syn";
    let expected = [("dictionary:postgres.public.syn", other), ("dictionary:postgres.public.ths", other)];
    assert_found(&new.differences(&comparison), &expected);
}

#[test]
fn libraries_must_load_and_have_their_functions() {
    let (old, new) = (Host::new(), Host::new());
    old.serve(
        "shared_preload_libraries = 'pg_stat_statements, \"auto_explain\"'\nwal_level = logical",
        "CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION unaccent;
        ALTER ROLE remote SET session_preload_libraries = passwordcheck, absent;
        SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')",
    );
    let mut comparison = old.comparison();
    assert_found(&new.differences(&comparison), &[]);
    new.sh(
        "cd $lib; rm auto_explain.so passwordcheck.so test_decoding.so $share/extension/hstore.control; ln -sf cube.so citext.so",
        "",
    );
    new.sh("cd $share/extension; rm unaccent--*; sed -i /default_version/s/1.1/0.9/ unaccent.control", "");
    new.sh(r"sed -i 's/^ä.*/ä\tae/' $share/tsearch_data/unaccent.rules", "");
    comparison.is_upgrade = true;
    let expected = [
        ("dictionary:postgres.public.unaccent", "has another rule for ä"),
        ("extension:hstore!", "no control file"),
        ("extension:unaccent", "lacks the version 1.1"),
        ("library:auto_explain!", "No such file"),
        ("library:citext!", "lacks the function citext_"),
        ("library:passwordcheck!", "No such file"),
        ("library:test_decoding!", "No such file"),
    ];
    assert_found(&new.differences(&comparison), &expected);
}

#[test]
#[ignore = "compiles two locales"]
fn locales_must_exist_and_sort_alike() {
    let (mut old, mut new) = (Host::new(), Host::new());
    for host in [&mut old, &mut new] {
        let path = host.directory.path().join("etc").display().to_string();
        host.side.environment.insert("LOCPATH".to_owned(), path);
    }
    old.sh("localedef -i de_DE -f UTF-8 etc/xx_XX.utf8", "");
    old.serve(
        "lc_monetary = 'xx_XX.utf8'",
        "CREATE DATABASE app TEMPLATE template0 LOCALE 'xx_XX.utf8'; CREATE COLLATION own (locale = 'xx_XX.utf8')",
    );
    let comparison = old.comparison();
    let expected = [("collation:xx_XX.utf8", "fails"), ("locale:xx_XX.utf8!", "fails")];
    assert_found(&new.differences(&comparison), &expected);
    new.sh("localedef -i sv_SE -f UTF-8 etc/xx_XX.utf8", "");
    let expected = [("collation:xx_XX.utf8", "another sort order"), ("locale:xx_XX.utf8", "has another")];
    assert_found(&new.differences(&comparison), &expected);
}

#[test]
#[ignore = "needs PL/Python and PL/Perl"]
fn imported_modules_must_be_found_in_the_servers_environment() {
    let (mut old, mut new) = (Host::new(), Host::new());
    for host in [&mut old, &mut new] {
        let path = host.directory.path().join("etc").display().to_string();
        host.side.environment.extend(["PYTHONPATH", "PERL5LIB"].map(|name| (name.to_owned(), path.clone())));
    }
    old.sh("cd etc; mkdir Own; echo '1;' >Own/Tool.pm; echo 'x = 1' | tee first.py >second.py", "");
    old.serve(
        "",
        "CREATE EXTENSION plpython3u; CREATE EXTENSION plperlu;
        CREATE FUNCTION p() RETURNS void LANGUAGE plpython3u AS 'import json, first as f\nfrom second import x\nimport absent';
        CREATE FUNCTION q() RETURNS void LANGUAGE plperlu AS 'use strict; use Own::Tool;'",
    );
    let comparison = old.comparison();
    let expected = [
        ("module:plperlu.Own::Tool", "Own/Tool.pm"),
        ("module:plpython3u.first", "No module named 'first'"),
        ("module:plpython3u.second", "No module named 'second'"),
    ];
    assert_found(&new.differences(&comparison), &expected);
    assert_found(&old.differences(&comparison), &[]);
}

#[test]
fn time_zones_are_found_in_parameters_and_expressions() {
    let old = Host::new();
    old.serve(
        "timezone = 'Europe/Berlin'\nlog_timezone = 'UTC'",
        "ALTER DATABASE postgres SET timezone = 'Asia/Tokyo';
        CREATE TABLE t (at timestamptz, city text DEFAULT 'Europe/Paris'); CREATE INDEX ON t ((at AT TIME ZONE 'america/lima'));
        CREATE FUNCTION f() RETURNS timestamp LANGUAGE plpgsql AS $$BEGIN RETURN now() AT TIME ZONE 'Africa/Cairo'; END$$",
    );
    let comparison = old.comparison();
    let zones = comparison.questions.iter().filter(|it| it.kind == pgha_behavior::outside::Kind::Timezone);
    let offsets = |probe| comparison.old[probe].as_ref().unwrap()["UTC offset in 2020"].clone();
    let zones: Vec<_> = zones.map(|it| (it.subject.as_str(), offsets(&it.probe))).collect();
    let names: BTreeSet<_> = zones.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["Africa/Cairo", "America/Lima", "Asia/Tokyo", "Europe/Berlin", "UTC"].into());
    assert_eq!(zones.iter().map(|(_, offsets)| offsets).collect::<BTreeSet<_>>().len(), names.len());
}

#[test]
fn connections_get_their_files_and_the_rest_is_named() {
    let (old, mut new) = (Host::new(), Host::new());
    new.side.environment.insert("PGSERVICEFILE".to_owned(), "/dev/null".to_owned());
    old.sh(
        r"printf '[far]\nhost=%s\nport=5439\ndbname=postgres\n' $PWD >home/.pg_service.conf; echo 1 >rows.csv
        ln -s /bin/cat tools/feed; umask 077; echo '*:*:*:remote:hunter2' >home/.pgpass
        mkdir home/.postgresql; echo pem >home/.postgresql/root.crt",
        "",
    );
    let (root, listener) = (old.directory.path().display(), TcpListener::bind("127.0.0.1:0").unwrap());
    let port = listener.local_addr().unwrap().port();
    let sql = format!(
        "CREATE EXTENSION postgres_fdw; CREATE EXTENSION file_fdw; CREATE FOREIGN DATA WRAPPER other;
        CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (service 'far', fetch_size '9');
        CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (user 'remote', password 'hunter2', password_required 'false');
        CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{root}');
        CREATE USER MAPPING FOR PUBLIC SERVER own OPTIONS (password 'x');
        CREATE SERVER sly FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{root}', port '5439', dbname 'postgres', sslcrl '{root}/log');
        ALTER SERVER sly OWNER TO remote; CREATE USER MAPPING FOR remote SERVER sly OPTIONS (user 'remote');
        CREATE SERVER tcp FOREIGN DATA WRAPPER other OPTIONS (host '127.0.0.1', port '{port}');
        CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
        CREATE FOREIGN TABLE csv (n int) SERVER files OPTIONS (filename '{root}/rows.csv');
        CREATE FOREIGN TABLE piped (n int) SERVER files OPTIONS (program 'echo 1 | feed');
        CREATE SUBSCRIPTION sub CONNECTION 'host={root} port=5439 user=remote dbname=postgres' PUBLICATION p WITH (connect = false);
        ALTER SUBSCRIPTION sub ENABLE"
    );
    old.serve("max_logical_replication_workers = 0", &sql);
    let comparison = old.comparison();
    let logins = comparison.old.iter().filter(|(probe, answer)| matches!(probe, Probe::Login(_)) && answer.is_ok());
    assert_eq!(logins.count(), 3, "{:#?}", comparison.old.values());
    assert!(!comparison.files().iter().any(|it| matches!(it, Probe::File(Place::Absolute(_)))));
    let pending =
        comparison.files().into_iter().filter_map(|it| if let Probe::File(place) = it { Some(place) } else { None });
    let planned = comparison.differences("new", &new.answers(comparison.probes()), &pending.collect::<Vec<_>>());
    assert_eq!(planned.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["foreign-table:postgres.public.piped"]);

    assert_eq!(new.take_files(&old, &comparison), [".pgpass", "root.crt", "pg_service.conf"]);
    for (path, mode) in [("home/.pgpass", 0o600), ("home/.postgresql", 0o700), ("etc/pg_service.conf", 0o600)] {
        let found = new.directory.path().join(path).metadata().unwrap();
        assert_eq!((found.permissions().mode() & 0o777, found.uid()), (mode, user::postgres().unwrap().uid.as_raw()));
    }
    let piped = ("foreign-table:postgres.public.piped", "cannot find the program feed");
    assert_found(&new.differences(&comparison), &[piped]);

    drop(listener);
    fs::remove_file(old.directory.path().join("rows.csv")).unwrap();
    new.sh("echo '*:*:*:remote:hunter3' >home/.pgpass; sed -i s/=postgres/=template1/ etc/pg_service.conf", "");
    let expected = [
        ("foreign-server:postgres.far", "has another dbname in the service far"),
        ("foreign-server:postgres.tcp", "Connection refused"),
        ("foreign-table:postgres.public.csv", "rows.csv"),
        piped,
        ("subscription:postgres.sub", "password authentication failed"),
    ];
    let found = new.differences(&comparison);
    assert_found(&found, &expected);
    assert!(!found.concat().contains("hunter"));
}
