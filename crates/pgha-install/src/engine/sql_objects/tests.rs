//! Applies inventories to a real PostgreSQL, through an SSH server on the loopback interface.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use pgha_inventory::model::Cluster;
use pgha_preload::LIBRARY;
use pgha_preload::environment::{IS_COPY, NEW_DATABASE_FILE, NEW_DATABASE_FILE_NAME};

use super::SqlObjects;
use crate::credentials::secrets::{Renewal, Secrets};
use crate::host::remote::Remote;
use crate::host::sql::{identifier, literal};
use crate::host::test_server::{self, Postgres};
use crate::resource::sql::{Difference, SqlChange, Statement, new_database_query};

const SHOP: &str = r#"
[[roles]]
name = "reader"
connection_limit = 5
valid_until = 2040-01-31
settings = { search_path = ["$user", "Sales, EU", "sales"], TimeZone = "UTC", "app.mode" = "it's\\on" }
[[roles]]
name = "writer"
settings.search_path = "Sales, public"
[[roles]]
name = "migrator"
member_of = ["app"]
[[roles]]
name = "monitor"
password = false
inherit = true
member_of = ["pg_monitor"]
[[databases]]
name = "shop"
owner = "app"
locale = "C"
connection_limit = 50
settings = { work_mem = "8MB", temp_tablespaces = [], local_preload_libraries = [] }
schemas = ["sales", { name = "audit", owner = "migrator" }]
extensions = ["pg_buffercache", { name = "pg_trgm", schema = "sales" }]
readers = ["reader"]
writers = ["writer"]
"#;

fn cluster(keys: &str) -> Cluster {
    pgha_inventory::parse(
        "t",
        &format!("hosts = [{{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }}]\n{keys}"),
    )
    .unwrap()
}

/// An operator with a server and a secrets file.
struct Operator<'a> {
    server: Postgres,
    remote: Remote<'a>,
}

impl Operator<'_> {
    fn secrets(&self, cluster: &Cluster) -> Secrets {
        Secrets::load(&self.server.directory.path().join("t.toml"), cluster).unwrap()
    }

    fn objects<'a>(&'a self, cluster: &'a Cluster, secrets: &'a Secrets) -> SqlObjects<'a> {
        SqlObjects { remote: &self.remote, psql: self.server.psql(), cluster, secrets }
    }

    async fn plan(&self, keys: &str) -> Difference {
        let cluster = cluster(keys);
        Box::pin(self.objects(&cluster, &self.secrets(&cluster)).difference()).await.unwrap()
    }

    async fn summaries(&self, keys: &str) -> Vec<String> {
        self.plan(keys).await.changes.into_iter().map(|change| change.summary).collect()
    }

    /// Also checks that a second run would change nothing.
    async fn apply(&self, keys: &str) {
        let cluster = cluster(keys);
        let secrets = self.secrets(&cluster);
        secrets.save().unwrap();
        self.write(NEW_DATABASE_FILE_NAME, new_database_query(&cluster, secrets.replication_user()).as_bytes());
        let objects = self.objects(&cluster, &secrets);
        Box::pin(objects.converge(|_| true, async |changes| objects.apply(changes, |_| {}).await)).await.unwrap();
        assert_eq!(self.summaries(keys).await, [""; 0]);
    }

    fn write(&self, name: &str, content: &[u8]) {
        let file = self.server.directory.path().join(name);
        fs::write(&file, content).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o644)).unwrap();
    }

    /// Restarts the server with pgha's library.
    fn preload(&self) {
        self.write("libpgha.so", LIBRARY);
        let wrapper = format!(
            "#!/bin/sh\n{IS_COPY}=1 {NEW_DATABASE_FILE}=$PGHOST/{NEW_DATABASE_FILE_NAME} LD_PRELOAD=$PGHOST/libpgha.so exec postgres \"$@\""
        );
        self.write("wrapper", wrapper.as_bytes());
        self.server.sh(r#"install wrapper start; pg_ctl -D data -w stop; pg_ctl -D data -l log -w -p ./start start -o "-F -k $PWD""#);
    }

    /// The roles that can log in, except superusers.
    async fn admitted(&self, database: &str) -> String {
        let query = format!(
            "SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles
             WHERE rolcanlogin AND NOT rolsuper AND has_database_privilege(oid, {}, 'CONNECT')",
            literal(database)
        );
        self.sql("postgres", &query).await
    }

    async fn sql_as(&self, role: &str, database: &str, sql: &str) -> Result<String, String> {
        let sql = format!("SET SESSION AUTHORIZATION {}; {sql}", identifier(role));
        let output = self.server.psql().database(database).run(&self.remote, "test", &sql).await;
        output.map(|text| text.trim_end().to_owned()).map_err(|failure| failure.cause)
    }

    async fn sql(&self, database: &str, sql: &str) -> String {
        self.sql_as("postgres", database, sql).await.unwrap()
    }

    async fn is_denied(&self, role: &str, sql: &str) -> bool {
        self.sql_as(role, "shop", sql).await.is_err_and(|error| error.contains("permission denied"))
    }
}

