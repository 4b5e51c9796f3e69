//! Who may log in to which database. Once the inventory declares a database or a role that logs in, `PUBLIC` loses `CONNECT` on all.
//!
//! `new_database.sql` applies the same rule to a database that is created between two runs.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::{EXPORTER_USER, Pooler, REWIND_USER};
use pgha_inventory::model::{Cluster, POOLER_ROLE};
use pgha_inventory::sql_objects::{Attribute, Database};

use super::change::{Difference, Name};
use crate::host::catalog::{Catalog, DatabaseFact};
use crate::host::sql::{identifier, literal};
use crate::resource::change::ChangeKind;

/// Membership in these grants access to the data of every database.
const DATA_ROLES: [&str; 2] = ["pg_read_all_data", "pg_write_all_data"];
const MONITOR: &str = "pg_monitor";
const MAINTENANCE: &str = "postgres";
const TEMPLATE: &str = "template1";

type Roles<'a> = BTreeSet<&'a str>;

/// The roles of the server as they are after the run.
pub(super) struct Logins<'a> {
    cluster: &'a Cluster,
    catalog: &'a Catalog,
    replication_user: &'a str,
    /// Those that can log in, except superusers and pgha's own.
    applications: Roles<'a>,
    /// The direct members of each role, and whether they inherit its privileges.
    members: BTreeMap<&'a str, Vec<(&'a str, bool)>>,
    /// The roles that list each database in their `databases`.
    listed: BTreeMap<&'a str, Roles<'a>>,
}

/// Whom the inventory admits to one database, besides its owner.
#[derive(Default)]
struct Admitted<'a> {
    /// They get `CONNECT` by name.
    named: Roles<'a>,
    /// They get it by name unless they inherit it.
    implied: Roles<'a>,
    /// They get it when `PUBLIC` loses it.
    standing: Roles<'a>,
    /// The database is neither the inventory's nor built in.
    is_undeclared: bool,
}

impl<'a> Admitted<'a> {
    fn declared(database: &'a Database) -> Self {
        let schema_owners = database.options.schemas.iter().filter_map(|schema| schema.owner.as_deref());
        Self {
            named: database.options.grantees.keys().map(String::as_str).collect(),
            implied: schema_owners.chain([database.owner.as_str()]).collect(),
            standing: DATA_ROLES.into(),
            is_undeclared: false,
        }
    }

    /// For a database without an entry in `[[databases]]`.
    fn other(name: &str, cluster: &'a Cluster, replication_user: &'a str) -> Self {
        let mut standing: Roles<'a> = DATA_ROLES.into_iter().chain([MONITOR]).collect();
        match name {
            MAINTENANCE => {
                // `createdb` and monitoring agents connect to it.
                let creators = cluster.roles.iter().filter(|it| it.attributes.get(&Attribute::Createdb) == Some(&true));
                standing.extend([replication_user, REWIND_USER]);
                Self { implied: creators.map(|role| role.name.as_str()).collect(), standing, ..Self::default() }
            }
            TEMPLATE => Self::default(),
            _ => Self { standing, is_undeclared: true, ..Self::default() },
        }
    }
}

fn has_applications(cluster: &Cluster) -> bool {
    !cluster.databases.is_empty()
        || cluster.roles.iter().any(|role| role.logs_in() && role.attributes.get(&Attribute::Superuser) != Some(&true))
}

/// The roles that list each database in their `databases`.
fn listed(cluster: &Cluster) -> BTreeMap<&str, Roles<'_>> {
    let mut listed = BTreeMap::<_, Roles<'_>>::new();
    for role in &cluster.roles {
        for database in &role.databases {
            listed.entry(database.as_str()).or_default().insert(role.name.as_str());
        }
    }
    listed
}

/// The query from which the server library gets the privileges of a database that is being created.
pub(crate) fn new_database_query(cluster: &Cluster, replication_user: &str) -> String {
    logins_query(cluster, replication_user, false)
}

/// The same for a restored database. As in a run, the roles that have privileges in it keep their access, even if it is declared.
pub(crate) fn restored_database_query(cluster: &Cluster, replication_user: &str) -> String {
    logins_query(cluster, replication_user, true)
}

