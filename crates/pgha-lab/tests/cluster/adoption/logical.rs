//! Runs the commands of the guide to a logical migration, while clients write to the source.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::faults::CONVERGED;
use pgha_lab::workload::{Settings, Workload};
use pgha_lab::{quote, release};

use super::case::{BALANCER_PORT, Scene};
use super::inventory::{INVENTORY, init};
use super::source::{install_packages, start_debian};
use crate::applications::guide::blocks;
use crate::sites::layout::query;
use crate::steps::{record, run};

const GUIDE: &str = include_str!("../../../../../docs/guides/migration.md");
/// It needs escaping in a connection string.
const PASSWORD: &str = r"it's a \secret";
/// Removes what an earlier run has left on the target.
const RESET: &str = r"SELECT count(*) AS subscribed FROM pg_subscription \gset
    \if :subscribed
        \connect shop
        ALTER SUBSCRIPTION migration DISABLE; ALTER SUBSCRIPTION migration SET (slot_name = NONE);
        DROP SUBSCRIPTION migration;
        \connect postgres
    \endif
    DROP DATABASE IF EXISTS shop WITH (FORCE); DROP ROLE IF EXISTS shop, readers;";
/// The first three fail without a replica identity.
const CHANGES: &str = r#"UPDATE "Page Views" SET seconds = 0 WHERE t < 5; DELETE FROM seats WHERE id = 1;
    UPDATE events SET year = 2021; INSERT INTO orders DEFAULT VALUES"#;
const USE: &str = "INSERT INTO orders DEFAULT VALUES RETURNING id; SELECT nextval('invoices'); TABLE totals;
    SELECT count(*) FROM carts; SET ROLE readers; SELECT encode(lo_get(4242), 'escape')";

pub(crate) fn install(scene: &Scene<'_>) -> Result<String> {
    let address = scene.host(scene.case.members[0])?.address();
    init(scene, &format!("--postgres {} {address}", release::current().postgres()))?;
    run(scene.controller, &format!("{INVENTORY} --yes"))?;
    Ok("an empty cluster".to_owned())
}

pub(crate) fn guide(scene: &Scene<'_>) -> Result<String> {
    let (old, new) = (scene.case.sources[0], scene.case.members[0]);
    scene.sql(new, RESET)?;
    install_packages(scene)?;
    start_debian(scene, old)?;
    scene.sql(old, &format!("ALTER ROLE postgres PASSWORD $${PASSWORD}$$"))?;
    scene.sql(old, include_str!("fixtures/logical.sql"))?;
    let (source, target) = (scene.direct(old)?, scene.login("shop", new, BALANCER_PORT)?);
    let (copy, switch) =
        procedure()?.split_once("### Stop the writes").context("the guide does not stop the writes")?;

    let writers = Workload::start(Settings::paced(source.clone()))?;
    blocks(copy, "sh").skip(1).try_for_each(|block| shell(scene, block))?;
    writers.await_more(50, CONVERGED)?;
    query(&source, CHANGES)?;
    let report = writers.finish()?;
    ensure!(report.first_error.is_none(), "the source's clients:\n{report}");
    blocks(switch, "sh").try_for_each(|block| shell(scene, block))?;

    let rows = query(&target, "SELECT count(*) FROM pgha_workload")?;
    ensure!(rows == report.acknowledged.to_string(), "the target has {rows} rows of:\n{report}");
    ensure!(query(&source, CHANGES).is_err(), "the source still accepts writes");
    ensure!(query(&source, "SELECT count(*) FROM pg_replication_slots")? == "0", "the source still has a slot");
    query(&target, "UPDATE events SET note = 'closed'")?;
    let comparison = blocks(switch, "sh").find(|block| block.contains("diff ")).context("the guide has no diff")?;
    let found = shell(scene, comparison).is_err_and(|error| error.to_string().contains("> public.events_other"));
    ensure!(found, "the comparison misses a changed row");
    let used = query(&target, USE)?;
    ensure!(used == "1002\n500\n1001\n10\na scanned invoice", "`{USE}` returns:\n{used}");
    scene.sql(old, &format!("\\connect shop\n{}", blocks(switch, "sql").collect::<String>()))?;
    query(&source, CHANGES).context("after abandoning the migration")?;
    Ok(format!("0 of {rows} rows lost; roles, sequences and large objects work"))
}

/// The guide's last section, without the commands of an adoption.
fn procedure() -> Result<&'static str> {
    let (_, section) = GUIDE.split_once("\n## Logical replication\n").context("the guide lacks the section")?;
    Ok(section)
}

/// Runs a block of the procedure after its first one, which sets the shell up.
fn shell(scene: &Scene<'_>, block: &str) -> Result<()> {
    let setup = blocks(procedure()?, "sh").next().filter(|setup| setup.contains("host=old.example.org "));
    let setup = setup.context("the guide names another source")?.replace("old.example.org", scene.case.sources[0]);
    let script = quote(&format!("PGPASSWORD={}\n{setup}{block}", quote(PASSWORD)));
    let host = scene.host(scene.case.members[0])?;
    let output = host.exec(&format!("timeout 120 runuser -u postgres -- bash -ec {script} 2>&1"))?;
    record(scene.controller, block.trim_end(), &output.stdout)?;
    ensure!(output.success(), "exit status {} of:\n{block}{}", output.code, output.stdout);
    Ok(())
}
