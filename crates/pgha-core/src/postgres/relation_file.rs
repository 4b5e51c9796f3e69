//! The paths of relations' files in a data directory.

use super::version::PgVersion;

/// The OIDs of `pg_default` and `pg_global`.
const DEFAULT_TABLESPACE: u32 = 1663;
const GLOBAL_TABLESPACE: u32 = 1664;

/// What the path of any fork or segment says about its relation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelationFile {
    /// The OID of its tablespace.
    pub tablespace: u32,
    /// The OID of its database; `None` for a shared catalog.
    pub database: Option<u32>,
    /// Its `relfilenode`.
    pub filenode: u32,
}

impl RelationFile {
    /// `path` is relative to the data directory.
    pub fn parse(path: &str) -> Option<Self> {
        let (tablespace, database, name) = match path.split('/').collect::<Vec<_>>()[..] {
            ["global", name] => (GLOBAL_TABLESPACE, None, name),
            ["base", database, name] => (DEFAULT_TABLESPACE, Some(database.parse().ok()?), name),
            ["pg_tblspc", space, _, database, name] => (space.parse().ok()?, Some(database.parse().ok()?), name),
            _ => return None,
        };
        Some(Self { tablespace, database, filenode: name.split(['.', '_']).next()?.parse().ok()? })
    }

    /// The first segment of the main fork, relative to the data directory.
    pub fn path(self, version: PgVersion) -> String {
        let Self { tablespace, database, filenode } = self;
        match database {
            None => format!("global/{filenode}"),
            Some(database) if tablespace == DEFAULT_TABLESPACE => format!("base/{database}/{filenode}"),
            Some(database) => {
                format!("pg_tblspc/{tablespace}/{}/{database}/{filenode}", version.tablespace_directory())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_path_is_read() {
        for (path, expected) in [
            ("base/5/16384.2", Some((1663, Some(5), 16384))),
            ("global/1262_vm", Some((1664, None, 1262))),
            ("pg_tblspc/16400/PG_15_202209061/5/16401", Some((16400, Some(5), 16401))),
            ("global/pg_control", None),
        ] {
            assert_eq!(RelationFile::parse(path).map(|it| (it.tablespace, it.database, it.filenode)), expected);
        }
    }
}