fn logins_query(cluster: &Cluster, replication_user: &str, is_restored: bool) -> String {
    let (public, listed) = (&cluster.logins.public_databases, listed(cluster));
    let others = public.iter().map(String::as_str).chain([MAINTENANCE, TEMPLATE, ""]);
    let mut databases: BTreeMap<&str, Admitted<'_>> =
        others.map(|name| (name, Admitted::other(name, cluster, replication_user))).collect();
    databases.extend(cluster.databases.iter().map(|database| (database.name.as_str(), Admitted::declared(database))));
    let has_applications = has_applications(cluster);
    let row = |(name, admitted): (&str, Admitted<'_>)| {
        let array = |roles: &Roles<'_>| roles.iter().copied().map(literal).collect::<Vec<_>>().join(", ");
        let named = array(&admitted.named.iter().chain(listed.get(name).into_iter().flatten()).copied().collect());
        format!(
            "    (nullif({}, '')::name, {}, {}, ARRAY[{named}]::name[], ARRAY[{}]::name[], ARRAY[{}]::name[])",
            literal(name),
            public.contains(name) || !has_applications,
            admitted.is_undeclared || is_restored,
            array(&admitted.implied),
            array(&admitted.standing)
        )
    };
    let rows = databases.into_iter().map(row).collect::<Vec<_>>().join(",\n");
    include_str!("new_database.sql").replace("@POOLER@", &literal(POOLER_ROLE)).replace("@DATABASES@", &rows)
}

impl<'a> Logins<'a> {
    pub(super) fn new(cluster: &'a Cluster, replication_user: &'a str, catalog: &'a Catalog) -> Self {
        let is_own = |name: &str| {
            [replication_user, REWIND_USER, EXPORTER_USER].contains(&name) || name.starts_with(Pooler::LOOKUP_ROLE)
        };
        let mut applications = cluster.undeclared_owners();
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for (name, role) in &catalog.roles {
            if role.has(Attribute::Login) && !role.has(Attribute::Superuser) && !is_own(name) {
                applications.insert(name);
            } else {
                applications.remove(name.as_str());
            }
            for (group, membership) in &role.member_of {
                let inherits = membership.inherits.unwrap_or_else(|| role.has(Attribute::Inherit));
                members.entry(group.as_str()).or_default().push((name.as_str(), inherits));
            }
        }
        for role in &cluster.roles {
            let (name, actual) = (role.name.as_str(), catalog.roles.get(&role.name));
            if !role.logs_in() || role.attributes.get(&Attribute::Superuser) == Some(&true) {
                applications.remove(name);
            } else if actual.is_none() {
                applications.insert(name);
            }
            let inherits = role.attributes.get(&Attribute::Inherit) != Some(&false);
            let new = role
                .member_of
                .iter()
                .flatten()
                .filter(|group| actual.is_none_or(|it| !it.member_of.contains_key(*group)));
            for group in new {
                members.entry(group.as_str()).or_default().push((name, inherits));
            }
        }
        Self { cluster, catalog, replication_user, applications, members, listed: listed(cluster) }
    }

    pub(super) fn compare(&self, database: &'a Database, difference: &mut Difference) {
        let actual = self.catalog.databases.get(&database.name);
        let kept_owner = actual.filter(|_| !database.options.names_owner).map(|it| it.owner.as_str());
        let owner = kept_owner.unwrap_or(&database.owner);
        self.restrict(&database.name, owner, actual, Admitted::declared(database), difference);
    }

    /// The databases without an entry in `[[databases]]`.
    pub(super) fn compare_others(&self, difference: &mut Difference) {
        let declared: Roles<'_> = self.cluster.databases.iter().map(|database| database.name.as_str()).collect();
        let has_applications = has_applications(self.cluster);
        for (name, actual) in self.catalog.databases.iter().filter(|(name, _)| !declared.contains(name.as_str())) {
            let mut admitted = Admitted::other(name, self.cluster, self.replication_user);
            admitted.standing.retain(|role| self.catalog.roles.contains_key(*role));
            if admitted.is_undeclared {
                // The inventory does not say who uses it, and a client may rely on grants to `PUBLIC`.
                let connected = actual.connected.iter().map(String::as_str).filter(|it| self.applications.contains(it));
                admitted.standing.extend(connected);
            }
            if self.cluster.logins.public_databases.contains(name) || (has_applications && actual.allows_connections) {
                self.restrict(name, &actual.owner, Some(actual), admitted, difference);
            }
        }
    }

