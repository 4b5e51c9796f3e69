//! Only what works on the old side, and fails or answers differently on the new one, is a difference.

use std::collections::{BTreeMap, BTreeSet};

use super::question::{Answer, Answers, Facts, Kind, Place, Probe, Question};
use crate::difference::Difference;

/// What major versions revise in PostgreSQL's own files. The other letters of `unaccent.rules` show an operator's edits.
const REVISED: [&str; 5] = [
    "content in tsearch_data/unaccent.rules",
    "rule for ℌ",
    "content in timezonesets/Default",
    "content in timezonesets/Australia",
    "content in timezonesets/India",
];

/// The fact that only collations have: the version of their library.
pub const VERSION: &str = "version";

/// The fact of a connection that names the old server by an address of its host.
pub const OWN_ADDRESS: &str = "connection to its own server: it names the old host";

/// The old side, to which each new host is compared.
pub struct Comparison {
    /// Those of all objects.
    pub questions: Vec<Question>,
    /// The old host's answers.
    pub old: Answers,
    /// The new side has a later major version.
    pub is_upgrade: bool,
    /// The old host stays in the same cluster.
    pub keeps_old_host: bool,
    /// Another version of glibc or ICU is checked elsewhere, or declared not to matter.
    pub allows_other_collation_versions: bool,
}

impl Comparison {
    /// What to ask a new host. A library that refuses to load in a scratch server must still exist there.
    pub fn probes(&self) -> Vec<Probe> {
        let matters = |probe: &Probe, answer: &Answer| match answer {
            Ok(_) => true,
            Err(refusal) => !refusal.is_missing && matches!(probe, Probe::Parameter { .. } | Probe::Script(_)),
        };
        self.old.iter().filter(|(probe, answer)| matters(probe, answer)).map(|(probe, _)| probe.clone()).collect()
    }

    /// The files that the old host has, and that the new one may lack.
    pub fn files(&self) -> Vec<Probe> {
        self.probes().into_iter().filter(|it| matches!(it, Probe::File(_))).collect()
    }

    /// At most one for each object. Objects that need a `pending` file, which is yet to be carried over, have none.
    pub fn differences(&self, host: &str, new: &Answers, pending: &[Place]) -> Vec<Difference> {
        let waits = |it: &&Question| matches!(&it.probe, Probe::File(place) if pending.contains(place));
        let waiting: BTreeSet<_> = self.questions.iter().filter(waits).map(|it| (it.kind, &it.subject)).collect();
        let mut found: BTreeMap<_, Difference> = BTreeMap::new();
        for question in self.questions.iter().filter(|it| !waiting.contains(&(it.kind, &it.subject))) {
            if let Some(difference) = self.difference(question, host, new)
                && found.get(&difference.name).is_none_or(|known| difference.is_fatal && !known.is_fatal)
            {
                found.insert(difference.name.clone(), difference);
            }
        }
        found.into_values().collect()
    }

    fn difference(
        &self,
        Question { kind, subject, probe }: &Question,
        host: &str,
        new: &Answers,
    ) -> Option<Difference> {
        let (what, is_certain) = match (self.old.get(probe)?, new.get(probe)?) {
            (Ok(old), Ok(new)) => (self.change(old, new)?, *kind == Kind::Library),
            // A library may have another reason to refuse a scratch server.
            (old, Err(new)) if old.is_ok() || new.is_missing => {
                (format!("fails: {}", new.message), new.is_missing || *kind == Kind::Locale)
            }
            _ => return None,
        };
        let (word, noun, remedy) = words(*kind);
        // A database without its locale refuses all connections, and pg_upgrade loads every library.
        let is_vital = *kind == Kind::Locale || self.is_upgrade && matches!(kind, Kind::Library | Kind::Extension);
        let is_fatal = is_certain && is_vital && matches!(probe, Probe::Parameter { .. } | Probe::Script(_));
        let what = format!("on {host}, the {noun} {subject} {what}");
        Some(Difference { is_fatal, ..Difference::new(word, subject, what, remedy) })
    }

    /// The first fact that the new side lacks or contradicts.
    fn change(&self, old: &Facts, new: &Facts) -> Option<String> {
        if self.allows_other_collation_versions && old.get(VERSION) != new.get(VERSION) {
            return None;
        }
        let is_exempt = |name: &str| match name {
            VERSION => true,
            OWN_ADDRESS => self.keeps_old_host,
            _ => self.is_upgrade && REVISED.contains(&name),
        };
        let (name, _) = old.iter().find(|(name, value)| !is_exempt(name) && new.get(*name) != Some(*value))?;
        Some(if new.contains_key(name) { format!("has another {name}") } else { format!("lacks the {name}") })
    }
}

