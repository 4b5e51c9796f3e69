//! What a successful `pg_upgrade` and the updates of extensions have warned of. Neither would repeat it, so a file in the new data
//! directory keeps it for the report until the upgrade is finished.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use pgha_core::upgrade::Concern;
use pgha_host::files;
use pgha_postgres::system::file::{at, read_json};

use super::concerns::concern::warning;
use super::layout::WARNINGS;

/// What `pg_upgrade` prints about things that pgha does itself, each by the start of its first line and a part of its last.
const ROUTINE: [(&str, &str); 7] = [
    ("If pg_upgrade fails after this point", "before continuing."),
    ("Performing ", "---"),
    ("Upgrade Complete", "---"),
    ("If you want to start the old cluster", "has been started."),
    ("Checking for extension updates", "these extensions."),
    ("Optimizer statistics are not transferred", "delete_old_cluster.sh"),
    ("Some statistics are not transferred", "delete_old_cluster.sh"),
];
/// Its scripts for the same things.
const ROUTINE_FILES: [&str; 2] = ["update_extensions.sql", "delete_old_cluster.sh"];
/// Each login gets this warning until the aftercare has checked the indexes.
const ROUTINE_WARNING: &str = "has a collation version mismatch";

/// Adds to the stored warnings, durably.
pub(super) fn add(data_dir: &Path, new: Concern) -> io::Result<()> {
    let (path, mut all) = (data_dir.join(WARNINGS), stored(data_dir)?);
    all.push(new);
    files::replace(&path, &serde_json::to_vec(&all)?).map_err(at(&path))
}

pub(super) fn stored(data_dir: &Path) -> io::Result<Vec<Concern>> {
    let path = data_dir.join(WARNINGS);
    Ok(read_json(&path).map_err(at(&path))?.unwrap_or_default())
}

/// Stores those of `pg_upgrade`, without syncing them. `work` is its working directory, and `run` has its reports and logs.
pub(super) fn store(data_dir: &Path, stdout: &str, stderr: &str, work: &Path, run: Option<&Path>) -> io::Result<()> {
    let mut found: BTreeSet<_> = unusual(stdout).into_iter().chain(messages(stderr.lines(), true)).collect();
    for path in run.into_iter().chain([work]).flat_map(entries) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_setting = path.extension().is_some_and(|it| it == "conf");
        if path.is_file() && !is_setting && !ROUTINE_FILES.contains(&&*name) {
            let content = fs::read(&path).map_err(at(&path))?;
            found.insert(format!("{name} contains:\n{}", String::from_utf8_lossy(&content).trim_end()));
        }
    }
    // The clients' logs repeat the warnings in the server's.
    for path in run.into_iter().flat_map(|it| entries(&it.join("log"))) {
        if !["pg_upgrade_server.log", "pg_upgrade_internal.log"].iter().any(|name| path.ends_with(name)) {
            let lines = BufReader::new(File::open(&path).map_err(at(&path))?).split(b'\n').map_while(Result::ok);
            found.extend(messages(lines.map(|line| String::from_utf8_lossy(&line).into_owned()), false));
        }
    }
    let all: Vec<_> = found.iter().map(|text| warning(format!("pg_upgrade: {text}"))).collect();
    let path = data_dir.join(WARNINGS);
    fs::write(&path, serde_json::to_vec(&all)?).map_err(at(&path))
}

pub(super) fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Each passage between the steps that have ended with `ok`.
fn unusual(stdout: &str) -> Vec<String> {
    let (mut passages, mut words, mut skipped_until) = (Vec::new(), Vec::<&str>::new(), None::<&str>);
    for line in stdout.lines().chain([" ok"]) {
        let routine = ROUTINE.iter().find(|(first, _)| line.starts_with(first));
        skipped_until = skipped_until.or(routine.map(|(_, last)| *last));
        if skipped_until.is_none() && !line.ends_with(" ok") {
            words.extend(line.split_whitespace());
            continue;
        }
        skipped_until = skipped_until.filter(|last| !line.contains(last) && !line.ends_with(" ok"));
        passages.extend((!words.is_empty()).then(|| words.join(" ")));
        words.clear();
    }
    passages
}

