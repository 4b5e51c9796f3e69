//! System users that no package creates.

use super::change::{Change, ChangeKind};
use super::interface::{Preceding, Resource};
use crate::host::facts::{Facts, Probes};
use crate::host::operation::Operation;

/// A system user with a group of the same name, without shell or login.
#[derive(Debug, Clone)]
pub struct SystemUser {
    /// Name of user and group.
    pub name: &'static str,
    /// The home directory, which is not created.
    pub home: &'static str,
}

impl Resource for SystemUser {
    fn id(&self) -> String {
        format!("user {}", self.name)
    }

    fn probe(&self, probes: &mut Probes) {
        probes.users.insert(self.name.to_owned());
    }

    fn diff(&self, facts: &Facts, _before: &Preceding) -> Option<Change> {
        let (name, home) = (self.name.to_owned(), self.home.to_owned());
        (!facts.users.contains(self.name)).then(|| Change::new(ChangeKind::Create, Operation::AddUser { name, home }))
    }
}
