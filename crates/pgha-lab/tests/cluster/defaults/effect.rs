//! A declaration does what it says.

use anyhow::{Result, ensure};
use pgha_lab::cluster::DATABASES;
use pgha_lab::faults::CONVERGED;
use pgha_lab::{Host, release};

use super::scene;
use crate::sections::Section;
use crate::site::{Site, feed};

const SET: &str = "pghactl config set postgresql.parameters";
const LIBRARIES: &str = "shared_preload_libraries";

const EXTENSIONS: &str = "postgres.packages = ['postgresql-15-cron', 'postgresql-15-pgaudit']
postgres.parameters.shared_preload_libraries = 'auth_delay'
databases = [{ name = 'app', extensions = ['pg_stat_statements', 'pg_cron', 'pgaudit'] }]";

pub(super) fn sections() -> Vec<Section> {
    vec![
        Section::new("statements", statements),
        Section::new("serializable", serializable),
        Section::new("extensions", extensions),
    ]
}

fn primary(site: &Site<'_>) -> Result<Host> {
    Ok(site.lab.host(&scene::cluster(site)?.await_complete(CONVERGED)?.primary)?)
}

fn sql(host: &Host, statements: &str) -> Result<String> {
    let said = feed(host, "cd /; sudo -u postgres psql -qAtX -v ON_ERROR_STOP=1 app", statements)?;
    ensure!(said.code == Some(0), "{statements} on {}: {}", host.name(), said.text);
    Ok(said.text.trim().to_owned())
}

fn ensure_preloaded(site: &Site<'_>, expected: &str) -> Result<()> {
    for name in DATABASES {
        let found = sql(&site.lab.host(name)?, &format!("SHOW {LIBRARIES}"))?;
        ensure!(found == expected, "{name} preloads {found}, and not {expected}");
    }
    Ok(())
}

fn statements(site: &Site<'_>) -> Result<String> {
    ensure_preloaded(site, "pg_stat_statements")?;
    let script = "BEGIN; CREATE EXTENSION pg_stat_statements; CREATE ROLE passing PASSWORD 'hunter2';
        SELECT count(*) > 0, bool_or(query ~ 'hunter2') FROM pg_stat_statements; ROLLBACK;";
    let found = sql(&primary(site)?, script)?;
    ensure!(found == "t|f", "has statements, has the password: {found}");
    Ok("tracked, without passwords".to_owned())
}

fn serializable(site: &Site<'_>) -> Result<String> {
    let said = feed(&primary(site)?, &format!("{SET}.default_transaction_isolation=serializable"), "")?;
    ensure!(said.code != Some(0) && said.text.contains("read port"), "{}", said.text);
    Ok("refused by pghactl".to_owned())
}

fn extensions(site: &Site<'_>) -> Result<String> {
    let host = primary(site)?;
    host.run(&format!("{SET}.{LIBRARIES}=auto_explain"))?;
    site.extend(&release::current().adapt(EXTENSIONS))?;
    site.converge()?;
    let host = primary(site)?;
    ensure_preloaded(site, "pg_stat_statements,pg_cron,pgaudit,auto_explain,auth_delay")?;
    sql(&host, "SELECT count(*) FROM pg_stat_statements; SELECT cron.schedule('* * * * *', 'SELECT 1')")?;
    let launcher = "SELECT datname FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'";
    ensure!(sql(&host, launcher)? == "app", "pg_cron does not run in the database app");

    sql(&host, "DROP EXTENSION pg_stat_statements, pg_cron, pgaudit")?;
    host.run(&format!("{SET}.{LIBRARIES}=null"))?;
    scene::restore(site)?;
    ensure_preloaded(site, "pg_stat_statements")?;
    Ok("preloaded in one run, beside the library of pghactl".to_owned())
}
