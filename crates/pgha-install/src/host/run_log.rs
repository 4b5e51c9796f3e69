//! The runs of the past, as each host has them on record: when, by whom, what, how many changes.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::host::facts::Facts;
use crate::host::manifest::DIRECTORY;
pub use crate::output::status::Past;
use crate::ssh::quote;

/// How many runs a host remembers.
const KEPT: usize = 200;

/// Where it is kept.
pub(crate) fn path() -> String {
    format!("{DIRECTORY}/history")
}

impl Past {
    /// A run that begins now.
    pub(crate) fn now(by: &str, verb: &str) -> Self {
        let at = Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        Self { at, by: by.to_owned(), verb: verb.to_owned(), changes: 0, hosts: 1 }
    }

    /// A script that puts it on record on a host, with the changes that are planned there.
    pub(crate) fn record(&self, changes: usize) -> String {
        let line = quote(&format!("{}\t{}\t{}\t{changes}", self.at, self.by, self.verb));
        let (path, keep) = (path(), KEPT - 1);
        format!(
            "set -eu; mkdir -p {DIRECTORY}; {{ tail -n {keep} {path} 2>/dev/null || true; printf '%s\\n' {line}; }} >{path}.new; \
             chmod 600 {path}.new; sync {path}.new; mv -f {path}.new {path}"
        )
    }

    fn read(line: &str) -> Option<Self> {
        let [at, by, verb, changes] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
        let text = |word: &str| word.to_owned();
        Some(Self { at: text(at), by: text(by), verb: text(verb), changes: changes.parse().ok()?, hosts: 1 })
    }

    /// The newest `count` runs that hosts know of, the last one first.
    pub fn of<'a>(all: impl IntoIterator<Item = &'a Facts>, count: usize) -> Vec<Self> {
        let mut runs: BTreeMap<(String, String, String), Self> = BTreeMap::new();
        let texts = all.into_iter().filter_map(|facts| facts.files.get(&path())?.text.as_deref());
        for run in texts.flat_map(str::lines).filter_map(Self::read) {
            let key = (run.at.clone(), run.by.clone(), run.verb.clone());
            let sum = runs.entry(key).or_insert_with(|| Self { changes: 0, hosts: 0, ..run.clone() });
            sum.changes += run.changes;
            sum.hosts += 1;
        }
        runs.into_values().rev().take(count).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::FileFact;

    #[test]
    fn hosts_remember_runs_together() {
        let directory = tempfile::tempdir().unwrap();
        let run = Past { at: "2026-01-01T00:00:00Z".to_owned(), ..Past::now("ada@desk", "replace") };
        let later = Past { at: "2026-01-02T00:00:00Z".to_owned(), ..Past::now("it's@me", "upgrade") };
        let written = |runs: &[(&Past, usize)]| {
            for (run, changes) in runs {
                let script = run.record(*changes).replace(DIRECTORY, directory.path().to_str().unwrap());
                assert!(std::process::Command::new("sh").args(["-c", &script]).status().unwrap().success());
            }
            let text = std::fs::read_to_string(directory.path().join("history")).unwrap();
            std::fs::remove_file(directory.path().join("history")).unwrap();
            Facts { files: [(path(), FileFact { text: Some(text), ..FileFact::default() })].into(), ..Facts::default() }
        };
        let hosts = [written(&[(&run, 3), (&later, 1)]), written(&[(&run, 4)]), Facts::default()];
        let known = Past::of(&hosts, 10);
        let told: Vec<_> = known.iter().map(|run| (run.by.as_str(), run.changes, run.hosts)).collect();
        assert_eq!(told, [("it's@me", 1, 1), ("ada@desk", 7, 2)]);
        assert_eq!(Past::of(&hosts, 1).len(), 1);
    }
}
