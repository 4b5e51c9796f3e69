//! Who owns a database and who may use it. The staging database gets this only together with its final name.

use serde::Deserialize;

use crate::host::sql::identifier;

/// A part of the result of `contents.sql`.
#[derive(Debug, Deserialize)]
pub(super) struct Access {
    pub(super) owner: String,
    connection_limit: i32,
    is_template: bool,
    /// In the order of the ACL, where a grant option precedes its use. `None` for the default privileges.
    grants: Option<Vec<Grant>>,
}

#[derive(Debug, Deserialize)]
struct Grant {
    grantor: String,
    /// `None` for `PUBLIC`.
    grantee: Option<String>,
    /// A keyword.
    privilege: String,
    is_grantable: bool,
}

impl Access {
    /// The statements for a database that has the default privileges.
    pub(super) fn statements(&self, database: &str) -> String {
        let Self { owner, connection_limit, is_template, grants } = self;
        let (database, owner) = (identifier(database), identifier(owner));
        let mut sql = format!(
            "ALTER DATABASE {database} OWNER TO {owner}; \
             ALTER DATABASE {database} CONNECTION LIMIT {connection_limit} IS_TEMPLATE {is_template};"
        );
        let Some(grants) = grants else { return sql };
        sql += &format!("REVOKE ALL ON DATABASE {database} FROM PUBLIC, {owner};");
        for Grant { grantor, grantee, privilege, is_grantable } in grants {
            let grantee = grantee.as_deref().map_or_else(|| "PUBLIC".to_owned(), identifier);
            let option = if *is_grantable { " WITH GRANT OPTION" } else { "" };
            sql += &format!(
                "SET ROLE {}; GRANT {privilege} ON DATABASE {database} TO {grantee}{option}; RESET ROLE;",
                identifier(grantor)
            );
        }
        sql
    }
}
