//! The names of roles, databases, schemas and extensions.

use std::collections::BTreeMap;
use std::ops::Range;

use pgha_core::config::{EXPORTER_USER, REPLICATION_USER, REWIND_USER, SUPERUSER};

use crate::problem::Problems;
use crate::schema::Inventory;
use crate::spanned::Spanned;

/// PostgreSQL silently truncates a longer name (`NAMEDATALEN`).
const MAX_BYTES: usize = 63;
/// The database and its owner in an inventory without `[[databases]]`.
pub(super) const DEFAULT_NAME: &str = "app";

/// Any text is a name, unless it is empty or too long, contains NUL, or is reserved.
pub(super) fn check(name: &str, span: Range<usize>, what: &str, is_reserved: bool, problems: &mut Problems) {
    let help = if !(1..=MAX_BYTES).contains(&name.len()) || name.contains('\0') {
        "expected 1 to 63 bytes without a NUL character"
    } else if is_reserved {
        "PostgreSQL or pgha reserves this name: choose another one"
    } else {
        return;
    };
    problems.at(span, format!("`{}` is not a valid {what} name", name.escape_debug()), "this name", help);
}

/// The name of a role that the inventory creates.
pub(super) fn check_role(name: &Spanned<String>, problems: &mut Problems) {
    let text = name.get_ref().as_str();
    let is_reserved = [SUPERUSER, REPLICATION_USER, REWIND_USER, EXPORTER_USER, "public", "none"].contains(&text)
        || text.starts_with("pg_");
    check(text, name.span(), "role", is_reserved, problems);
}

/// Whether an inventory without `[[databases]]` gets the default one. An existing server does not need it.
pub(super) fn has_default_database(inventory: &Inventory) -> bool {
    let is_adopted = inventory.postgres.keep_superuser_password.is_some();
    let is_external = inventory.standby_cluster.as_ref().is_some_and(|section| section.get_ref().hosts.is_some());
    inventory.databases.is_none() && !is_adopted && !is_external
}

/// Reports each repetition of a name. `what` is a plural.
pub(super) fn require_unique<'a>(
    names: impl IntoIterator<Item = (&'a str, Range<usize>)>,
    what: &str,
    help: &str,
    problems: &mut Problems,
) {
    let mut seen = BTreeMap::new();
    for (name, span) in names {
        if let Some(first) = seen.insert(name, span.clone()) {
            let title = format!("two {what} are named `{}`", name.escape_debug());
            problems.between(span, "again here", (first, "first listed here".to_owned()), title, help);
        }
    }
}

pub(super) fn located(name: &Spanned<String>) -> (&str, Range<usize>) {
    (name.get_ref(), name.span())
}
