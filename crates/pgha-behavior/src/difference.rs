//! One way in which the new side would behave differently, and the name by which an operator accepts it.

use std::convert::Infallible;
use std::fmt::{self, Display};
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// All but the characters that no shell interprets within a word.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.').remove(b'/').remove(b':').remove(b'@').remove(b'+');

/// `KIND:SUBJECT`, as in `dictionary:app.public.syn`. It is the same in each run, and needs no quotes in a shell.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(String);

impl Name {
    /// `kind` is a lower-case word. `subject` may be any text: it is percent-encoded.
    pub fn new(kind: &'static str, subject: &str) -> Self {
        Self(format!("{kind}:{}", utf8_percent_encode(subject, ESCAPED)))
    }

    /// The name as it is printed.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Any text is valid: one that names no difference accepts none.
impl FromStr for Name {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.to_owned()))
    }
}

/// It stops a move until the operator removes or accepts it. No field may contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    /// Several differences may share one, such as the same missing file on two hosts.
    pub name: Name,
    /// What changes for applications, and on which hosts.
    pub what: String,
    /// How to keep the present behavior.
    pub remedy: String,
    /// The move would fail, so it cannot be accepted.
    pub is_fatal: bool,
}

impl Difference {
    /// See [`Name::new`] for `kind` and `subject`.
    pub fn new(kind: &'static str, subject: &str, what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { name: Name::new(kind, subject), what: what.into(), remedy: remedy.into(), is_fatal: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_needs_no_quotes_and_keeps_subjects_apart() {
        let name = |subject| Name::new("login", subject).to_string();
        assert_eq!(name("app@10.0.0.0/8"), "login:app@10.0.0.0/8");
        assert_eq!(name("a b;'$é*\n"), "login:a%20b%3B%27%24%C3%A9%2A%0A");
        assert_ne!(name("a b"), name("a%20b"));
    }
}