    fn restrict(
        &self,
        name: &str,
        owner: &'a str,
        actual: Option<&'a DatabaseFact>,
        admitted: Admitted<'a>,
        difference: &mut Difference,
    ) {
        if actual.is_some_and(DatabaseFact::is_invalid) {
            return;
        }
        let Admitted { mut named, implied, standing, is_undeclared } = admitted;
        named.extend(self.listed.get(name).into_iter().flatten().copied());
        let connecting: Roles<'a> = actual.into_iter().flat_map(|it| &it.connecting).map(String::as_str).collect();
        let (is_public, stays_public) =
            (actual.is_none_or(|it| it.is_public), self.cluster.logins.public_databases.contains(name));
        // A role that was granted something inside the database with SQL has relied on `PUBLIC` to get there.
        let users = actual.into_iter().flat_map(|it| &it.users).map(String::as_str);
        let mut kept: Roles<'a> = if is_public { standing.into_iter().chain(users).collect() } else { Roles::new() };
        kept.retain(|role| *role != owner && !named.contains(role));
        let holders: Roles<'a> = named.iter().chain(&connecting).chain(&kept).copied().chain([owner]).collect();
        let (inheriting, entitled) =
            (self.with_members(&holders, true), self.with_members(&(&holders | &implied), false));
        if !stays_public {
            named.extend(entitled.difference(&inheriting).copied().filter(|role| self.applications.contains(role)));
        }

        let (shown, on) = (Name(name), format!("CONNECT ON DATABASE {}", identifier(name)));
        for role in named.difference(&connecting) {
            let summary = format!("grant CONNECT on database {shown} to {}", Name(role));
            difference.add(ChangeKind::Create, summary, format!("GRANT {on} TO {};", identifier(role)));
        }
        if stays_public && !is_public {
            let summary = format!("grant CONNECT on database {shown} to PUBLIC");
            difference.add(ChangeKind::Create, summary, format!("GRANT {on} TO PUBLIC;"));
        }
        if stays_public || !is_public {
            return;
        }
        let grants: String = kept.iter().map(|role| format!("GRANT {on} TO {};\n", identifier(role))).collect();
        let exceptions = kept.iter().copied().filter(|role| self.applications.contains(role));
        let summary = match list(exceptions) {
            roles if roles.is_empty() => format!("revoke CONNECT on database {shown} from PUBLIC"),
            roles => {
                format!("revoke CONNECT on database {shown} from PUBLIC; it stays with {roles}, for their use of it")
            }
        };
        let change = difference.add(ChangeKind::Remove, summary, format!("{grants}REVOKE {on} FROM PUBLIC;"));
        change.closes_undeclared = is_undeclared;
        let Some(actual) = actual else { return };
        let losing = self.applications.difference(&entitled).copied();
        let losing: Roles<'a> = losing.filter(|role| self.catalog.roles.contains_key(*role)).collect();
        let connected = list(losing.iter().copied().filter(|role| actual.connected.contains(*role)));
        change.danger = (!losing.is_empty()).then(|| {
            format!(
                "{} will no longer be able to log in to the database {shown}, unless you GRANT CONNECT, or it is in the role's \
                 `databases` or in postgres.public_databases",
                list(losing)
            )
        });
        if !connected.is_empty() {
            difference
                .warnings
                .push(format!("connected to the database {shown} now, and about to lose access: {connected}"));
        }
    }

    /// `roles` and their members at any depth; with `must_inherit`, only those that have their privileges at login.
    fn with_members(&self, roles: &Roles<'a>, must_inherit: bool) -> Roles<'a> {
        let (mut reached, mut pending) = (Roles::new(), roles.iter().copied().collect::<Vec<_>>());
        while let Some(role) = pending.pop() {
            if reached.insert(role) {
                let members = self.members.get(role).into_iter().flatten();
                pending.extend(members.filter(|(_, inherits)| *inherits || !must_inherit).map(|(member, _)| *member));
            }
        }
        reached
    }
}

fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().map(|name| Name(name).to_string()).collect::<Vec<_>>().join(", ")
}
