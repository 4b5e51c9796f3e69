//! The minor release of PostgreSQL. An older one lacks fixes, and may misread what a newer one has written.

use std::fmt::{self, Display};

use crate::difference::Difference;

/// A release of PostgreSQL. Betas and release candidates have the minor number 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    major: u32,
    minor: u32,
}

impl Release {
    /// Reads `server_version`, or the output of `postgres --version`.
    pub fn parse(text: &str) -> Option<Self> {
        let number = text.split_whitespace().find(|word| word.starts_with(|it: char| it.is_ascii_digit()))?;
        let (major, minor) = number.split_once('.').unwrap_or((number, "0"));
        let leading = |part: &str| part.split(|it: char| !it.is_ascii_digit()).next()?.parse::<u32>().ok();
        Some(Self { major: leading(major)?, minor: leading(minor)? })
    }
}

impl Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// Whether the primary would go back to an older minor release on `host`.
pub fn compare(old: Release, host: &str, new: Release) -> Option<Difference> {
    (new.major == old.major && new.minor < old.minor).then(|| {
        let what = format!("{host} has PostgreSQL {new}, which may not support all that {old} has written");
        let remedy = format!("install PostgreSQL {old} or a newer minor release there, and restart a running server");
        Difference::new("release", &new.to_string(), what, remedy)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_minor_release_of_the_same_version_is_a_difference() {
        let name = |old, new| {
            let [old, new] = [old, new].map(|text| Release::parse(text).unwrap());
            compare(old, "db1", new).map(|it| it.name.to_string())
        };
        let old = "15.10 (Debian 15.10-0+deb12u1)";
        assert_eq!(name(old, "postgres (PostgreSQL) 15.9 (Debian 15.9-1.pgdg120+1)\n").unwrap(), "release:15.9");
        assert_eq!(name("19.1", "postgres (PostgreSQL) 19rc1").unwrap(), "release:19.0");
        for new in ["15.10 - Percona Distribution", "15.11", "17.2"] {
            assert_eq!(name(old, new), None, "{new}");
        }
        assert_eq!(Release::parse(""), None);
    }
}
