//! What the agent and the library tell each other.

use std::ffi::CStr;

/// Raise it if running servers must be restarted for a change of the library.
pub const REVISION: &CStr = c"5";

/// The read-only parameter that shows the [`REVISION`] of a loaded library.
pub const PARAMETER: &CStr = c"pgha.library";

/// The environment variable with the revision that the agent has started a server with. The installer plans restarts by it.
pub const STARTED_WITH: &str = "PGHA_LIBRARY";

/// The environment variable with the path of the lease file.
pub const LEASE_FILE: &str = "PGHA_LEASE_FILE";

/// The environment variables with the roles that other members connect as. A standby needs their answers before it can confirm anything.
pub const MEMBER_ROLES: [&str; 2] = ["PGHA_REPLICATION_ROLE", "PGHA_REWIND_ROLE"];

/// The environment variable that is set for a restored or rehearsed copy, which holds no answers back and runs no background workers.
pub const IS_COPY: &str = "PGHA_IS_COPY";

/// The last line of `pg_hba.conf` while a new major version admits no clients. Background workers wait until it is gone.
pub const CLOSED: &str = "# Clients are admitted when the major upgrade releases them.\n";

/// The environment variable with the path of a file. While that exists, new sessions and workers cannot use the network.
pub const ISOLATION_FILE: &str = "PGHA_ISOLATION_FILE";

/// The name of that file, which the installer writes beside the `pgbackrest.conf` of a clone.
pub const ISOLATION_FILE_NAME: &str = "clone.isolated";

/// The environment variable with the path of a query. Given the OID of a database that is being created, it returns the statements
/// that set who may log in.
pub const NEW_DATABASE_FILE: &str = "PGHA_NEW_DATABASE_FILE";

/// The name of that file, which the installer writes beside `secrets.toml`.
pub const NEW_DATABASE_FILE_NAME: &str = "new-database.sql";

/// The `connect_query` of a transaction pool begins with this, and goes on with the names of the parameters that the pooler tracks.
/// A server that would not reset the session lacks [`POOLED_PARAMETER`], and ends the session instead. Change both or neither.
pub const POOLED_QUERY: &str = "SET LOCAL exit_on_error = on; SHOW pgha.session_reset -- keep";

/// The read-only parameter in that query.
pub const POOLED_PARAMETER: &CStr = c"pgha.session_reset";

/// Among those names, this one says that the pooler tracks the protocol's prepared statements.
pub const POOLED_STATEMENTS: &str = "prepared_statements";