/// The kind in a name and in a sentence, and the remedy.
fn words(kind: Kind) -> (&'static str, &'static str, &'static str) {
    const PACKAGE: &str = "add its package for that version of PostgreSQL to postgres.packages, install it by hand, or remove what uses it";
    const FILES: &str = "give the host the same files as the old one; a different file is never overwritten";
    const LOCALE: &str = "add the locale to postgres.locales, or generate it on the host from the same definition";
    const CONNECTION: &str = "let the host reach the other server and log in there; give it the same password and \
        certificate files, and define services in the pg_service.conf of `pg_config --sysconfdir`";
    match kind {
        Kind::Library => ("library", "library", PACKAGE),
        Kind::Extension => ("extension", "extension", PACKAGE),
        Kind::Module => ("module", "module", "add its package to postgres.packages, or install it by hand"),
        Kind::Dictionary => ("dictionary", "text search dictionary", FILES),
        Kind::Timezone => (
            "timezone",
            "time zone",
            "install the same version of tzdata on both sides, and tzdata-legacy for old names",
        ),
        Kind::Abbreviations => ("abbreviations", "set of time zone abbreviations", FILES),
        Kind::Locale | Kind::Format => ("locale", "locale", LOCALE),
        Kind::Collation => ("collation", "collation", LOCALE),
        Kind::ForeignServer => ("foreign-server", "foreign server", CONNECTION),
        Kind::ForeignTable => ("foreign-table", "foreign table", "provide its file or program to the user postgres"),
        Kind::Subscription => ("subscription", "subscription", CONNECTION),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outside::question::Refusal;

    fn facts(facts: &[(&str, &str)]) -> Facts {
        facts.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn refusal(is_missing: bool) -> Answer {
        Err(Refusal { message: "no".to_owned(), is_missing })
    }

    /// The sentence, with `!` if it is fatal. The flags are those of [`Comparison`].
    fn verdict(kind: Kind, probe: &Probe, old: Answer, new: Answer, flags: (bool, bool)) -> String {
        let comparison = Comparison {
            questions: vec![Question { kind, subject: "x".to_owned(), probe: probe.clone() }],
            old: [(probe.clone(), old)].into(),
            is_upgrade: flags.0,
            keeps_old_host: false,
            allows_other_collation_versions: flags.1,
        };
        let new = comparison.probes().into_iter().zip([new]).collect();
        let found = comparison.differences("b", &new, &[]);
        found.iter().map(|it| format!("{}{}", it.what, if it.is_fatal { "!" } else { "" })).collect()
    }

    #[test]
    fn only_a_loss_is_a_difference_and_only_a_certain_failure_is_fatal() {
        let (script, plain, upgrade) = (Probe::Script(String::new()), (false, false), (true, false));
        let library = |old, new, flags| verdict(Kind::Library, &script, old, new, flags);
        let (none, one) = (|| Ok(facts(&[])), || Ok(facts(&[("function f", "")])));
        assert_eq!(library(none(), one(), plain), "");
        assert_eq!(library(refusal(true), refusal(true), plain), "");
        assert_eq!(library(refusal(false), refusal(false), plain), "");
        assert_eq!(library(refusal(false), refusal(true), plain), "on b, the library x fails: no");
        assert_eq!(library(one(), none(), upgrade), "on b, the library x lacks the function f!");
        assert_eq!(library(none(), refusal(false), upgrade), "on b, the library x fails: no");
        assert_eq!(verdict(Kind::Module, &script, none(), refusal(true), upgrade), "on b, the module x fails: no");
        assert_eq!(verdict(Kind::Locale, &script, none(), refusal(false), plain), "on b, the locale x fails: no!");
    }

    #[test]
    fn what_changes_by_design_is_exempt() {
        let collation = |version, flags| {
            let (old, new) = ([("sort order", "1"), (VERSION, "2.36")], [("sort order", "2"), (VERSION, version)]);
            verdict(Kind::Collation, &Probe::Script(String::new()), Ok(facts(&old)), Ok(facts(&new)), flags)
        };
        let changed = "on b, the collation x has another sort order";
        assert_eq!([collation("2.41", (false, false)), collation("2.36", (false, true))], [changed; 2]);
        assert_eq!(collation("2.41", (false, true)), "");
        let differs = |fact: &str, is_upgrade| {
            let (old, new) = (Ok(facts(&[(fact, "1")])), Ok(facts(&[(fact, "2")])));
            !verdict(Kind::Dictionary, &Probe::Script(String::new()), old, new, (is_upgrade, false)).is_empty()
        };
        assert!(differs(REVISED[0], false) && !differs(REVISED[0], true) && differs("rule for ä", true));
    }
}
