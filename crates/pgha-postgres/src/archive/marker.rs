//! Empty files beside the backups, by which the archive host reports problems and its free space to the primary's agent. Unlike pgBackRest's
//! annotations, they fit on a full disk.

use super::info::Pgbackrest;
use super::options::Options;
use super::store;

const UNRESTORABLE: &str = "pgha-unrestorable.";
const UNEXPIRED: &str = "pgha-unexpired";
const SPACE: &str = "pgha-space.";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Marker {
    /// The repository lacks something that this backup needs.
    Unrestorable { label: String, missing: String },
    /// The last expire has failed.
    Unexpired,
    /// The bytes of the repository's file system.
    Space { size: u64, available: u64 },
}

impl Marker {
    pub fn parse(name: &str) -> Option<Self> {
        if name == UNEXPIRED {
            return Some(Self::Unexpired);
        }
        if let Some((size, available)) = name.strip_prefix(SPACE).and_then(|rest| rest.split_once('.')) {
            return Some(Self::Space { size: size.parse().ok()?, available: available.parse().ok()? });
        }
        let (label, missing) = name.strip_prefix(UNRESTORABLE)?.split_once('.')?;
        Some(Self::Unrestorable { label: label.to_owned(), missing: missing.to_owned() })
    }

    pub fn is_space(&self) -> bool {
        matches!(self, Self::Space { .. })
    }

    pub async fn list(pgbackrest: Pgbackrest<'_>, repository: u32) -> anyhow::Result<Vec<Self>> {
        let files = pgbackrest.list(repository, &format!("backup/{}", pgbackrest.stanza)).await?;
        Ok(files.keys().filter_map(|name| Self::parse(name)).collect())
    }

    /// Creates or removes it in a repository of this host, unless `existing` shows that there is nothing to do.
    pub async fn set(
        &self,
        pgbackrest: Pgbackrest<'_>,
        repository: u32,
        existing: &[Self],
        is_wanted: bool,
    ) -> anyhow::Result<()> {
        let name = match self {
            Self::Unrestorable { label, missing } => format!("{UNRESTORABLE}{label}.{missing}"),
            Self::Unexpired => UNEXPIRED.to_owned(),
            Self::Space { size, available } => format!("{SPACE}{size}.{available}"),
        };
        if existing.contains(self) == is_wanted {
            return Ok(());
        }
        let path = format!("backup/{}/{name}", pgbackrest.stanza);
        store::set(&Options::read(pgbackrest.config, repository)?, &path, is_wanted.then_some("")).await
    }
}
