//! 10,000 and 100,000 tables, each with an index and a row, and with a reader and a writer in the inventory.

use anyhow::{Result, ensure};
use pgha_lab::cluster::DATABASES;

use super::operations::{backup_and_restore, bare_base_backup, clone, failover_and_rejoin, first, idle, switchover};
use super::trial::{Trial, case};
use crate::sections::Group;
use crate::site::Site;

const ROLES: &str = r#"
roles = [{ name = "api" }, { name = "reports" }]
databases = [{ name = "app", owner = "app", readers = ["reports"], writers = ["api"] }]
"#;
const TABLES: &str = "FROM pg_class WHERE relkind = 'r' AND relname ~ '^t[0-9]+$'";

pub(crate) fn group() -> Group {
    case(install, measure, [10_000, 100_000])
}

fn install(site: &Site<'_>) -> Result<String> {
    site.extend(ROLES)?;
    site.converge()?;
    Ok("a reader and a writer".to_owned())
}

fn measure(site: &Site<'_>, tables: usize) -> Result<String> {
    let trial = Trial::new(site, &DATABASES)?;
    let count = |condition: &str| -> Result<usize> {
        Ok(first(trial.query(&format!("SELECT count(*) {TABLES} AND {condition}"))?)?.parse()?)
    };
    // No default privileges cover what the superuser creates, so the installer has to grant on each table.
    trial.query(&format!(
        "DO $$ BEGIN FOR n IN {} + 1..{tables} LOOP \
           EXECUTE format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (%1$s)', n); \
           IF n % 500 = 0 THEN COMMIT; END IF; \
         END LOOP; END $$",
        count("true")?
    ))?;
    trial.record(format!("{tables} tables"));
    trial.settle()?;
    trial.time("grants", || site.converge())?;
    let granted = count("has_table_privilege('reports', oid, 'SELECT') AND has_table_privilege('api', oid, 'INSERT')")?;
    ensure!(granted == tables, "{granted} tables have their grants");
    trial.time("run without changes", || site.converge())?;
    idle(&trial)?;
    switchover(&trial)?;
    failover_and_rejoin(&trial)?;
    bare_base_backup(&trial)?;
    clone(&trial)?;
    backup_and_restore(&trial, &format!("SELECT count(*) {TABLES}"), "DROP TABLE t1")?;
    Ok(trial.finish())
}
