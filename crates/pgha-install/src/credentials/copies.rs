//! The hosts' copies of one credential, which may differ.

/// The hosts have different copies. The message never quotes them.
#[derive(Debug, thiserror::Error)]
#[error(
    "the hosts disagree about {what} ({groups}): a run was interrupted, or a host has missed one. Name a host that is up \
     to date with --from; /var/lib/pgha-install/history on each host lists its runs"
)]
pub struct Disagreement {
    what: String,
    groups: String,
}

/// Each copy with the name of its host.
pub(crate) struct Copies<'a, T>(pub(crate) Vec<(&'a str, T)>);

impl<'a, T: Copy + PartialEq> Copies<'a, T> {
    /// If one of the `preferred` hosts has a copy, those of the other hosts do not count.
    pub(crate) fn new(mut copies: Vec<(&'a str, T)>, preferred: &[String]) -> Self {
        let is_preferred = |host: &str| preferred.iter().any(|name| name == host);
        if copies.iter().any(|(host, _)| is_preferred(host)) {
            copies.retain(|(host, _)| is_preferred(host));
        }
        Self(copies)
    }

    /// The value that all hosts have; `None` if there is no copy.
    pub(crate) fn unanimous(&self, what: &str) -> Result<Option<T>, Disagreement> {
        self.find(what, |one, other| one == other)
    }

    /// The first copy that `agrees` with every copy; `None` if there is no copy.
    pub(crate) fn find(&self, what: &str, agrees: impl Fn(T, T) -> bool) -> Result<Option<T>, Disagreement> {
        let values = || self.0.iter().map(|(_, value)| *value);
        let found = values().find(|one| values().all(|other| agrees(*one, other)));
        if found.is_none() && !self.0.is_empty() {
            return Err(Disagreement { what: what.to_owned(), groups: self.groups() });
        }
        Ok(found)
    }

    /// The hosts with equal copies, as in `db1, db2 versus db3`.
    pub(crate) fn groups(&self) -> String {
        let mut groups = Vec::new();
        for (_, value) in &self.0 {
            let mut hosts: Vec<&str> = self.0.iter().filter(|(_, it)| it == value).map(|(host, _)| *host).collect();
            hosts.dedup();
            let group = hosts.join(", ");
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        groups.join(" versus ")
    }
}
