//! Reads the settings and the environment of a running server, and lets PostgreSQL parse the values of one that does not run yet.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use pgha_behavior::settings::parameters::Question;
use pgha_behavior::settings::{Server, Setting, Values};
use pgha_commands::Failure;
use pgha_commands::adopt::survey::Postmaster;
use pgha_commands::behavior::settings::{ParseSettings, Record};
use serde::Deserialize;

use crate::adopt::state_directory;
use crate::system::files::{self, Access, At as _};
use crate::system::process::Process;
use crate::system::program;
use crate::system::user::{self, as_postgres};

/// Only what the query needs, because each of them hides the server's own value.
const SESSION: &str = r"-c search_path=pg_catalog,pg_temp -c role=none -c lc_messages=C -c statement_timeout=0
    -c default_transaction_isolation=read\ committed";

#[derive(Deserialize)]
struct Rows {
    #[serde(flatten)]
    server: Server,
    /// The parameters that this session has from its options, its role or its database.
    shadowed: Vec<String>,
}

pub(crate) fn read(postmaster: &Postmaster) -> Result<Server, Failure> {
    let Rows { mut server, shadowed } = query(postmaster)?;
    let variables = environment(postmaster)?;
    as_postgres(|| {
        let arguments = process(postmaster)?.words("cmdline");
        for (name, value) in arguments.iter().filter_map(|word| custom_parameter(word)) {
            let setting = server.settings.entry(name).or_default();
            (setting.value, setting.is_set) = (value.to_owned(), true);
        }
        for name in &shadowed {
            let Some(Setting { value, is_set, default, .. }) = server.settings.get_mut(name) else { continue };
            let mut postgres = show(&postmaster.bin_dir, name);
            postgres.args(arguments.iter().skip(1)).arg("-D").arg(&postmaster.data_dir).envs(&variables);
            *value = match program::run(&mut postgres) {
                // The program loads no library, so it knows such a parameter only if it is set.
                Err(_) if name.contains('.') => default.clone().unwrap_or_default(),
                shown => shown?,
            };
            *is_set = default.as_ref() != Some(&*value);
        }
        Ok(())
    })?;
    // An empty locale is that of the environment.
    let locale =
        ["LC_ALL", "LC_MESSAGES", "LANG"].iter().find_map(|name| variables.get(*name).filter(|it| !it.is_empty()));
    if let Some((setting, locale)) = server.settings.get_mut("lc_messages").filter(|it| it.value.is_empty()).zip(locale)
    {
        (setting.value, setting.is_set) = (locale.clone(), true);
    }
    Ok(server)
}

fn query(postmaster: &Postmaster) -> Result<Rows, Failure> {
    let mut psql = program::new(Path::new(&postmaster.bin_dir).join("psql"));
    psql.args(["-XqAtw", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-d", "postgres", "-h", &postmaster.socket]);
    psql.env("PGPORT", postmaster.port.to_string()).env("HOME", user::postgres()?.dir).env("PGCONNECT_TIMEOUT", "10");
    psql.env("PGCLIENTENCODING", "UTF8").env("PGOPTIONS", SESSION);
    let text = as_postgres(|| program::feed(&mut psql, include_bytes!("settings.sql")))?;
    // The parser's message could quote a value.
    serde_json::from_slice(&text).map_err(|_| Failure::new("the list of settings has an unexpected form"))
}

/// From `--a.b=c`, or from the argument of `-c`.
fn custom_parameter(argument: &str) -> Option<(String, &str)> {
    let (name, value) = argument.strip_prefix("--").unwrap_or(argument).split_once('=')?;
    let is_custom = name.contains('.') && !name.contains(['/', ' ']) && !name.starts_with('-');
    is_custom.then(|| (name.to_ascii_lowercase().replace('-', "_"), value))
}

/// The start of a command that prints a parameter.
fn show(bin_dir: &str, name: &str) -> Command {
    let mut postgres = program::new(Path::new(bin_dir).join("postgres"));
    postgres.env_clear().args(["-C", name]);
    postgres
}

fn process(postmaster: &Postmaster) -> Result<Process, Failure> {
    let path = Path::new(&postmaster.data_dir).join("postmaster.pid");
    files::read_text(&path)?.lines().next().unwrap_or_default().parse::<u32>().map(Process).at("read", &path)
}

pub(crate) fn environment(postmaster: &Postmaster) -> Result<Values, Failure> {
    let bytes = as_postgres(|| files::read(&process(postmaster)?.path("environ")))?;
    let text = String::from_utf8_lossy(&bytes);
    let all = text.split('\0').filter_map(|entry| entry.split_once('='));
    let others = all.filter(|(name, value)| *name != "LD_PRELOAD" || !value.ends_with("/libpgha.so"));
    Ok(others.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

pub(crate) fn find_paths(paths: BTreeSet<(String, String)>) -> Result<BTreeSet<(String, String)>, Failure> {
    as_postgres(|| Ok(paths.into_iter().filter(|(_, path)| Path::new(path).exists()).collect()))
}

pub(crate) fn parse(request: ParseSettings) -> Result<Vec<(Question, String)>, Failure> {
    let ParseSettings { bin_dir, questions } = request;
    as_postgres(|| {
        let command = |name: &str| {
            let mut postgres = show(&bin_dir, name);
            postgres.args(["-D", "/", "--config-file=/dev/null"]);
            postgres
        };
        // A program that does not run would seem to reject everything.
        program::run(&mut command("server_version"))?;
        let answer = |(name, text): Question| {
            let value = program::run(command(&name).args(text.iter().map(|text| format!("--{name}={text}")))).ok()?;
            Some(((name, text), value))
        };
        Ok(questions.into_iter().filter_map(answer).collect())
    })
}

fn record_file(root: &Path) -> PathBuf {
    state_directory(root).join("settings.json")
}

pub(crate) fn record(root: &Path, postmaster: &Postmaster) -> Result<(), Failure> {
    let record = Record { parameters: read(postmaster)?.configured(), environment: environment(postmaster)? };
    let path = record_file(root);
    files::create_directory(&state_directory(root))?;
    files::put(&path, serde_json::to_vec(&record).at("write", &path)?, Access::PRIVATE)
}

pub(crate) fn recall(root: &Path) -> Result<Option<Record>, Failure> {
    let path = record_file(root);
    if path.exists() { serde_json::from_slice(&files::read(&path)?).at("read", &path) } else { Ok(None) }
}
