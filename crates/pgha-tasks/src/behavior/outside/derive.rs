//! Turns the old server's references into questions, by looking at the files behind them.

use std::path::{Path, PathBuf};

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
                path.is_absolute() && !path.starts_with(data_dir)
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
        Target::Connection { options, is_used } => connection(installation, options, *is_used),
        Target::Conninfo { text, is_used } => connection(installation, &conninfo::parse(text), *is_used),
        Target::Foreign(options) => foreign(options),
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

fn connection(installation: &Installation, options: &Options, is_used: bool) -> Vec<Probe> {
    let (all, mut probes) = (installation.resolve(options), Vec::new());
    // Without any option, it stands for connections that are only known when they are made.
    if all.contains_key("service") || all.is_empty() {
        probes.push(Probe::File(Place::Services));
    }
    probes.extend(all.get("service").cloned().map(Probe::Service));
    for (option, variable, default) in CREDENTIALS {
        if option != "passfile" || !all.contains_key("password") {
            let path = all.get(option).or_else(|| installation.environment.get(variable));
            probes.push(Probe::File(path.map_or_else(|| Place::Home(default.into()), |it| Place::Absolute(it.into()))));
        }
    }
    probes.extend(is_used.then(|| Probe::Login(options.clone())));
    probes
}

/// Each wrapper has its own options, so this goes by what they look like.
fn foreign(options: &Options) -> Vec<Probe> {
    let mut probes = Vec::new();
    for (name, value) in options {
        if name == "program" {
            let programs = value.split(['|', ';', '&', '(', '\n']).filter_map(|it| it.split_whitespace().next());
            probes.extend(programs.map(|it| Probe::Program(it.trim_matches(['"', '\'']).to_owned())));
            let words = value.split(|it: char| it.is_whitespace() || "|;&()<\"'".contains(it));
            probes.extend(words.map(|word| Probe::Readable(word.into())));
        } else if name.contains("ssl") {
            probes.push(Probe::File(Place::Absolute(PathBuf::from(value))));
        } else if Path::new(value).is_absolute() && !name.contains("pass") {
            probes.push(Probe::Readable(value.into()));
        }
    }
    let host = ["host", "address", "servername"].into_iter().find_map(|name| options.get(name));
    let port = options.get("port").and_then(|it| it.parse().ok());
    probes.extend(host.zip(port).map(|(host, port)| Probe::Tcp(host.clone(), port)));
    probes
}
