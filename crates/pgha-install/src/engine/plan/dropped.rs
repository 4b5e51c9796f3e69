//! Tells a declared role, database, schema or extension that was dropped from one that is new.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use pgha_inventory::model::Cluster;
use serde::{Deserialize, Serialize};

use crate::host::catalog::Catalog;
use crate::host::facts::Facts;
use crate::host::manifest::{Manifest, SQL_OBJECTS};
use crate::output::event::{Failure, refusal};
use crate::resource::sql::Name;

/// Something that the inventory declares inside PostgreSQL.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SqlObject {
    /// A database.
    Database(String),
    /// A database, and a schema in it.
    Schema(String, String),
    /// A database, and an extension in it.
    Extension(String, String),
    /// A role.
    Role(String),
}

impl SqlObject {
    /// What the inventory declares.
    pub fn declared(cluster: &Cluster) -> BTreeSet<Self> {
        let roles = cluster.roles.iter().map(|role| &role.name).chain(cluster.databases.iter().map(|it| &it.owner));
        let mut objects: BTreeSet<Self> = roles.cloned().map(Self::Role).collect();
        for database in &cluster.databases {
            let (name, options) = (&database.name, &database.options);
            objects.insert(Self::Database(name.clone()));
            objects.extend(options.schemas.iter().map(|it| Self::Schema(name.clone(), it.name.clone())));
            objects.extend(options.extensions.iter().map(|it| Self::Extension(name.clone(), it.name.clone())));
        }
        objects
    }

    /// The declared objects that existed after an earlier run.
    pub(crate) fn recorded(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> BTreeSet<Self> {
        let installed = all.values().filter(|facts| Manifest::of(facts).is_some());
        let texts = installed.filter_map(|facts| facts.files.get(SQL_OBJECTS)?.text.as_deref());
        let recorded: BTreeSet<Self> =
            texts.flat_map(|text| serde_json::from_str::<Vec<Self>>(text).unwrap_or_default()).collect();
        &recorded & &Self::declared(cluster)
    }

    /// The contents of a database that is missing itself, or accepts no connections, do not count.
    pub(crate) fn is_missing(&self, catalog: &Catalog) -> bool {
        let contents = |database: &String| catalog.databases.get(database).and_then(|it| it.contents.as_ref());
        match self {
            Self::Database(name) => !catalog.databases.contains_key(name),
            Self::Schema(database, name) => contents(database).is_some_and(|it| !it.schemas.contains_key(name)),
            Self::Extension(database, name) => contents(database).is_some_and(|it| !it.extensions.contains_key(name)),
            Self::Role(name) => !catalog.roles.contains_key(name),
        }
    }

    /// An empty one would hide the loss from its applications, which would write to it.
    fn holds_tables(&self) -> bool {
        matches!(self, Self::Database(_) | Self::Schema(..))
    }

    /// Says that it was dropped, and how to get it back.
    pub(crate) fn loss(&self) -> Failure {
        let otherwise = if self.holds_tables() { "--recreate creates it empty" } else { "a run creates it again" };
        let alone = if matches!(self, Self::Database(_)) {
            "`pgha-install restore INVENTORY --database NAME --before-drop` restores it alone. "
        } else {
            ""
        };
        refusal(
            format!("{self} existed, and has been dropped or renamed"),
            format!(
                "{alone}`pgha-install restore INVENTORY --time TIME` restores the cluster to a time before that, and with `--copy \
                 HOST` a side copy to dump it from. If it is no longer needed, remove it from the inventory; {otherwise}"
            ),
        )
    }

    /// The failures for those of `dropped` that only `--recreate` creates again.
    pub(crate) fn refusals<'a>(dropped: impl IntoIterator<Item = &'a Self>) -> Vec<Failure> {
        dropped.into_iter().filter(|object| object.holds_tables()).map(Self::loss).collect()
    }
}

impl fmt::Display for SqlObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Database(name) => write!(f, "the database {}", Name(name)),
            Self::Schema(database, name) => write!(f, "the schema {} in {}", Name(name), Name(database)),
            Self::Extension(database, name) => write!(f, "the extension {} in {}", Name(name), Name(database)),
            Self::Role(name) => write!(f, "the role {}", Name(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::catalog;
    use crate::host::facts::FileFact;
    use crate::host::manifest::PATH;
    use crate::host::remote::Remote;
    use crate::host::test_server::{self, Postgres};

    fn cluster(databases: &str) -> Cluster {
        let hosts = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
        pgha_inventory::parse("t", &format!("{hosts}\ndatabases = [{databases}]")).unwrap()
    }

    #[tokio::test]
    async fn only_what_existed_and_is_still_declared_counts_as_dropped() {
        let kept = "{ name = 'gone', schemas = ['inner'] }, { name = 'shop', owner = 'gone', extensions = ['citext'], schemas = ['sales', 'audit'";
        let before = cluster(&format!("{kept}] }}, {{ name = 'undeclared' }}"));
        let now = cluster(&format!("{kept}, 'new'] }}, {{ name = 'new' }}"));
        let file = |text: String| FileFact { text: Some(text), ..FileFact::default() };
        let files = [
            (PATH.to_owned(), file(r#"{ "installation": "i", "cluster": "t", "resources": {} }"#.to_owned())),
            (SQL_OBJECTS.to_owned(), file(serde_json::to_string(&SqlObject::declared(&before)).unwrap())),
        ];
        let all = BTreeMap::from([("a".to_owned(), Facts { files: files.into(), ..Facts::default() })]);

        let server = Postgres::start();
        server.sql("postgres", "CREATE DATABASE shop");
        server.sql("shop", "CREATE SCHEMA sales");
        let remote = Remote { host: &now.hosts[0], session: test_server::connect().await };
        let catalog = Box::pin(catalog::read(&remote, &server.psql(), &now.databases)).await.unwrap();

        let mut dropped = SqlObject::recorded(&now, &all);
        dropped.retain(|object| object.is_missing(&catalog));
        assert_eq!(
            dropped.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["the database gone", "the schema audit in shop", "the extension citext in shop", "the role gone"]
        );
        let refusals = SqlObject::refusals(&dropped);
        assert_eq!(refusals.len(), 2, "a role and an extension need only a confirmation");
        assert!(refusals[0].to_string().contains("pgha-install restore INVENTORY --time"), "{refusals:?}");
    }
}
