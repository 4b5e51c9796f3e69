//! Transfers databases between two real servers, through SSH servers on the loopback interface.

use std::cell::Cell;
use std::io::Read as _;
use std::process::Stdio;

use jiff::Timestamp;
use pgha_core::config::REPLICATION_USER;
use pgha_ssh::quote;

use super::catalog::Server;
use super::transfer::{Replaced, Transfer};
use crate::host::remote::Remote;
use crate::host::sql::{identifier, literal};
use crate::host::test_server::{self, Postgres};
use crate::output::event::Failure;
use crate::resource::sql::restored_database_query;

const HOSTS: &str = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
const ODD: &str = "-h x=\"y\" 'é' $(z) \\c";
const DATABASES: &str = "SELECT datname FROM pg_database WHERE oid >= 16384 ORDER BY 1";

async fn with_servers(test: impl AsyncFnOnce(&Postgres, &Postgres, &Transfer<'_>)) {
    let hosts = pgha_inventory::parse("t", HOSTS).unwrap().hosts;
    let first = Remote { host: &hosts[0], session: Box::pin(test_server::connect()).await };
    let second = Remote { host: &hosts[0], session: Box::pin(test_server::connect()).await };
    let (side, live) = (Postgres::start(), Postgres::start());
    let (copy, primary) = (Server { remote: &first, psql: side.psql() }, Server { remote: &second, psql: live.psql() });
    Box::pin(test(&side, &live, &Transfer { copy, primary, requested: Timestamp::now() })).await;
}

/// Returns what is left out.
async fn restore(transfer: &Transfer<'_>, name: &str, replaced: Option<&Replaced>) -> Result<Vec<String>, Failure> {
    Box::pin(restore_under("databases = []", transfer, name, replaced)).await
}

/// With these keys in the inventory.
async fn restore_under(
    keys: &str,
    transfer: &Transfer<'_>,
    name: &str,
    replaced: Option<&Replaced>,
) -> Result<Vec<String>, Failure> {
    let logins =
        restored_database_query(&pgha_inventory::parse("t", &format!("{HOSTS}\n{keys}")).unwrap(), REPLICATION_USER);
    let (contents, left_out) = Box::pin(transfer.prepare(name)).await?;
    transfer.discard().await?;
    transfer.primary.check_objects(&contents).await?;
    transfer.primary.check_room(&contents).await?;
    Box::pin(transfer.load(&contents.access, "", &Cell::new(0))).await?;
    Box::pin(transfer.publish(name, &contents.access, &logins, replaced)).await?;
    Ok(left_out)
}

/// With the database's own properties, and without the lines that hold a random key.
fn dump(server: &Postgres, database: &str) -> String {
    let dump = server.sh(&format!("PGDATABASE={} pg_dump --create --no-subscriptions", quote(database)));
    dump.split_inclusive('\n').filter(|line| !line.contains("restrict ")).collect()
}

#[tokio::test]
async fn a_database_returns_with_its_properties_and_without_its_subscriptions() {
    Box::pin(with_servers(async |side, live, transfer| {
        for server in [side, live] {
            let directory = server.sh("mkdir space; printf %s \"$PWD/space\"");
            server.sql("postgres", &format!("CREATE TABLESPACE space LOCATION {}", literal(&directory)));
        }
        side.sql("postgres", "CREATE DATABASE shop OWNER app TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' TABLESPACE space");
        side.sql(
            "shop",
            &format!(
                "CREATE EXTENSION citext; CREATE SUBSCRIPTION feed CONNECTION 'host=/none' PUBLICATION p WITH (connect = false);
                 SET ROLE app; CREATE TABLE t (id serial PRIMARY KEY, word citext); GRANT SELECT ON t TO other;
                 INSERT INTO t (word) SELECT 'é' || n FROM generate_series(1, 200000) n; SELECT lo_from_bytea(0, 'large');
                 CREATE MATERIALIZED VIEW café AS SELECT 1;
                 REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT, CREATE ON DATABASE shop TO other;
                 COMMENT ON DATABASE shop IS 'it''s é'; ALTER DATABASE shop CONNECTION LIMIT 7; RESET ROLE;
                 ALTER DATABASE shop SET search_path = 'a b', public; ALTER DATABASE shop SET statement_timeout = 1;
                 ALTER DATABASE shop SET default_transaction_read_only = on; ALTER DATABASE shop SET role = other;
                 ALTER ROLE app IN DATABASE shop SET work_mem = '7MB';
                 \\c postgres
                 ALTER DATABASE shop RENAME TO {};",
                identifier(ODD)
            ),
        );
        let before = dump(side, ODD);
        side.sql("postgres", &format!("ALTER DATABASE {} ALLOW_CONNECTIONS false", identifier(ODD)));

        assert_eq!(Box::pin(restore(transfer, ODD, None)).await.unwrap(), ["the subscription feed"]);
        assert!(dump(live, ODD) == before, "the dumps differ");
        assert_eq!(live.sql("postgres", &format!("{DATABASES}; TABLE pg_subscription")), format!("{ODD}\n"));
    }))
    .await;
}

#[tokio::test]
async fn public_can_connect_only_if_the_original_and_the_inventory_allow_it() {
    Box::pin(with_servers(async |side, live, transfer| {
        for server in [side, live] {
            server.sql("postgres", "CREATE ROLE web LOGIN; CREATE ROLE stranger LOGIN");
        }
        let keys = "postgres.public_databases = ['open', 'closed']\ndatabases = [{ name = 'shop', owner = 'app' }]";
        for (name, change, admitted) in [
            ("shop", "CREATE TABLE t (); GRANT SELECT ON t TO web", "web\n"),
            ("undeclared", "", ""),
            ("open", "", "stranger\nweb\n"),
            ("closed", "REVOKE CONNECT ON DATABASE closed FROM PUBLIC", ""),
        ] {
            side.sql("postgres", &format!("CREATE DATABASE {name} OWNER app"));
            side.sql(name, change);

            Box::pin(restore_under(keys, transfer, name, None)).await.unwrap();
            let query = format!(
                "SELECT rolname FROM pg_roles WHERE rolcanlogin AND NOT rolsuper \
                 AND has_database_privilege(oid, '{name}', 'CONNECT') ORDER BY 1"
            );
            assert_eq!(live.sql("postgres", &query), admitted, "{name}");
            side.sql("postgres", &format!("DROP DATABASE pgha_restoring_{}", transfer.requested.as_second()));
        }
    }))
    .await;
}

#[tokio::test]
async fn only_a_superuser_can_use_or_alter_the_staging_database() {
    Box::pin(with_servers(async |side, live, transfer| {
        let properties = |server: &Postgres, name: &str| {
            let query = format!(
                "SELECT datdba::regrole, datacl, datconnlimit, datistemplate, setrole::regrole, setconfig \
                 FROM pg_database JOIN pg_db_role_setting ON setdatabase = oid WHERE datname = '{name}' ORDER BY setrole"
            );
            server.sql("postgres", &query)
        };
        live.sql("postgres", "ALTER ROLE app LOGIN CREATEDB; ALTER ROLE other LOGIN");
        side.sql("postgres", "CREATE DATABASE shop OWNER app");
        side.sql("shop", include_str!("database_owner.sql"));
        let before = properties(side, "shop");
        let staging = format!("pgha_restoring_{}", transfer.requested.as_second());

        // The first run is interrupted before the rename.
        for is_resumed in [false, true] {
            let (contents, _) = Box::pin(transfer.prepare("shop")).await.unwrap();
            transfer.discard().await.unwrap();
            Box::pin(transfer.load(&contents.access, "", &Cell::new(0))).await.unwrap();
            for (role, sql, refusal) in [
                ("app", format!("ALTER DATABASE {staging} CONNECTION LIMIT -1"), "must be owner"),
                ("app", format!("ALTER DATABASE {staging} SET work_mem = 64"), "must be owner"),
                ("app", format!("ALTER DATABASE {staging} RENAME TO mine"), "must be owner"),
                ("app", format!("DROP DATABASE {staging}"), "must be owner"),
                ("app", format!("CREATE DATABASE mine TEMPLATE {staging}"), "permission denied"),
                ("app", format!("\\connect {staging}"), "too many connections"),
                ("other", format!("GRANT CREATE ON DATABASE {staging} TO app"), "no privileges were granted"),
            ] {
                let output = live.sh(&format!("psql -X -U {role} -c {} postgres 2>&1 || true", quote(&sql)));
                assert!(output.contains(refusal), "{sql}: {output}");
            }
            if is_resumed {
                Box::pin(transfer.publish("copy", &contents.access, "SELECT WHERE false", None)).await.unwrap();
            }
        }
        assert_eq!(properties(live, "copy"), before);
        let derived = "TABLE m; SELECT count(*) FROM pg_stats WHERE tablename = 'shifted'; \
            SELECT has_table_privilege('other', 'lent', 'SELECT')";
        assert_eq!(live.sql("copy", derived), "1\n1\nt\n");
    }))
    .await;
}

#[tokio::test]
async fn an_owners_function_cannot_open_the_staging_database() {
    Box::pin(with_servers(async |side, live, transfer| {
        side.sql("postgres", "CREATE DATABASE shop OWNER app");
        side.sql(
            "shop",
            "SET ROLE app; CREATE FUNCTION lift() RETURNS int LANGUAGE plpgsql AS $$
             BEGIN EXECUTE format('ALTER DATABASE %I CONNECTION LIMIT -1', current_database()); RETURN 1; END $$;
             CREATE MATERIALIZED VIEW m AS SELECT lift();",
        );

        let failure = Box::pin(restore(transfer, "shop", None)).await.unwrap_err();
        assert!(failure.cause.contains("public.m calls a function that alters the database"), "{failure}");
        let staged = "SELECT datdba::regrole, datconnlimit FROM pg_database WHERE datname ~ '^pgha_restoring'";
        assert_eq!(live.sql("postgres", staged), "postgres|0\n");
    }))
    .await;
}

#[tokio::test]
async fn an_owners_functions_gain_no_privileges() {
    Box::pin(with_servers(async |side, live, transfer| {
        for server in [side, live] {
            server.install_extension("audit", include_str!("audit.sql"));
        }
        side.sql("postgres", "CREATE DATABASE shop OWNER app");
        side.sql("shop", include_str!("hostile.sql"));
        let before = dump(side, "shop");

        Box::pin(restore(transfer, "shop", None)).await.unwrap();
        for server in [side, live] {
            assert_eq!(server.sql("postgres", "SELECT rolname FROM pg_roles WHERE rolsuper"), "postgres\n");
        }
        assert_eq!(dump(live, "shop"), before);
        // A dump does not show an extension's event triggers.
        assert_eq!(live.sql("shop", "SELECT evtenabled FROM pg_event_trigger WHERE evtname = 'audit'"), "A\n");
    }))
    .await;
}

#[tokio::test]
async fn objects_return_that_their_owners_could_not_create() {
    Box::pin(with_servers(async |side, live, transfer| {
        side.sql("postgres", "CREATE DATABASE shop OWNER app");
        side.sql("shop", include_str!("owners.sql"));
        let before = dump(side, "shop");

        Box::pin(restore(transfer, "shop", None)).await.unwrap();
        assert_eq!(dump(live, "shop"), before);
        // A dump shows no generated values, index entries or rows of materialized views.
        let derived = "SELECT sum FROM mixed ORDER BY 1; TABLE derived; \
            SET enable_seqscan = off; SELECT n FROM odd WHERE twice(n) = 6";
        assert_eq!(live.sql("shop", derived), "4\n8\n2\n3\n");
        assert_eq!(live.sql("shop", "TABLE settings"), "POSIX|0\n");
    }))
    .await;
}

#[tokio::test]
async fn a_constant_that_needs_a_suspended_function_is_refused() {
    Box::pin(with_servers(async |side, _, transfer| {
        side.sql("postgres", "CREATE DATABASE shop");
        side.sql(
            "shop",
            "CREATE FUNCTION less(int, int) RETURNS bool IMMUTABLE LANGUAGE sql RETURN $1 < $2;
             CREATE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql
                 RETURN CASE WHEN less($1, $2) THEN -1 WHEN less($2, $1) THEN 1 ELSE 0 END;
             CREATE OPERATOR CLASS compared FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 compare(int, int);
             CREATE TYPE span AS RANGE (SUBTYPE = int, SUBTYPE_OPCLASS = compared);
             CREATE TABLE t (during span DEFAULT '[1,5)');",
        );

        let failure = Box::pin(restore(transfer, "shop", None)).await.unwrap_err();
        assert!(failure.cause.contains("needs the function public.less(integer,integer)"), "{failure}");
    }))
    .await;
}

#[tokio::test]
async fn a_failed_restore_leaves_the_existing_database_and_can_be_repeated() {
    Box::pin(with_servers(async |side, live, transfer| {
        side.sql("postgres", "CREATE ROLE gone; CREATE DATABASE shop IS_TEMPLATE true");
        side.sql("shop", "CREATE TABLE t AS SELECT generate_series(1, 5000) AS n; GRANT SELECT ON t TO gone");
        let file = side.sql("shop", "CHECKPOINT; SELECT pg_relation_filepath('t')");
        live.sql("postgres", "CREATE DATABASE shop");
        live.sql("shop", "CREATE TABLE t AS SELECT 1 AS n");
        let existing = transfer.primary.existing("shop").await.unwrap().unwrap();
        let replaced = Replaced { oid: existing.oid, kept_as: "kept".to_owned() };
        let cause = async |name: &str, replaced: Option<&Replaced>| {
            let failure = Box::pin(restore(transfer, name, replaced)).await.unwrap_err();
            assert_eq!(live.sql("shop", "SELECT count(*) FROM t"), "1\n", "{failure}");
            failure.cause
        };

        assert!(cause("typo", None).await.contains("typo does not exist at the target, which has postgres, shop"));
        assert!(cause("shop", Some(&replaced)).await.contains("needs the role gone"));
        assert_eq!(live.sql("postgres", DATABASES), "shop\n");
        live.sql("postgres", "CREATE ROLE gone");
        // The dump fails after its last good row.
        side.sh(&format!("yes | head -c 8192 >>data/{}", file.trim()));
        assert!(cause("shop", Some(&replaced)).await.contains("invalid page"));
        let limits = "SELECT datconnlimit FROM pg_database WHERE datname ~ '^pgha_restoring'";
        assert_eq!(live.sql("postgres", limits), "0\n", "clients can connect to a part of the database");
        side.sh(&format!("truncate -s -8192 data/{}", file.trim()));
        assert!(cause("shop", None).await.contains("already exists"));

        let mut client = live.shell("psql -XqAt -c 'SELECT 1' -c 'SELECT pg_sleep(300)' shop");
        let mut client = client.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        client.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        Box::pin(restore(transfer, "shop", Some(&replaced))).await.unwrap();
        assert!(!client.wait().unwrap().success());
        assert_eq!(live.sql("postgres", DATABASES), "kept\nshop\n");
        assert_eq!(["shop", "kept"].map(|it| live.sql(it, "SELECT count(*) FROM t")), ["5000\n", "1\n"]);
    }))
    .await;
}