/// The warnings of the server and its clients, each with its detail and hint. The other lines of a log have statements, which can
/// contain passwords.
fn messages(lines: impl Iterator<Item = impl AsRef<str>>, keeps_other_lines: bool) -> Vec<String> {
    let (mut found, mut is_open) = (Vec::<String>::new(), false);
    for line in lines {
        let line = line.as_ref();
        let from = |markers: [&str; 2]| {
            let start = markers.iter().find_map(|marker| line.find(marker))?;
            (start == 0 || line.starts_with("pg_") || line.starts_with("psql:")).then(|| &line[start..])
        };
        if is_open
            && let Some(more) = from(["DETAIL:  ", "HINT:  "]).or_else(|| from(["detail: ", "hint: "]))
            && let Some(last) = found.last_mut()
        {
            *last = format!("{last} {more}");
            continue;
        }
        let first = from(["WARNING:  ", "warning: "]).or((keeps_other_lines && !line.is_empty()).then_some(line));
        is_open = first.is_some();
        found.extend(first.map(str::to_owned));
    }
    found.retain(|it| !it.contains(ROUTINE_WARNING));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From PostgreSQL 18, without most steps.
    const STDOUT: &str = "\
Performing Consistency Checks
-----------------------------
Checking cluster versions                                     ok
Checking for objects affected by Unicode update               warning
Your installation contains relations that might be affected by a new version of Unicode.
A list of potentially-affected relations is in the file:
    /new/unicode_dependent_rels.txt
Creating dump of global objects                               ok

If pg_upgrade fails after this point, you must re-initdb the
new cluster before continuing.

Performing Upgrade
------------------
Adding \".old\" suffix to old \"global/pg_control\"               ok

If you want to start the old cluster, you will need to remove
the \".old\" suffix from \"/old/global/pg_control.old\".
Because \"link\" mode was used, the old cluster cannot be safely
started once the new cluster has been started.
Linking user relation files                                   ok
Checking for extension updates                                notice

Your installation contains extensions that should be updated
with the ALTER EXTENSION command.  The file
    update_extensions.sql
when executed by psql by the database superuser will update
these extensions.

Upgrade Complete
----------------
Some statistics are not transferred by pg_upgrade.
Once you start the new server, consider running these two commands:
    /bin/vacuumdb --all --analyze-in-stages --missing-stats-only
    /bin/vacuumdb --all --analyze-only
Running this script will delete the old cluster's data files:
    ./delete_old_cluster.sh
Advice of a later version.
";

    const LOG: &str = "\
WARNING:  database \"app\" has a collation version mismatch
DETAIL:  The database was created using collation version 2.36.
ALTER ROLE \"WARNING:  \" PASSWORD 'md5secret';
psql:/new/globals.sql:20: WARNING:  setting an MD5-encrypted password
HINT:  Refer to the documentation.
pg_restore: creating TABLE \"public.t\"
pg_restore: warning: something is odd
pg_restore: hint: Look at it.
";

    #[test]
    fn everything_but_the_routine_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let (data, work, run) = (dir.path(), dir.path().join("work"), dir.path().join("run"));
        for (name, content) in [
            ("work/old.conf", "port = 1"),
            ("work/update_extensions.sql", "ALTER EXTENSION e UPDATE;"),
            ("work/reindex.sql", "REINDEX INDEX i;\n"),
            ("run/unicode_dependent_rels.txt", "In database: app\n  public.i\n"),
            ("run/dump/globals.sql", "PASSWORD 'md5secret'"),
            ("run/log/pg_upgrade_utility.log", LOG),
        ] {
            fs::create_dir_all(data.join(name).parent().unwrap()).unwrap();
            fs::write(data.join(name), content).unwrap();
        }
        store(data, STDOUT, "a library complains\n", &work, Some(&run)).unwrap();
        add(data, warning("pg_upgrade: later".to_owned())).unwrap();
        let all = stored(data).unwrap();
        let texts: Vec<_> = all.iter().map(|it| it.what.trim_start_matches("pg_upgrade: ")).collect();
        let unicode = "Checking for objects affected by Unicode update warning Your installation contains relations that might \
            be affected by a new version of Unicode. A list of potentially-affected relations is in the file: \
            /new/unicode_dependent_rels.txt";
        let expected = [
            "Advice of a later version.",
            unicode,
            "WARNING:  setting an MD5-encrypted password HINT:  Refer to the documentation.",
            "a library complains",
            "reindex.sql contains:\nREINDEX INDEX i;",
            "unicode_dependent_rels.txt contains:\nIn database: app\n  public.i",
            "warning: something is odd hint: Look at it.",
            "later",
        ];
        assert_eq!(texts, expected);
    }
}
