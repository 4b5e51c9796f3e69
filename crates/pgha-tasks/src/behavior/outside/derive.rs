//! Turns the old server's references into questions, by looking at the files behind them.

use std::path::{Component, Path};

use pgha_behavior::outside::{Options, Place, Probe, Question, Reference, Target, VERSION, conninfo, fingerprint};
use pgha_commands::Failure;
use pgha_commands::behavior::outside::Derive;
use postgres_protocol::escape::escape_literal;

use super::installation::Installation;
use crate::system::files;
use crate::system::user::as_postgres;

/// libpq's files: the option, the variable that stands in for it, and the default below the home directory.
const CREDENTIALS: [(&str, &str, &str); 5] = [
    ("passfile", "PGPASSFILE", ".pgpass"),
    ("sslcert", "PGSSLCERT", ".postgresql/postgresql.crt"),
    ("sslkey", "PGSSLKEY", ".postgresql/postgresql.key"),
    ("sslrootcert", "PGSSLROOTCERT", ".postgresql/root.crt"),
    ("sslcrl", "PGSSLCRL", ".postgresql/root.crl"),
];

/// Earlier years are left out, because each release of tzdata corrects some history.
const OFFSETS: &str = "INSERT INTO facts
    SELECT 'UTC offset in ' || 2000 + day / 365, md5(string_agg(extract(timezone FROM
        timestamptz '2000-01-01 12:00+00' + day * interval '24 hours')::int::text, ' ' ORDER BY day))
    FROM generate_series(0, 38 * 365 - 1) AS day GROUP BY 1";

pub(crate) fn derive(Derive { side, data_dir, references }: &Derive) -> Result<Vec<Question>, Failure> {
    as_postgres(|| {
        let (installation, mut questions) = (Installation::of(side)?, Vec::new());
        let is_outside = |probe: &Probe| match probe {
            Probe::File(Place::Absolute(path)) | Probe::Readable(path) => {
                path.is_absolute()
                    && !path.starts_with(data_dir)
                    && path.components().all(|it| it != Component::ParentDir)
            }
            _ => true,
        };
        for Reference { kind, subject, target } in references {
            let needed = probes(&installation, target)?.into_iter().filter(is_outside);
            questions.extend(needed.map(|probe| Question { kind: *kind, subject: subject.clone(), probe }));
        }
        // The first failure of an object is reported, so that must be the same in each run.
        questions.sort_by(|one, other| one.probe.cmp(&other.probe));
        Ok(questions)
    })
}

fn probes(installation: &Installation, target: &Target) -> Result<Vec<Probe>, Failure> {
    Ok(match target {
        Target::Probe(probe) => vec![probe.clone()],
        Target::Collation(options) => vec![Probe::Script(format!(
            "CREATE COLLATION c ({options}); INSERT INTO facts SELECT fact.* FROM ({}) AS f, LATERAL (VALUES \
             ('sort order', f.order), ('case mapping', f.case), \
             ('{VERSION}', pg_collation_actual_version('c'::regcollation))) AS fact",
            fingerprint("c")
        ))],
        Target::Timezone(name) => vec![Probe::Script(format!("SET timezone = {}; {OFFSETS}", escape_literal(name)))],
        Target::Dictionary(stem) => {
            let all = files::list(&installation.path(&Place::Share("tsearch_data".to_owned())))?;
            let names = all.iter().filter(|it| it.file_stem().is_some_and(|it| it == stem.as_str()));
            let names = names.filter_map(|it| it.file_name()?.to_str());
            names.map(|name| Probe::File(Place::Share(format!("tsearch_data/{name}")))).collect()
        }
        Target::Abbreviations(name) => abbreviations(installation, name, 0),
        Target::Connection { options, is_used, is_trusted } => connection(installation, options, *is_used, *is_trusted),
        Target::Conninfo { text, is_used, is_trusted } => {
            connection(installation, &conninfo::parse(text), *is_used, *is_trusted)
        }
        Target::Foreign { options, is_trusted } => foreign(options, *is_trusted),
    })
}

/// With PostgreSQL's limits on names and on the depth of includes (`ParseTzFile`, tzparser.c).
fn abbreviations(installation: &Installation, name: &str, depth: u8) -> Vec<Probe> {
    if depth > 3 || !name.chars().all(|it| it.is_ascii_alphabetic()) {
        return Vec::new();
    }
    let place = Place::Share(format!("timezonesets/{name}"));
    let text = files::read_text(&installation.path(&place)).unwrap_or_default();
    let included = text.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| word.eq_ignore_ascii_case("@include")).and(words.next())
    });
    included.flat_map(|name| abbreviations(installation, name, depth + 1)).chain([Probe::File(place)]).collect()
}

fn connection(installation: &Installation, options: &Options, is_used: bool, is_trusted: bool) -> Vec<Probe> {
    let (all, mut probes) = (installation.resolve(options), Vec::new());
    // Without any option, it stands for connections that are only known when they are made.
    if all.is_empty() {
        for text in installation.service_files().iter().filter_map(|file| files::read_text(file).ok()) {
            probes.extend(conninfo::services(&text).map(|name| Probe::Service(name.to_owned())));
        }
    }
    probes.extend(all.get("service").cloned().map(Probe::Service));
    if !probes.is_empty() {
        probes.push(Probe::File(Place::Services));
    }
    for (option, variable, default) in CREDENTIALS {
        if option != "passfile" || !all.contains_key("password") {
            let path = all.get(option).or_else(|| installation.environment.get(variable));
            probes.push(path.map_or_else(|| Probe::File(Place::Home(default.into())), |it| credential(it, is_trusted)));
        }
    }
    // As in PostgreSQL, only a superuser may have the server's own passwords sent to a host.
    let has_password = options.get("password").is_some_and(|it| !it.trim().is_empty() && !it.contains('\n'));
    probes.extend((is_used && (is_trusted || has_password)).then(|| Probe::Login(options.clone())));
    probes
}

/// Only a superuser may choose which files are created on the new hosts.
fn credential(path: &str, is_trusted: bool) -> Probe {
    if is_trusted { Probe::File(Place::Absolute(path.into())) } else { Probe::Readable(path.into()) }
}

/// Each wrapper has its own options, so this goes by what they look like.
fn foreign(options: &Options, is_trusted: bool) -> Vec<Probe> {
    let mut probes = Vec::new();
    for (name, value) in options {
        if name == "program" {
            let programs = value.split(['|', ';', '&', '(', '\n']).filter_map(|it| it.split_whitespace().next());
            probes.extend(programs.map(|it| Probe::Program(it.trim_matches(['"', '\'']).to_owned())));
            let words = value.split(|it: char| it.is_whitespace() || "|;&()<\"'".contains(it));
            probes.extend(words.map(|word| Probe::Readable(word.into())));
        } else if name.contains("ssl") {
            probes.push(credential(value, is_trusted));
        } else if let Some((_, url)) = value.split_once("//").filter(|_| !name.contains("pass")) {
            let server = url.split(['/', ';', '?']).next().and_then(|it| it.rsplit('@').next()?.rsplit_once(':'));
            probes.extend(server.and_then(|(host, port)| Some(Probe::Tcp(host.to_owned(), port.parse().ok()?))));
        } else if Path::new(value).is_absolute() && !name.contains("pass") {
            probes.push(Probe::Readable(value.into()));
        }
    }
    let host = ["host", "address", "servername"].into_iter().find_map(|name| options.get(name));
    let port = options.get("port").and_then(|it| it.parse().ok());
    probes.extend(host.zip(port).map(|(host, port)| Probe::Tcp(host.clone(), port)));
    probes
}
