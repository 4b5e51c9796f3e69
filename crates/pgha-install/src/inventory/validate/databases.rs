//! Entries `[[databases]]`.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::inventory::model::Database;
use crate::inventory::problem::Problems;
use crate::inventory::schema::Inventory;

/// Role names that PostgreSQL or the agent reserves.
const RESERVED_ROLES: &[&str] = &["postgres", "replicator", "pgha_rewind", "public", "none"];

/// Databases that every cluster has.
const RESERVED_DATABASES: &[&str] = &["postgres", "template0", "template1"];

pub(super) fn databases(inventory: &Inventory, problems: &mut Problems) -> Vec<Database> {
    let Some(sections) = &inventory.databases else {
        // An existing database does not need one to start with.
        let is_adopted = inventory.postgres.keep_superuser_password.is_some();
        if is_adopted || inventory.standby_cluster.as_ref().is_some_and(|section| section.get_ref().hosts.is_some()) {
            return Vec::new();
        }
        return vec![Database { name: "app".to_owned(), owner: "app".to_owned() }];
    };
    let mut seen: BTreeMap<&str, Range<usize>> = BTreeMap::new();
    let mut databases = Vec::new();
    for section in sections {
        let owner = section.owner.as_ref().unwrap_or(&section.name);
        for (spot, what, reserved) in [(&section.name, "database", RESERVED_DATABASES), (owner, "role", RESERVED_ROLES)]
        {
            let name = spot.get_ref().as_str();
            let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
            let good = (1..=63).contains(&name.len())
                && name.bytes().all(plain)
                && !name.starts_with(|first: char| first.is_ascii_digit());
            if !good || name.starts_with("pg_") || reserved.contains(&name) {
                problems.at(
                    spot.span(),
                    format!("`{name}` is not a valid {what} name"),
                    "this name",
                    "expected 1 to 63 characters of a-z, 0-9 and `_`, not starting with a digit, and not reserved by PostgreSQL or pgha",
                );
            }
        }
        if let Some(first) = seen.insert(section.name.get_ref(), section.name.span()) {
            problems.between(
                section.name.span(),
                "again here",
                (first, "first listed here".to_owned()),
                format!("two databases are named `{}`", section.name.get_ref()),
                "list each database once",
            );
        }
        databases.push(Database { name: section.name.get_ref().clone(), owner: owner.get_ref().clone() });
    }
    databases
}
