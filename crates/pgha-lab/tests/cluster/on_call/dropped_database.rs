//! Of two databases under load, one is dropped and restored. The other loses no row and no session.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{sql::Server, wait::until};

use crate::pooler::setup::{READ_PORT, WRITE_PORT, libpq};
use crate::restore::installer::{expect, kill_at, restore};
use crate::{defaults::scene, site::Site};

const LIMIT: Duration = Duration::from_secs(120);
const TABLE: &str = "CREATE TABLE sales (id serial PRIMARY KEY)";
const PROPERTIES: [&str; 5] = [
    "GRANT CREATE ON DATABASE shop TO pg_monitor",
    "ALTER DATABASE shop CONNECTION LIMIT 40",
    "ALTER DATABASE shop SET search_path = public, 'a b'",
    "ALTER ROLE app IN DATABASE shop SET work_mem = '7MB'",
    "COMMENT ON DATABASE shop IS 'the shop'",
];
const DESCRIPTION: &str = "
    SELECT datdba::regrole, datconnlimit, shobj_description(oid, 'pg_database'),
        ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
        ARRAY(SELECT setrole || setconfig::text FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1),
        ARRAY(SELECT extname FROM pg_extension ORDER BY 1),
        (SELECT relowner::regrole || relacl::text FROM pg_class WHERE relname = 'sales')
    FROM pg_database d WHERE datname = current_database()";

/// One session that inserts rows until its first error.
struct Writer {
    psql: Child,
    output: PathBuf,
}

impl Writer {
    fn start(site: &Site<'_>, server: &Server) -> Result<Self> {
        let output = site.file(&format!("{}-{}.log", server.database, server.address.port()));
        let (mut command, file) = (libpq(site, "psql", server), File::create(&output)?);
        command.args(["-XqAt", "--set=ON_ERROR_STOP=1"]).stdin(Stdio::piped()).stdout(file.try_clone()?).stderr(file);
        let mut writer = Self { psql: command.spawn()?, output };
        let input = b"INSERT INTO sales DEFAULT VALUES RETURNING id \\watch 0.05\n";
        writer.psql.stdin.take().context("psql has no input")?.write_all(input)?;
        until("the first rows", LIMIT, || {
            let printed = fs::read_to_string(&writer.output).unwrap_or_default();
            Ok(if printed.lines().count() > 20 { Ok(()) } else { Err(printed) })
        })?;
        Ok(writer)
    }

    /// Fails unless `server` has all acknowledged rows, and returns their number.
    fn check_rows(&self, server: &Server) -> Result<usize> {
        let printed = fs::read_to_string(&self.output)?;
        let ids: Vec<&str> = printed.lines().filter(|line| line.parse::<u32>().is_ok()).collect();
        let lost =
            server.query(&format!("SELECT unnest(ARRAY[{}]) EXCEPT SELECT id FROM sales", ids.join(",")), LIMIT)?;
        ensure!(lost.is_empty(), "{server:?} lacks the acknowledged rows {lost:?}");
        Ok(ids.len())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ended = self.psql.kill().and_then(|()| self.psql.wait());
    }
}

pub(super) fn restore_alone(site: &Site<'_>) -> Result<String> {
    let cluster = scene::cluster(site)?;
    let app = scene::quickstart(site).application(&cluster)?;
    let at =
        |database: &str, port: u16| Server { database: database.to_owned(), ..app.at((app.address.ip(), port).into()) };
    let (shop, reader) = (at("shop", WRITE_PORT), at("shop", READ_PORT));
    cluster.write("CREATE DATABASE shop OWNER app TEMPLATE template1")?;
    cluster.write(&PROPERTIES.join(";"))?;
    let direct = at("shop", app.address.port());
    direct.query(&format!("CREATE EXTENSION citext; {TABLE}; GRANT SELECT ON sales TO pg_monitor"), LIMIT)?;
    app.query(TABLE, LIMIT)?;
    cluster.host("db1")?.run("pghactl backup")?;
    let (mut others, dropped) =
        ([Writer::start(site, &app)?, Writer::start(site, &at("app", WRITE_PORT))?], Writer::start(site, &shop)?);
    let before = shop.query(DESCRIPTION, LIMIT)?;
    cluster.write("DROP DATABASE shop WITH (FORCE)")?;

    let options = ["--database", "shop", "--before-drop"];
    expect(site, &[&options[..], &["--plan"]].concat(), 0, &["the last drop of the database shop began"])?;
    kill_at(site, &options, |event| event["event"] == "step_done" && event["step"] == "restore the copy")?;
    let steps = restore(site, &options)?.ended_with(0)?.steps();
    let restored = dropped.check_rows(&shop)?;
    let after = shop.query(DESCRIPTION, LIMIT)?;
    ensure!(after == before, "the database is {after:?} instead of {before:?}");

    // Both poolers have server connections to the database that is replaced.
    let marker = "SELECT to_regclass('later')::text";
    shop.query("CREATE TABLE later ()", LIMIT)?;
    until("the table on a standby", LIMIT, || {
        Ok(reader.query("TABLE later", LIMIT).map_err(|error| error.to_string()))
    })?;
    expect(site, &options, 1, &["the database shop", "--replace"])?;
    restore(site, &[&options[..], &["--replace"]].concat())?.ended_with(0)?;
    for server in [&shop, &reader] {
        ensure!(server.query(marker, LIMIT)? == [[None]], "{server:?} still leads to the previous database");
    }

    restore(site, &["--database", "app", "--latest", "--as=-dev \"x\"=y"])?.ended_with(0)?;
    let copied = at("-dev \"x\"=y", app.address.port()).query("SELECT FROM sales LIMIT 1", LIMIT)?;
    ensure!(copied.len() == 1, "the copy has no rows");
    let mut kept = 0;
    for writer in &mut others {
        let printed = fs::read_to_string(&writer.output)?;
        ensure!(writer.psql.try_wait()?.is_none(), "a session in the other database has ended:\n{printed}");
        kept += writer.check_rows(&app)?;
    }
    drop(others);

    let drops =
        "SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE datname ~ '^(shop|-dev|pgha_)'";
    let drops = cluster.write(drops)?;
    ensure!(drops.len() == 3, "expected the restored database, the previous one and the copy: {drops:?}");
    for statement in drops.iter().flatten().flatten() {
        cluster.write(statement)?;
    }
    app.query("DROP TABLE sales", LIMIT)?;
    Ok(format!("{restored} rows restored ({steps}); the other database has all its {kept} rows and both sessions"))
}
