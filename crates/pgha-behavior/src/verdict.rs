//! Which differences the operator has accepted, and how the others are shown.

use std::collections::BTreeSet;

use crate::difference::{Difference, Name};

/// How many differences of one kind a short list explains.
const SHOWN_PER_KIND: usize = 10;
/// The flags continue on a new line after this many characters.
const LINE_LENGTH: usize = 100;

/// The result of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// Those that the operator has named.
    pub accepted: Differences,
    /// Those that stop the move.
    pub open: Differences,
}

impl Verdict {
    /// A name in `accepted` need not match any difference: the operator may have removed that one since.
    pub fn new(mut all: Vec<Difference>, accepted: &[Name]) -> Self {
        // Fatal ones come first within their kind, so that a short list shows them.
        all.sort_by_cached_key(|it| (kind(it).to_owned(), !it.is_fatal, it.remedy.clone(), it.clone()));
        all.dedup();
        let (accepted, open) = all.into_iter().partition(|it| !it.is_fatal && accepted.contains(&it.name));
        Self { accepted: Differences(accepted), open: Differences(open) }
    }
}

/// Differences in the order in which they are shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Differences(Vec<Difference>);

impl Differences {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// As in `2 differences`.
    pub fn count(&self) -> String {
        match self.0.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len() {
            1 => "1 difference".to_owned(),
            count => format!("{count} differences"),
        }
    }

    /// A line for each, without its remedy.
    pub fn lines(&self) -> Vec<String> {
        self.0.iter().map(line).collect()
    }

    /// A line for each, and each remedy below the differences that share it.
    pub fn full_list(&self) -> Vec<String> {
        with_remedies(&self.0)
    }

    /// Like [`Self::full_list`], with only the first few of each kind.
    pub fn short_list(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for group in self.0.chunk_by(|a, b| kind(a) == kind(b)) {
            let (shown, rest) = group.split_at(group.len().min(SHOWN_PER_KIND));
            lines.extend(with_remedies(shown));
            lines.extend(rest.first().map(|it| format!("{}: {} more, which --plan lists", kind(it), rest.len())));
        }
        lines
    }

    /// The flags that accept all that can be accepted, ready to be pasted into a shell.
    pub fn flags(&self) -> Option<String> {
        let names: BTreeSet<&Name> = self.0.iter().filter(|it| !it.is_fatal).map(|it| &it.name).collect();
        let mut lines: Vec<String> = Vec::new();
        for flag in names.iter().map(|name| format!("--accept {name}")) {
            match lines.last_mut().filter(|line| line.len() + flag.len() < LINE_LENGTH) {
                Some(line) => line.extend([" ", flag.as_str()]),
                None => lines.push(flag),
            }
        }
        (!lines.is_empty()).then(|| lines.join(" \\\n    "))
    }
}

fn kind(difference: &Difference) -> &str {
    difference.name.as_str().split(':').next().unwrap_or_default()
}

fn with_remedies(differences: &[Difference]) -> Vec<String> {
    let mut lines = Vec::new();
    for group in differences.chunk_by(|a, b| a.remedy == b.remedy) {
        lines.extend(group.iter().map(line));
        lines.extend(group.first().map(|it| format!("  remedy: {}", printable(&it.remedy))));
    }
    lines
}

fn line(difference: &Difference) -> String {
    let mark = if difference.is_fatal { " (cannot be accepted)" } else { "" };
    format!("{}{mark}: {}", difference.name, printable(&difference.what))
}

/// Any user of the database can choose a name, which must neither forge a line nor steer a terminal.
fn printable(text: &str) -> String {
    text.chars().map(|it| if it.is_control() { it.escape_default().to_string() } else { it.to_string() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(texts: &[&str]) -> Vec<Name> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn only_its_exact_name_accepts_a_difference_on_all_hosts() {
        let all = vec![
            Difference::new("zone", "b", "db2 lacks it", "install it"),
            Difference::new("login", "app", "it is\nrejected", "add a rule"),
            Difference::new("zone", "b", "db1 lacks it", "install it"),
            Difference::new("zone", "b", "db1 lacks it", "install it"),
        ];
        let open = Verdict::new(all.clone(), &names(&["zone", "zone:", "login:ap", "login:fixed"])).open;
        assert_eq!(open.count(), "2 differences");
        assert_eq!(
            open.short_list(),
            [
                "login:app: it is\\nrejected",
                "  remedy: add a rule",
                "zone:b: db1 lacks it",
                "zone:b: db2 lacks it",
                "  remedy: install it"
            ]
        );
        assert_eq!(open.flags().unwrap(), "--accept login:app --accept zone:b");

        let Verdict { accepted, open } = Verdict::new(all, &names(&["zone:b"]));
        assert_eq!(accepted.lines(), ["zone:b: db1 lacks it", "zone:b: db2 lacks it"]);
        assert_eq!(open.flags().unwrap(), "--accept login:app");
    }

    #[test]
    fn a_fatal_difference_is_neither_accepted_nor_offered() {
        let fatal = Difference { is_fatal: true, ..Difference::new("library", "x", "it is missing", "install it") };
        let open = Verdict::new(vec![fatal], &names(&["library:x"])).open;
        assert_eq!(open.lines(), ["library:x (cannot be accepted): it is missing"]);
        assert_eq!(open.flags(), None);
    }

    #[test]
    fn hundreds_stay_readable_and_their_flags_accept_them_all() {
        let mut all: Vec<_> = (0..500).map(|it| Difference::new("login", &format!("r {it}'"), "x", "y")).collect();
        all.push(Difference::new("zone", "a", "x", "z"));
        let open = Verdict::new(all.clone(), &[]).open;
        assert_eq!(open.short_list()[11..], ["login: 490 more, which --plan lists", "zone:a: x", "  remedy: z"]);
        assert_eq!(open.full_list().len(), 503);

        let flags = open.flags().unwrap();
        assert!(flags.lines().all(|line| line.len() < 110), "{flags}");
        let words: Vec<&str> = flags.split_whitespace().filter(|word| !["--accept", "\\"].contains(word)).collect();
        assert!(Verdict::new(all, &names(&words)).open.is_empty());
    }
}
