//! Section `[archive]`, and the host with the role `archive`.

use super::backups::backups;
use super::values::is_plain_path;
use crate::inventory::model::Archive;
use crate::inventory::problem::Problems;
use crate::inventory::role::Role;
use crate::inventory::schema::{ArchiveSection, HostSection, Inventory};

pub(super) fn archive(inventory: &Inventory, problems: &mut Problems) -> Option<Archive> {
    let holders: Vec<&HostSection> = inventory.hosts.iter().filter(|host| host.has(Role::Archive)).collect();
    if let [first, second, ..] = holders.as_slice() {
        problems.between(
            second.roles.span(),
            "and this one",
            (first.roles.span(), "this host".to_owned()),
            "two hosts have the role `archive`",
            "expected one: all members push to the same repository",
        );
    }
    match (inventory.archive.as_ref().map(|archive| (archive.span(), archive.get_ref())), holders.first()) {
        (Some((span, ArchiveSection::Directory { path })), holder) => {
            if let Some(holder) = holder {
                problems.between(
                    holder.roles.span(),
                    "this host has the role `archive`",
                    (span, "but the archive is a directory".to_owned()),
                    "an archive of kind `directory` needs no archive host",
                    "remove the role, or set kind = \"pgbackrest\"",
                );
            } else if !path.is_absolute() || !is_plain_path(path) {
                problems.at(
                    span,
                    format!("invalid archive.path \"{}\"", path.display()),
                    "this archive",
                    "expected an absolute path of letters, digits, `/`, `.`, `_` and `-`",
                );
            }
            Some(Archive::Directory { path: path.clone() })
        }
        (Some((span, ArchiveSection::Pgbackrest { .. })), None) => {
            problems.at(
                span,
                "no host has the role `archive`",
                "this archive needs a host",
                "assign the role `archive` to one host, preferably one without the role `postgres`",
            );
            None
        }
        (None, None) => {
            if !inventory.hosts.is_empty() {
                problems.global(
                    "there is no WAL archive",
                    "assign the role `archive` to one host, or add [archive] with kind = \"directory\" and the path of a shared mount",
                );
            }
            None
        }
        (_, Some(holder)) => Some(Archive::Pgbackrest {
            host: holder.name.get_ref().clone(),
            backups: Box::new(backups(inventory.archive.as_ref(), problems)),
        }),
    }
}
