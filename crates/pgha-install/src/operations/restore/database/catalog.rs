//! What a database needs from a server, and what a server has, so that a restore is refused before it loads anything.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::access::Access;
use crate::host::disk::available_bytes;
use crate::host::remote::Remote;
use crate::host::sql::{Psql, literal};
use crate::output::event::Failure;
use crate::output::restore::size;
use crate::resource::sql::Name;

pub(super) const CHECK: &str = "check the database";
/// The data and its WAL.
const SPACE_FACTOR: u64 = 2;
/// For measuring a database with many tables.
const TIMEOUT: Duration = Duration::from_secs(600);
const DIRECTORIES: &str = "SELECT json_object_agg(spcname, \
    CASE WHEN pg_tablespace_location(oid) LIKE '/%' THEN pg_tablespace_location(oid) ELSE current_setting('data_directory') END) \
    FROM pg_tablespace";
const AVAILABLE: &str = "SELECT json_build_array(ARRAY(SELECT rolname FROM pg_roles), \
    ARRAY(SELECT name FROM pg_available_extensions), ARRAY(SELECT spcname FROM pg_tablespace))";

/// A member's PostgreSQL or a side copy.
pub(super) struct Server<'a> {
    pub(super) remote: &'a Remote<'a>,
    pub(super) psql: Psql,
}

/// The result of `contents.sql`.
#[derive(Debug, Deserialize)]
pub(super) struct Contents {
    pub(super) access: Access,
    roles: BTreeSet<String>,
    pub(super) extensions: BTreeSet<String>,
    pub(super) subscriptions: Vec<String>,
    /// The bytes in each.
    tablespaces: BTreeMap<String, u64>,
}

/// A database that has the name of the restored one.
#[derive(Debug, Deserialize)]
pub(super) struct Existing {
    pub(super) oid: u32,
    pub(super) bytes: u64,
    /// It has an enabled subscription or a prepared transaction, so PostgreSQL cannot rename it.
    pub(super) is_busy: bool,
    pub(super) logical_slots: Vec<String>,
}

impl Server<'_> {
    pub(super) async fn existing(&self, name: &str) -> Result<Option<Existing>, Failure> {
        let query = format!(
            "SELECT json_build_object('oid', oid::bigint, 'bytes', coalesce(pg_database_size(oid), 0), \
             'is_busy', EXISTS (SELECT FROM pg_subscription WHERE subdbid = d.oid AND subenabled) \
                 OR EXISTS (SELECT FROM pg_prepared_xacts WHERE database = datname), \
             'logical_slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE datoid = d.oid)) \
             FROM pg_database d WHERE datname = {}",
            literal(name)
        );
        Ok(self.psql.clone().timeout(TIMEOUT).rows(self.remote, CHECK, &query).await?.pop())
    }

    pub(super) async fn contents(&self, database: &str) -> Result<Contents, Failure> {
        self.value(database, include_str!("contents.sql")).await
    }

    /// Fails with all that this server lacks.
    pub(super) async fn check_objects(&self, contents: &Contents) -> Result<(), Failure> {
        let [roles, extensions, tablespaces]: [BTreeSet<String>; 3] = self.value("postgres", AVAILABLE).await?;
        let roles = contents.roles.difference(&roles).map(|it| ("role", it, "create it"));
        let extensions = contents.extensions.difference(&extensions).map(|it| ("extension", it, "install its package"));
        let missing = contents.tablespaces.keys().filter(|it| !tablespaces.contains(*it));
        let missing = roles.chain(extensions).chain(missing.map(|it| ("tablespace", it, "create it")));
        let lines: Vec<String> = missing
            .map(|(kind, name, remedy)| {
                format!("the database needs the {kind} {}: {remedy}, and run again", Name(name))
            })
            .collect();
        if lines.is_empty() { Ok(()) } else { Err(self.remote.failure(CHECK, lines.join("\n"))) }
    }

    pub(super) async fn check_room(&self, contents: &Contents) -> Result<(), Failure> {
        let directories: BTreeMap<String, String> = self.value("postgres", DIRECTORIES).await?;
        for (tablespace, directory) in directories {
            let Some(bytes) = contents.tablespaces.get(&tablespace) else { continue };
            let needed = bytes.saturating_mul(SPACE_FACTOR);
            let available = available_bytes(&self.remote.session, &directory).await;
            let available = available.map_err(|cause| self.remote.failure(CHECK, cause))?;
            if needed > available {
                let (needed, available) = (size(needed), size(available));
                let cause =
                    format!("the database and its WAL need about {needed} in {directory}, which has {available}");
                return Err(self.remote.failure(CHECK, cause));
            }
        }
        Ok(())
    }

    async fn value<T: DeserializeOwned>(&self, database: &str, query: &str) -> Result<T, Failure> {
        let rows = self.psql.clone().database(database).timeout(TIMEOUT).rows(self.remote, CHECK, query).await;
        rows?.pop().ok_or_else(|| self.remote.failure(CHECK, "psql has printed nothing"))
    }
}
