//! `restore --table`: a damaged table comes back, and everything that depends on it returns what it did before.

use anyhow::{Result, ensure};

use super::data::{LIMIT, now};
use super::installer::expect;
use super::repository::take_backup;
use crate::site::Site;

const SCHEMA: &str = "
    CREATE SCHEMA shop;
    CREATE TABLE shop.customers (id int PRIMARY KEY);
    CREATE TABLE shop.orders (
        id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES shop.customers, total numeric
    ) PARTITION BY RANGE (id);
    CREATE TABLE shop.early PARTITION OF shop.orders FOR VALUES FROM (0) TO (500);
    CREATE TABLE shop.late PARTITION OF shop.orders DEFAULT;
    CREATE TABLE shop.lines (id int REFERENCES shop.orders ON DELETE CASCADE);
    CREATE TABLE shop.audit (id int);
    CREATE FUNCTION shop.log() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO shop.audit VALUES (NEW.id); RETURN NEW; END';
    CREATE TRIGGER log AFTER INSERT ON shop.orders FOR EACH ROW EXECUTE FUNCTION shop.log();
    GRANT SELECT ON shop.orders TO pg_monitor;
    INSERT INTO shop.customers VALUES (0), (1);
    INSERT INTO shop.orders (customer, total) SELECT n % 2, random() FROM generate_series(1, 1000) n;
    INSERT INTO shop.lines SELECT generate_series(1, 900);
    CREATE VIEW shop.totals AS SELECT customer, sum(total) FROM shop.orders GROUP BY 1;
    CREATE MATERIALIZED VIEW shop.report AS TABLE shop.totals";

const DAMAGE: &str = "
    UPDATE shop.orders SET total = 0, customer = 0;
    DELETE FROM shop.orders WHERE id > 900;
    REFRESH MATERIALIZED VIEW shop.report;
    CREATE TABLE public.after_damage AS SELECT 7 AS id";

const OBJECTS: [&str; 11] = [
    "shop.orders",
    "shop.early",
    "shop.late",
    "shop.customers",
    "shop.lines",
    "shop.audit",
    "shop.totals",
    "shop.report",
    "(SELECT oid, relowner, relacl FROM pg_class WHERE relnamespace = 'shop'::regnamespace)",
    "(SELECT oid, confrelid, convalidated FROM pg_constraint WHERE connamespace = 'shop'::regnamespace)",
    "(SELECT oid, tgrelid, tgenabled FROM pg_trigger)",
];

/// The identity column, the incoming foreign key and the trigger must work for a new row.
const NEW_ORDER: &str = "
    WITH added AS (INSERT INTO shop.orders (customer) VALUES (1) RETURNING id) INSERT INTO shop.lines TABLE added;
    SELECT count(*)::text FROM shop.audit;
    SELECT id::text FROM public.after_damage";

fn checksum(object: &str) -> String {
    format!("SELECT md5(string_agg(it::text, ',' ORDER BY it::text)) FROM {object} it;")
}

pub(crate) fn damaged_table(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    let application = cluster.application(&site.secrets())?;
    let ask = |statements: &str| application.query(statements, LIMIT);
    let checksums = OBJECTS.map(checksum).concat();
    ask(SCHEMA)?;
    let (before, orders) = (ask(&checksums)?, ask(&checksum("shop.orders"))?);
    let then = now(cluster)?;
    ask(DAMAGE)?;
    let damaged = ask(&checksums)?;
    ensure!(damaged != before, "the checksums do not show the damage");
    let restore = |options: &[&str], code: i32, texts: &[&str]| {
        let table = ["--time", then.as_str(), "--database", "app", "--table", "shop.orders"];
        expect(site, &[&table[..], options].concat(), code, texts)
    };

    restore(&["--plan", "--check"], 3, &["once the side copy exists"])?;
    let primary = cluster.await_complete(LIMIT)?.primary;
    restore(&["--host", &primary], 0, &["shop.orders_restored has the 1000 rows", "remove the copy"])?;
    ensure!(ask(&checksum("shop.orders_restored"))? == orders, "the rows beside the table are not those of {then}");
    ask("DROP TABLE shop.orders_restored")?;
    restore(&["--replace"], 1, &["all rows are replaced", "--yes", "the copy is kept"])?;
    restore(&["--replace", "--plan"], 0, &["materialized view shop.report is refreshed"])?;
    restore(&["shop.typo", "--replace", "--yes"], 1, &["shop.typo did not exist"])?;
    ensure!(ask(&checksums)? == damaged, "a table has changed without a confirmed --replace");

    restore(&["--replace", "--yes"], 0, &["using the copy on", "shop.orders has the 1000 rows"])?;
    let after = ask(&checksums)?;
    ensure!(after == before, "the checksums of {OBJECTS:?} are {after:?} instead of {before:?}");
    let rows = ask(NEW_ORDER)?;
    ensure!(rows == ["1001", "7"].map(|value| [Some(value.to_owned())]), "{rows:?}");
    ask("DROP SCHEMA shop CASCADE; DROP TABLE public.after_damage")?;
    expect(site, &["--remove-copy"], 0, &["1 change made"])?;
    Ok(format!("{} checksums are those of {then}", OBJECTS.len()))
}