async fn with_operator(test: impl AsyncFnOnce(&Operator<'_>)) {
    let hosts = cluster("").hosts;
    let remote = Remote { host: &hosts[0], session: Box::pin(test_server::connect()).await };
    let logging = "printf '%s\\n' wal_level=logical log_statement=all session_preload_libraries=auto_explain \
                   auto_explain.log_min_duration=0 >>data/postgresql.conf";
    Box::pin(test(&Operator { server: Postgres::configured(5432, logging), remote })).await;
}

#[tokio::test]
async fn grants_cover_future_tables_and_drift_is_repaired() {
    with_operator(async |it| {
        it.apply(SHOP).await;
        // In a schema that is not declared, and by a member of the owner.
        it.sql_as("app", "shop", "CREATE SCHEMA later; CREATE TABLE later.t (id serial)").await.unwrap();
        it.sql_as("migrator", "shop", "CREATE TABLE sales.t (id serial)").await.unwrap();
        let write = "INSERT INTO later.t DEFAULT VALUES; INSERT INTO sales.t DEFAULT VALUES; UPDATE sales.t SET id = 2";
        it.sql_as("writer", "shop", write).await.unwrap();
        assert_eq!(it.sql_as("reader", "shop", "SELECT * FROM later.t, sales.t").await.unwrap(), "1|2");
        assert!(it.is_denied("reader", "DELETE FROM sales.t").await);
        assert!(it.is_denied("writer", "TRUNCATE sales.t").await);
        assert!(it.is_denied("writer", "SELECT FROM public.pg_buffercache").await);
        assert_eq!(it.summaries(SHOP).await, [""; 0]);

        let drift = "ALTER ROLE reader NOLOGIN CREATEDB CONNECTION LIMIT 1 VALID UNTIL 'infinity';
            ALTER ROLE writer PASSWORD 'by hand'; ALTER ROLE writer SET search_path = 'sales, public';
            ALTER ROLE monitor PASSWORD 'by hand'; REVOKE pg_monitor FROM monitor; GRANT pg_monitor TO migrator;
            ALTER DATABASE shop RESET work_mem; ALTER SCHEMA audit OWNER TO app; DROP EXTENSION pg_buffercache;
            ALTER EXTENSION pg_trgm SET SCHEMA public; GRANT INSERT ON later.t TO reader; REVOKE DELETE ON later.t, sales.t FROM writer;
            ALTER DEFAULT PRIVILEGES FOR ROLE app REVOKE SELECT ON TABLES FROM reader;
            ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA sales GRANT UPDATE ON TABLES TO reader;";
        it.sql("shop", drift).await;
        let expected = [
            "alter role reader: CONNECTION LIMIT 5, VALID UNTIL '2040-01-31T00:00:00Z'",
            "set the password of writer to that of the secrets file",
            "remove the password of monitor",
            r#"set search_path = ["sales", "public"] for role writer (was ["sales, public"])"#,
            "grant role pg_monitor to monitor",
            r#"set work_mem = "8MB" for database shop"#,
            "change the owner of schema audit in shop from app to migrator",
            "move extension pg_trgm in shop from schema public to sales",
            "create extension pg_buffercache in shop",
            "grant to reader on what app creates in shop: SELECT on tables",
            "revoke from reader on what app creates in schema sales of shop: UPDATE on tables",
            "revoke INSERT on table later.t in shop from reader",
            "grant SELECT, INSERT, UPDATE, DELETE on table later.t and 1 more in shop to writer",
        ];
        assert_eq!(it.summaries(SHOP).await, expected);
        assert!(it.plan(SHOP).await.warnings.concat().contains("migrator stays a member of pg_monitor"));
        it.apply(SHOP).await;
        assert!(it.is_denied("reader", "INSERT INTO later.t VALUES (1)").await);
        assert_eq!(it.sql("shop", "SELECT rolcanlogin, rolcreatedb FROM pg_roles WHERE rolname = 'reader'").await, "f|t");

        let bare = "roles = [{ name = 'reader' }]\ndatabases = [{ name = 'shop', owner = 'app' }]";
        assert_eq!(it.plan(bare).await, Difference::default());
        let fixed = it.plan("databases = [{ name = 'shop', owner = 'app', locale = 'de_DE.UTF-8', icu_locale = 'de' }]").await;
        assert!(fixed.changes.is_empty() && fixed.warnings.len() == 3, "{fixed:?}");
        it.apply(&SHOP.replace("inherit = true", "inherit = false")).await;
        assert_eq!(it.sql("shop", "SELECT pg_has_role('monitor', 'pg_monitor', 'USAGE')").await, "f");
    })
    .await;
}

#[tokio::test]
async fn a_role_logs_in_only_where_the_inventory_or_a_grant_admits_it() {
    with_operator(async |it| {
        let existing = "CREATE ROLE app LOGIN; CREATE ROLE crm LOGIN; CREATE ROLE by_hand LOGIN; CREATE DATABASE shop OWNER app;
                        CREATE ROLE maker LOGIN; CREATE DATABASE undeclared OWNER maker; GRANT CONNECT ON DATABASE undeclared TO crm";
        it.sql("postgres", existing).await;
        it.sql("shop", "CREATE TABLE public.t (); GRANT SELECT ON public.t TO by_hand").await;
        it.sql("undeclared", "CREATE TABLE public.t (); GRANT SELECT ON public.t TO by_hand").await;
        assert_eq!(it.plan("databases = []").await, Difference::default(), "as after an adoption");
        let keys = "roles = [{ name = 'api' }, { name = 'migrator', inherit = false, member_of = ['app'] },
                { name = 'monitor', member_of = ['pg_monitor'], databases = ['crm'] }, { name = 'dump', member_of = ['pg_read_all_data'] }]
            databases = [{ name = 'shop', owner = 'app', writers = ['api'] }, { name = 'crm' }]";
        let plan = it.plan(keys).await;
        let dangers: Vec<&str> = plan.changes.iter().filter_map(|change| change.danger.as_deref()).collect();
        assert!(dangers[0].starts_with("crm, maker will no longer be able to log in to the database shop"), "{dangers:?}");
        let undeclared = "app will no longer be able to log in to the database undeclared";
        assert!(dangers.iter().any(|it| it.starts_with(undeclared)), "{dangers:?}");

        let admitted = "SELECT datname, string_agg(rolname, ' ' ORDER BY rolname) FROM pg_database d, pg_roles r
            WHERE datallowconn AND rolcanlogin AND NOT rolsuper
                AND has_database_privilege(r.oid, d.oid, 'CONNECT') GROUP BY 1 ORDER BY 1";
        it.apply(keys).await;
        let expected = "crm|crm dump monitor\npostgres|dump monitor\nshop|api app by_hand dump migrator\nundeclared|by_hand crm dump maker monitor";
        assert_eq!(it.sql("postgres", admitted).await, expected);
        it.apply(&format!("{keys}\npostgres.public_databases = ['crm']")).await;
        assert!(it.sql("postgres", admitted).await.starts_with("crm|api app by_hand crm dump maker migrator monitor\n"));
    })
    .await;
}

