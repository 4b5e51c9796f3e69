//! Authentication methods, and which of two admits more.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

/// How a role's password is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Password {
    /// It has none.
    Missing,
    /// As an MD5 hash.
    Md5,
    /// As a SCRAM verifier.
    Scram,
}

/// What a server demands of a client, from the strictest to the weakest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// The login is refused.
    Reject,
    /// The role's password, by SCRAM.
    Scram,
    /// Its MD5 hash.
    Md5,
    /// The password in plaintext.
    Password,
    /// A proof other than the role's password, such as `peer` or `ldap`. It is neither stricter nor weaker than that.
    External(&'static str),
    /// Nothing.
    Trust,
}

impl Check {
    pub(super) fn parse(word: &str) -> Option<Self> {
        let external = ["peer", "ident", "cert", "ldap", "gss", "pam", "radius", "oauth"].map(Self::External);
        let own = [Self::Reject, Self::Scram, Self::Md5, Self::Password, Self::Trust];
        own.into_iter().chain(external).find(|check| check.word() == word)
    }

    fn word(self) -> &'static str {
        match self {
            Self::Reject => "reject",
            Self::Scram => "scram-sha-256",
            Self::Md5 => "md5",
            Self::Password => "password",
            Self::External(word) => word,
            Self::Trust => "trust",
        }
    }

    /// What it amounts to for a role with this password.
    pub(super) fn with(self, password: Password) -> Self {
        match (self, password) {
            (Self::Scram | Self::Md5 | Self::Password, Password::Missing) | (Self::Scram, Password::Md5) => {
                Self::Reject
            }
            (Self::Md5, Password::Scram) => Self::Scram,
            _ => self,
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// The options of a rule, without secrets.
pub(super) type Options = BTreeMap<String, String>;

static NO_OPTIONS: Options = Options::new();

/// A method with its options, as it applies to one role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Method<'a> {
    pub(super) check: Check,
    pub(super) options: &'a Options,
}

impl<'a> Method<'a> {
    pub(super) fn new(check: Check, options: &'a Options) -> Self {
        Self { check, options: if check == Check::Reject { &NO_OPTIONS } else { options } }
    }

    pub(super) fn refusal() -> Self {
        Self { check: Check::Reject, options: &NO_OPTIONS }
    }

    /// Whether it admits every client that `other` admits.
    pub(super) fn includes(self, other: Method<'_>) -> bool {
        let is_weaker = match (self.check, other.check) {
            (_, Check::Reject) => return true,
            (Check::External(_), _) => return self.check == other.check && self.options == other.options,
            (own, other) => own >= other,
        };
        is_weaker && (self.options.is_empty() || self.options == other.options)
    }

    /// Whether the client needs neither a password nor a certificate.
    pub(super) fn is_open(self) -> bool {
        matches!(self.check, Check::Trust | Check::External("ident")) && !self.options.contains_key("clientcert")
    }
}

impl fmt::Display for Method<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.check == Check::Reject {
            return f.write_str("refused");
        }
        write!(f, "{}", self.check)?;
        self.options.iter().try_for_each(|(name, value)| write!(f, " {name}={value:?}"))
    }
}
