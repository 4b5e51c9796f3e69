//! Compares the parameters that a session gets on both sides.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::postgres::parameters::secret::may_be_secret;
use pgha_core::postgres::parameters::value::{Unit, parse_bool, parse_int, parse_real};

use super::rules::{is_compared, is_kept};
use super::server::{Server, Setting, Values};
use crate::difference::Difference;

/// A clone of a server that pgha does not manage gets its values of these. The results of queries depend on them, and they
/// need no locale or library on the host.
pub const INHERITED: [&str; 4] = ["timezone", "datestyle", "intervalstyle", "default_text_search_config"];

const REMEDY: &str =
    "give the new side the present value: under pgha in [postgres.parameters], as ALTER SYSTEM covers one host only";

/// A parameter, and the text that it is set to, if any. The answer is the value that the new side's PostgreSQL makes of it.
pub type Question = (String, Option<String>);

/// The parameters that are set before and after the move to one host, as they are written.
pub struct Side {
    /// The host's name.
    pub host: String,
    /// On the old side.
    pub before: Values,
    /// On this host.
    pub after: Values,
}

/// The old server and all new sides.
pub struct Comparison<'a> {
    /// It gives each parameter's category, and the settings of roles and databases.
    pub old: &'a Server,
    /// The hosts.
    pub sides: &'a [Side],
    /// The new sides have another major version, with other defaults.
    pub is_upgrade: bool,
}

/// The lowest level of a server's settings.
pub fn from_environment(variables: &Values) -> Values {
    let read = [("datestyle", "PGDATESTYLE"), ("client_encoding", "PGCLIENTENCODING")].into_iter();
    read.filter_map(|(name, variable)| Some((name.to_owned(), variables.get(variable)?.clone()))).collect()
}

impl Comparison<'_> {
    /// The values that only PostgreSQL can tell.
    pub fn questions(&self) -> BTreeSet<Question> {
        let mut questions = BTreeSet::new();
        for (side, name) in self.candidates().filter(|(_, name)| !name.contains('.')) {
            for (text, is_other_version) in [(side.before.get(name), false), (side.after.get(name), self.is_upgrade)] {
                if is_other_version || self.running(name, text).is_none() {
                    questions.insert((name.clone(), text.cloned()));
                }
            }
        }
        questions
    }

    /// `answers` lacks the questions that PostgreSQL has rejected.
    pub fn differences(&self, answers: &BTreeMap<Question, String>) -> Vec<Difference> {
        let mut changes: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for (side, name) in self.candidates() {
            let value = |values: &Values, is_other_version: bool| {
                let text = values.get(name);
                if name.contains('.') {
                    return of_extension(self.old.settings.get(name), text);
                }
                let running = self.running(name, text).filter(|_| !is_other_version);
                running.or_else(|| answers.get(&(name.clone(), text.cloned()))).or(text).cloned()
            };
            let (before, after) = (value(&side.before, false), value(&side.after, self.is_upgrade));
            let is_same = match (&before, &after) {
                (Some(before), Some(after)) => is_kept(name, before, after),
                // The new version has removed a parameter that was not set.
                (_, None) if !name.contains('.') => true,
                _ => before == after,
            };
            if !is_same {
                changes.entry((name, before, after)).or_default().push(&side.host);
            }
        }
        let mut differences = self.dropped();
        for ((name, before, after), hosts) in changes {
            let Some(affected) = self.old.affected(name) else { continue };
            let change = match (before, after) {
                (_, None) => "would not be set".to_owned(),
                (Some(before), Some(after)) if !may_be_secret(name) => {
                    format!("would be {} instead of {}", self.shown(name, &after), self.shown(name, &before))
                }
                _ => "would have another value".to_owned(),
            };
            let what = format!("{} {change} on {}, for {affected}", name.escape_debug(), hosts.join(", "));
            differences.push(Difference::new("parameter", name, what, REMEDY));
        }
        differences
    }

    /// The compared parameters that may change on each side.
    fn candidates(&self) -> impl Iterator<Item = (&Side, &String)> {
        self.sides.iter().flat_map(move |side| {
            let mut names: BTreeSet<&String> =
                self.old.settings.keys().chain(side.before.keys()).chain(side.after.keys()).collect();
            names.retain(|name| {
                let is_relevant = match self.old.settings.get(*name) {
                    Some(setting) => is_compared(name, &setting.category),
                    None => name.contains('.') && is_compared(name, ""),
                };
                is_relevant && (self.is_upgrade || side.before.get(*name) != side.after.get(*name))
            });
            names.into_iter().map(move |name| (side, name))
        })
    }

    /// The old server's value, if that comes from this text.
    fn running(&self, name: &str, text: Option<&String>) -> Option<&String> {
        let setting = self.old.settings.get(name)?;
        (text == setting.is_set.then_some(&setting.value)).then_some(&setting.value)
    }

    /// `pg_dumpall`, and so `pg_upgrade`, omits the settings for all roles in all databases.
    fn dropped(&self) -> Vec<Difference> {
        let lost = self.old.overrides.iter().filter(|it| self.is_upgrade && it.role.is_none() && it.database.is_none());
        lost.map(|it| {
            let what = format!("pg_upgrade would drop ALTER ROLE ALL SET {}", it.name.escape_debug());
            Difference::new(
                "parameter",
                &it.name,
                what,
                "move it to [postgres.parameters], and ALTER ROLE ALL RESET it",
            )
        })
        .collect()
    }

    fn shown(&self, name: &str, value: &str) -> String {
        let number = value.parse::<i64>().ok().filter(|number| *number > 0);
        match self.old.settings.get(name).and_then(unit).zip(number) {
            Some((unit, number)) => format!("`{}`", unit.show(number)),
            None => format!("`{}`", value.escape_debug()),
        }
    }
}

fn unit(setting: &Setting) -> Option<Unit> {
    Unit::parse(setting.unit.as_deref()?)
}

/// PostgreSQL parses such a value only if the library is loaded, so the type that the old server shows stands in for that.
fn of_extension(setting: Option<&Setting>, text: Option<&String>) -> Option<String> {
    let Some(setting) = setting else { return text.cloned() };
    let text = text.or(setting.default.as_ref())?;
    let as_bool = || parse_bool(text).map(|is_on| if is_on { "on" } else { "off" }.to_owned());
    let parsed = match setting.vartype.as_str() {
        "bool" => as_bool(),
        "enum" => as_bool().or_else(|| Some(text.to_ascii_lowercase())),
        "integer" => parse_int(text, unit(setting)).ok().map(|number| number.to_string()),
        "real" => parse_real(text, unit(setting)).ok().map(|number| number.to_string()),
        _ => None,
    };
    Some(parsed.unwrap_or_else(|| text.clone()))
}