#[tokio::test]
async fn the_clients_of_an_undeclared_database_keep_it_without_privileges_there() {
    with_operator(async |it| {
        let existing =
            "CREATE ROLE web LOGIN; CREATE ROLE cdc LOGIN REPLICATION; CREATE ROLE idle LOGIN; CREATE DATABASE old";
        it.sql("postgres", existing).await;
        it.sql("old", "SELECT pg_create_logical_replication_slot('changes', 'pgoutput')").await;
        let mut config = tokio_postgres::Config::new();
        config.host_path(it.server.directory.path()).port(it.server.port).user("web").dbname("old");
        let _session = config.connect(tokio_postgres::NoTls).await.unwrap();
        it.apply("databases = []\nroles = [{ name = 'monitor', member_of = ['pg_monitor'] }]").await;
        assert_eq!(it.admitted("old").await, "cdc monitor web");
    })
    .await;
}

#[tokio::test]
async fn a_new_database_admits_at_once_whom_a_run_would_admit() {
    with_operator(async |it| {
        it.preload();
        it.apply("databases = []").await;
        // As for the lookup function of an old PgBouncer.
        let existing = "CREATE ROLE pgha_pooler; CREATE ROLE pgha_pooler_1 LOGIN IN ROLE pgha_pooler; CREATE ROLE tenant LOGIN;
            CREATE SCHEMA lookup; GRANT USAGE ON SCHEMA lookup TO pgha_pooler, tenant; CREATE DATABASE early TEMPLATE template0";
        it.sql("template1", existing).await;
        assert_eq!(it.admitted("early").await, "pgha_pooler_1 tenant", "the inventory has no applications");

        let keys = r#"postgres.public_databases = ["öpen's \\"]
            roles = [{ name = 'maker', createdb = true, inherit = false, member_of = ['app'] }, { name = 'api' },
                { name = 'monitor', member_of = ['pg_monitor'] }, { name = 'dump', inherit = false, member_of = ['pg_read_all_data'] },
                { name = "o'Ödd\\", databases = ['shop'] }]
            databases = [{ name = 'shop', owner = 'app', writers = ['api'] }]"#;
        it.apply(keys).await;
        let of_shop = r"api app dump maker o'Ödd\ pgha_pooler_1";
        assert_eq!(it.admitted("shop").await, of_shop);
        let cases = [
            ("own", "TEMPLATE template0", "dump maker monitor"),
            ("given", "OWNER app", "app dump maker monitor pgha_pooler_1 tenant"),
            (r#"it's "Ödd" \ %I"#, "TEMPLATE template0", "dump maker monitor"),
            (r"öpen's \", "", r"api app dump maker monitor o'Ödd\ pgha_pooler_1 tenant"),
        ];
        let create = async |name: &str, options: &str| {
            let sql = format!("CREATE DATABASE {} {options}", identifier(name));
            it.sql_as("maker", "postgres", &sql).await.unwrap();
        };
        for (name, options, admitted) in cases {
            create(name, options).await;
            assert_eq!(it.admitted(name).await, admitted, "{name}");
        }
        assert_eq!(it.summaries(keys).await, [""; 0]);
        it.sql("postgres", "DROP DATABASE shop").await;
        create("shop", "OWNER app").await;
        assert_eq!(it.admitted("shop").await, of_shop);

        // Without the library's rule, a run has the same result.
        fs::remove_file(it.server.directory.path().join(NEW_DATABASE_FILE_NAME)).unwrap();
        for (name, options, _) in cases {
            it.sql("postgres", &format!("DROP DATABASE {}", identifier(name))).await;
            create(name, options).await;
        }
        it.apply(keys).await;
        for (name, _, admitted) in cases {
            assert_eq!(it.admitted(name).await, admitted, "{name}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_new_database_from_a_dump_has_the_privileges_of_the_dump() {
    with_operator(async |it| {
        it.preload();
        it.sql("postgres", "CREATE ROLE web LOGIN; CREATE DATABASE open; CREATE DATABASE closed").await;
        it.sql("open", "CREATE TABLE public.t (); GRANT SELECT ON public.t TO web").await;
        it.sql("postgres", "REVOKE CONNECT ON DATABASE closed FROM PUBLIC").await;
        it.server.sh("for it in open closed; do pg_dump -Fc -f $it.dump $it; done; pg_dumpall -f all.sql");
        let keys = "databases = []\nroles = [{ name = 'monitor', member_of = ['pg_monitor'] }, { name = 'other' }]";
        it.apply(keys).await;
        for restore in
            ["for it in open closed; do pg_restore --create -d postgres $it.dump; done", "psql -Xq -f all.sql"]
        {
            it.server.sh(&format!("dropdb open; dropdb closed; {restore}"));
            assert_eq!(
                [it.admitted("open").await, it.admitted("closed").await],
                ["monitor other web", ""],
                "{restore}"
            );
            it.apply(keys).await;
            assert_eq!(it.admitted("open").await, "monitor web", "{restore}");
        }
        it.server.sh("createdb plain");
        assert_eq!(it.admitted("plain").await, "monitor");
    })
    .await;
}

#[tokio::test]
async fn an_existing_database_is_taken_over_safely() {
    with_operator(async |it| {
        it.sql("postgres", "CREATE ROLE app LOGIN PASSWORD 'mine'; CREATE ROLE old; CREATE DATABASE shop OWNER old").await;
        // An owner's functions and settings must not affect the superuser's session.
        let owned = "CREATE FUNCTION public.format(text, text, text) RETURNS text LANGUAGE sql AS 'SELECT (1 / 0)::text';
            SELECT format('CREATE TABLE public.t%s ()', n) FROM generate_series(1, 10) n \\gexec
            ALTER DATABASE shop SET search_path = public, pg_catalog; ALTER DATABASE shop SET default_transaction_read_only = on;";
        it.sql_as("old", "shop", owned).await.unwrap();
        let keys = "roles = [{ name = 'app' }, { name = 'shop', login = false }]\ndatabases = [{ name = 'shop', readers = ['app'] }]";
        let verifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'";
        let before = it.sql("postgres", verifier).await;

        it.sql("shop", "BEGIN; ALTER TABLE public.t7 ADD x int; PREPARE TRANSACTION 'open'").await;
        let cluster = cluster(keys);
        let secrets = it.secrets(&cluster);
        let objects = it.objects(&cluster, &secrets);
        let impatient = async |changes: &[SqlChange]| {
            let mut changes = changes.to_vec();
            if let Statement::Plain(sql) = &mut changes[0].statement {
                // Shortens the timeout, and fails if there is none.
                sql.insert_str(0, "SELECT set_config('lock_timeout', (setting::int / 100)::text, false), 1 / setting::int \
                                   FROM pg_settings WHERE name = 'lock_timeout';\n");
            }
            objects.apply(&changes, |_| {}).await
        };
        let failure = Box::pin(objects.converge(|_| true, impatient)).await.unwrap_err();
        assert!(failure.to_string().contains("an open transaction holds a lock"), "{failure}");
        let granted = "SELECT count(*) FROM pg_class WHERE relname ~ '^t\\d+$' AND relacl IS NOT NULL";
        assert_ne!(it.sql("shop", granted).await, "0", "the waiting grant has held the other tables");
        it.sql("shop", "ROLLBACK PREPARED 'open'").await;

        it.apply(keys).await;
        assert_eq!(it.sql_as("app", "shop", "SELECT count(*) FROM public.t1, public.t7, public.t10").await.unwrap(), "0");
        assert_eq!(it.sql("shop", "SELECT datdba::regrole FROM pg_database WHERE datname = 'shop'").await, "old");
        assert_eq!(it.sql("postgres", verifier).await, before);
        assert!(!it.secrets(&cluster).knows_password("app"));

        // A password that is given in the file counts, after a confirmation.
        let text = fs::read_to_string(secrets.path()).unwrap();
        fs::write(secrets.path(), format!("{text}app_password = 'given'\n")).unwrap();
        assert!(matches!(&it.plan(keys).await.changes[..], [change] if change.danger.is_some()));
        it.apply(keys).await;
        assert!(pgha_client::scram::matches(&it.sql("postgres", verifier).await, "given"));
    })
    .await;
}

#[tokio::test]
async fn the_plan_warns_of_an_owners_other_password_and_of_grants_on_extensions() {
    with_operator(async |it| {
        let keys = "roles = [{ name = 'api' }]\n[[databases]]\nname = 'crm'\nowner = 'crm'\n\
                    [[databases]]\nname = 'shop'\nwriters = ['api']";
        it.sql("postgres", "CREATE DATABASE shop").await;
        it.apply(keys).await;
        assert_eq!(it.plan(keys).await.warnings, [""; 0]);
        it.sql("postgres", "ALTER ROLE crm PASSWORD 'own'").await;
        let warnings = it.plan(&format!("{keys}\nextensions = ['pg_buffercache']")).await.warnings;
        let [password, extension] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(
            password.starts_with("crm has another password") && extension.contains("default privileges of postgres")
        );
    })
    .await;
}

#[tokio::test]
async fn unloading_a_library_of_a_role_needs_a_confirmation() {
    with_operator(async |it| {
        it.sql("postgres", "CREATE ROLE api; ALTER ROLE api SET session_preload_libraries = auto_explain").await;
        for (list, is_unloaded) in [("'passwordcheck'", true), ("'passwordcheck', 'auto_explain'", false)] {
            let keys = format!("roles = [{{ name = 'api', settings.session_preload_libraries = [{list}] }}]");
            let dangers: String = it.plan(&keys).await.changes.into_iter().filter_map(|change| change.danger).collect();
            assert_eq!(dangers.contains("will no longer load auto_explain"), is_unloaded);
        }
    })
    .await;
}

#[tokio::test]
async fn an_owner_a_newer_extension_and_the_search_path_stay() {
    with_operator(async |it| {
        it.sql("postgres", "CREATE ROLE app LOGIN; CREATE ROLE old; CREATE DATABASE shop OWNER old").await;
        it.sql("shop", "DROP SCHEMA public; DROP EXTENSION plpgsql; CREATE SCHEMA s; CREATE EXTENSION hstore SCHEMA s").await;
        let keys = "postgres.public_databases = ['shop', 'postgres', 'template1']\n[[databases]]\nname = 'shop'\nowner = 'app'\nextensions = ['plpgsql', { name = 'hstore', version = '1.4' }]";
        let Difference { mut changes, warnings } = it.plan(keys).await;
        assert!(changes.len() == 1 && warnings.len() == 2, "{changes:?} {warnings:?}");
        it.apply(keys).await;

        // As the scripts of PostGIS read it.
        let Statement::Script(sql) = &mut changes[0].statement else { panic!("{changes:?}") };
        *sql = "CREATE TABLE s.seen AS SELECT reset_val FROM pg_settings WHERE name = 'search_path'".to_owned();
        let cluster = cluster(keys);
        it.objects(&cluster, &it.secrets(&cluster)).apply(&changes[..1], |_| {}).await.unwrap();
        assert_eq!(it.sql("shop", "TABLE s.seen").await, "\"$user\", public");
    })
    .await;
}

#[tokio::test]
async fn any_name_stays_text_and_no_password_is_logged() {
    with_operator(async |it| {
        let names = ["-o'Neil \"x\" \\gexec :a $(id) %s;\n\\q ü\n", "dbname=postgres", "all", &"ü".repeat(31)];
        let [odd, equals, all, long] = names.map(toml::Value::from);
        let keys = format!(
            "[[roles]]\nname = {odd}\nmember_of = [{long}]\nsettings = {{ search_path = [{odd}], role = {long} }}\n\
             [[roles]]\nname = {long}\nlogin = false\n\
             [[databases]]\nname = {odd}\nowner = {all}\nschemas = [{odd}]\nwriters = [{odd}]\n\
             extensions = [{{ name = 'pg_trgm', schema = {odd} }}]\n\
             [[databases]]\nname = {equals}\nowner = {odd}\nicu_locale = 'de-DE'\nschemas = [{{ name = {all}, owner = {long} }}]\n"
        );
        assert!(it.summaries(&keys).await.iter().all(|line| !line.contains(char::is_control)));
        it.apply(&keys).await;
        assert_eq!(it.plan(&keys).await, Difference::default());
        let table = format!("{0}.{0}", identifier(names[0]));
        it.sql(names[0], &format!("CREATE TABLE {table} (id serial)")).await;
        it.apply(&keys).await;
        it.sql_as(names[0], names[0], &format!("INSERT INTO {table} DEFAULT VALUES")).await.unwrap();
        let schemas = "SELECT count(*) FROM pg_namespace WHERE nspname = 'all'";
        assert_eq!([it.sql(names[1], schemas).await, it.sql("postgres", schemas).await], ["1", "0"]);

        let cluster = cluster(&keys);
        it.secrets(&cluster).renewed(&Renewal::Owners(vec![names[0].to_owned()])).save().unwrap();
        let secrets = it.secrets(&cluster);
        assert_eq!(secrets.changed_roles(&cluster), [names[0]]);
        it.objects(&cluster, &secrets).set_passwords(&secrets.changed_roles(&cluster)).await.unwrap();
        secrets.clear_pending().unwrap();
        assert_eq!(it.summaries(&keys).await, [""; 0]);
        let log = fs::read_to_string(it.server.directory.path().join("log")).unwrap();
        assert!(log.contains("CREATE DATABASE") && !log.contains("SCRAM-SHA-256") && !log.contains(secrets.role_password(names[0])));
    })
    .await;
}

#[tokio::test]
async fn what_a_playbook_has_left_is_corrected() {
    with_operator(async |it| {
        let keys = "roles = [{ name = 'old' }]\n[[databases]]\nname = 'shop'\nowner = 'app'\nreaders = ['old']\n\
                    schemas = ['ext']\nextensions = ['earthdistance', { name = 'cube', schema = 'ext', version = '1.4' }]";
        it.apply(keys).await;
        let cube = "SELECT extnamespace::regnamespace, extversion FROM pg_extension WHERE extname = 'cube'";
        assert_eq!(it.sql("shop", cube).await, "ext|1.4");

        let password = it.secrets(&cluster(keys)).role_password("old").to_owned();
        let left = format!(
            "SET password_encryption = md5; ALTER ROLE old PASSWORD '{password}'; CREATE TABLE ext.t (); GRANT ALL ON ext.t TO old"
        );
        it.sql("shop", &left).await;
        it.apply(keys).await;
        assert!(it.sql("shop", "SELECT rolpassword FROM pg_authid WHERE rolname = 'old'").await.starts_with("SCRAM"));
        let granted = "SELECT privilege_type FROM pg_class, aclexplode(relacl) WHERE relname = 't' AND grantee = 'old'::regrole";
        assert_eq!(it.sql("shop", granted).await, "SELECT");

        let other_grantor = "CREATE ROLE admin; GRANT app TO admin WITH ADMIN OPTION; SET ROLE admin; GRANT app TO old";
        it.sql("shop", other_grantor).await;
        let keys = keys.replace("{ name = 'old' }", "{ name = 'old', inherit = false, member_of = ['app'] }");
        it.apply(&keys).await;
        let inherits = it.sql("shop", "SELECT pg_has_role('old', 'app', 'USAGE')").await == "t";
        assert_eq!(it.plan(&keys).await.warnings.concat().contains("GRANTED BY admin"), inherits);
    })
    .await;
}

#[test]
fn a_hash_and_a_shared_key_are_no_passwords() {
    let directory = tempfile::tempdir().unwrap();
    let cluster =
        cluster("roles = [{ name = 'a' }, { name = 'b' }, { name = 'c' }, { name = 'rest' }, { name = 'role_rest' }]");
    let load = || Secrets::load(&directory.path().join("t.toml"), &cluster).unwrap();
    load().save().unwrap();
    let given = format!("a_password = 'md5{:032}'\nb_password = 'SCRAM-SHA-256$4096:x'\nc_password = 'md5'\n", 0);
    fs::write(load().path(), given + &fs::read_to_string(load().path()).unwrap()).unwrap();
    let conflicts: Vec<String> = load().role_conflicts(&cluster).into_iter().map(|(what, _)| what).collect();
    let expected = ["a_password in", "b_password in", "the roles rest and role_rest", "the roles role_rest and rest"];
    assert!(
        conflicts.len() == 4 && conflicts.iter().zip(expected).all(|(it, start)| it.starts_with(start)),
        "{conflicts:?}"
    );
}

#[tokio::test]
async fn roles_share_a_session_and_a_failure_names_its_change() {
    with_operator(async |it| {
        let keys = "roles = [{ name = 'a' }, { name = 'b' }, { name = 'c' }, { name = 'd' }]";
        let cluster = cluster(keys);
        let secrets = it.secrets(&cluster);
        secrets.save().unwrap();
        let (objects, done) = (it.objects(&cluster, &secrets), std::cell::RefCell::new(Vec::new()));
        let raced = async |changes: &[SqlChange]| {
            it.sql("postgres", "CREATE ROLE c").await;
            objects.apply(changes, |index| done.borrow_mut().push(changes[index].summary.clone())).await
        };
        let failure = Box::pin(objects.converge(|_| true, raced)).await.unwrap_err();
        assert!(failure.step == "create role c" && failure.cause.contains("already exists"), "{failure}");
        assert!(done.take().ends_with(&["create role a".to_owned(), "create role b".to_owned()]));
        assert_eq!(it.secrets(&cluster).role_password("b"), secrets.role_password("b"));
        it.apply(keys).await;
    })
    .await;
}
