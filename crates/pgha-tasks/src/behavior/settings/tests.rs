//! A real server whose settings come from every source.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;

use pgha_behavior::settings::parameters::{Comparison, Side};
use pgha_behavior::settings::{Server, Values, environment};
use pgha_commands::Failure;
use pgha_commands::adopt::survey::{FindServer, Postmaster};
use pgha_commands::behavior::settings::ParseSettings;
use pgha_core::postgres::parameters::defaults::DEFAULTS;
use pgha_core::postgres::version::PgVersion;
use tempfile::TempDir;

use crate::adopt::survey::find_server;
use crate::system::program;
use crate::system::user::{self, as_postgres};

const START: &str = r#"initdb --no-sync -U postgres --locale=C -D data
printf '%s\n' "timezone = 'Asia/Tokyo'" "search_path = 'app'" "app.file = 'hunter2'" "include 'more.conf'" >data/postgresql.conf
echo "bytea_output = escape" >data/more.conf
echo "lock_timeout = '1min'" >data/postgresql.auto.conf
LANG=C.UTF-8 PGDATESTYLE=german TOKEN='a b' pg_ctl -w -D data -l log -o "-h '' -k $PWD -c statement_timeout=5min --app.line=1" start
psql -h "$PWD" -U postgres -c "CREATE ROLE app LOGIN" -c "ALTER ROLE postgres SET timezone = 'UTC'""#;

struct Running {
    directory: TempDir,
    bin_dir: PathBuf,
}

impl Running {
    fn sh(&self, script: &str) -> Result<String, Failure> {
        let mut sh = program::new("sh");
        sh.args(["-ec", script]).current_dir(&self.directory).env_clear();
        sh.env("PATH", format!("{}:/usr/bin:/bin", self.bin_dir.display()));
        as_postgres(|| program::run(&mut sh))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _stopped = self.sh("pg_ctl -D data -m immediate stop");
    }
}

fn start() -> (Running, Postmaster) {
    let installed = PgVersion::ALL.iter().map(|it| it.default_bin_dir()).find(|it| it.join("initdb").exists());
    let bin_dir = std::env::var_os("PGHA_POSTGRES_BIN").map(PathBuf::from).or(installed).expect("no PostgreSQL");
    let running = Running { directory: tempfile::tempdir().unwrap(), bin_dir };
    chown(&running.directory, Some(user::postgres().unwrap().uid.as_raw()), None).unwrap();
    running.sh(START).unwrap();
    let postmaster = find_server(&FindServer(running.directory.path().join("data").display().to_string())).unwrap();
    (running, postmaster)
}

fn differences(postmaster: &Postmaster, old: &Server, after: Values, is_upgrade: bool) -> Vec<String> {
    let sides = [Side { host: "db1".to_owned(), before: old.configured(), after }];
    let comparison = Comparison { old, sides: &sides, is_upgrade };
    let questions = comparison.questions().into_iter().collect();
    let answers = super::parse(ParseSettings { bin_dir: postmaster.bin_dir.clone(), questions }).unwrap();
    comparison.differences(&answers.into_iter().collect()).into_iter().map(|it| it.what).collect()
}

#[test]
fn a_synchronous_client_that_is_no_standby_is_found() {
    let (running, postmaster) = start();
    let script = r#"export PGHOST="$PWD" PGUSER=postgres; mkdir wal
        psql -c "ALTER SYSTEM SET synchronous_standby_names = barman" -c "SELECT pg_reload_conf()"
        PGAPPNAME=barman pg_receivewal --synchronous --no-loop -D wal >/dev/null 2>&1 &
        timeout 60 sh -c 'until psql -Atc "SELECT sync_state FROM pg_stat_replication" | grep -qx sync; do psql -c CHECKPOINT; done'"#;
    running.sh(script).unwrap();
    assert_eq!(super::read(&postmaster).unwrap().synchronous_consumers, ["barman"]);
}

#[test]
fn each_source_of_a_setting_counts_and_no_spelling_does() {
    let (running, postmaster) = start();
    let old = super::read(&postmaster).unwrap();
    assert!(old.included.keys().eq(["bytea_output"]) && old.altered.keys().eq(["lock_timeout"]));
    assert_eq!(old.configured()["lc_messages"], "C.UTF-8");
    let all = "on db1, for all roles and databases";
    assert_eq!(
        differences(&postmaster, &old, Values::new(), false),
        [
            format!("app.file would not be set {all}"),
            format!("app.line would not be set {all}"),
            format!("bytea_output would be `hex` instead of `escape` {all}"),
            format!("datestyle would be `ISO, MDY` instead of `German, DMY` {all}"),
            format!("lock_timeout would be `0` instead of `1min` {all}"),
            format!(r#"search_path would be `\"$user\", public` instead of `app` {all}"#),
            format!("statement_timeout would be `0` instead of `5min` {all}"),
            "timezone would be `GMT` instead of `Asia/Tokyo` on db1, for the roles app in the databases postgres"
                .into(),
        ]
    );

    let spelled = "app.file=hunter2 app.line=1 bytea_output=ESCAPE datestyle=german lock_timeout=60s search_path=app \
                   statement_timeout=300s timezone=asia/tokyo array_nulls=yes";
    let carried = spelled.split(' ').filter_map(|it| it.split_once('='));
    let after = DEFAULTS.iter().map(|it| (it.name, it.value)).chain(carried);
    let after: Values = after.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    assert_eq!(differences(&postmaster, &old, after, false), [""; 0], "with pgha's defaults");
    assert_eq!(differences(&postmaster, &old, old.configured(), true), [""; 0], "with each built-in default");

    let root = running.directory.path();
    assert!(super::recall(root).unwrap().is_none());
    super::record(root, &postmaster).unwrap();
    assert_eq!(fs::metadata(super::record_file(root)).unwrap().permissions().mode() & 0o777, 0o600);
    let record = super::recall(root).unwrap().unwrap();
    assert_eq!(record.parameters, old.configured());
    let paths = environment::paths(record.environment.clone());
    let more = paths.iter().cloned().chain([("TNS_ADMIN".to_owned(), format!("{}/none", root.display()))]);
    assert!(paths.len() == 1 && super::find_paths(more.collect()).unwrap() == paths, "{paths:?}");
    let variables = environment::of_operator(record.environment);
    assert!(variables.keys().eq(["PATH", "PGDATESTYLE", "TOKEN"]) && variables["TOKEN"] == "a b", "{variables:?}");
}
