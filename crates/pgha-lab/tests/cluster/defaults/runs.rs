//! Outdated inventories, plans, and installers that run at once.

use std::{fs, path::Path, thread};

use anyhow::{Result, anyhow, ensure};

use super::scene;
use crate::sections::Section;
use crate::site::{Said, Site};

pub(super) fn sections() -> Vec<Section> {
    vec![
        Section::new("plan-notices", plan_notices),
        Section::new("outdated-inventory", outdated_inventory),
        Section::new("dropped-database", dropped_database),
        Section::new("two-installers", two_installers),
    ]
}

fn expect(said: &Said, code: i32, parts: &[&str]) -> Result<()> {
    let is_expected = said.code == Some(code) && parts.iter().all(|part| said.text.contains(part));
    ensure!(is_expected, "expected status {code} and {parts:?}, got {:?}:\n{}", said.code, said.text);
    Ok(())
}

fn status(site: &Site<'_>) -> Result<Said> {
    site.run_plain(Path::new("status"), &[&site.inventory().to_string_lossy()])
}

/// The indented lines below a heading.
fn list<'a>(text: &'a str, heading: &str) -> Vec<&'a str> {
    text.lines().skip_while(|line| *line != heading).skip(1).take_while(|line| line.starts_with("  ")).collect()
}

fn plan_notices(site: &Site<'_>) -> Result<String> {
    let original = fs::read_to_string(site.inventory())?;
    site.extend("postgres.parameters.shared_buffers = '99MB'")?;
    let plan = site.run_plain(&site.inventory(), &["--plan"])?;
    let unconfirmed = site.run_plain(&site.inventory(), &[])?;
    fs::write(site.inventory(), original)?;
    let notices = list(&plan.text, "Effects on clients and data:");
    let restarts = notices.iter().filter(|line| line.contains("PostgreSQL is restarted for shared_buffers")).count();
    ensure!(restarts == 3 && notices[0].contains("a switchover"), "{}", plan.text);
    ensure!(list(&unconfirmed.text, "These changes disrupt running services:") == notices, "{}", unconfirmed.text);
    Ok(format!("{} notices", notices.len()))
}

fn outdated_inventory(site: &Site<'_>) -> Result<String> {
    let (inventory, original) = (site.inventory(), fs::read_to_string(site.inventory())?);
    site.extend("roles = [{ name = 'newer' }]")?;
    expect(&site.run_plain(&inventory, &["--yes"])?, 0, &[])?;

    let undone = ["is behind the cluster", "roles.newer: added by ", "--rollback"];
    fs::write(&inventory, &original)?;
    expect(&site.run_plain(&inventory, &["--yes"])?, 1, &undone)?;
    expect(&status(site)?, 4, &undone)?;
    expect(&site.run_plain(Path::new("rotate"), &[&inventory.to_string_lossy(), "--passwords", "--yes"])?, 1, &undone)?;
    site.extend("roles = [{ name = 'own' }]")?;
    expect(&site.run_plain(&inventory, &["--yes"])?, 1, &undone)?;

    fs::write(&inventory, &original)?;
    expect(&site.run_plain(&inventory, &["--yes", "--rollback"])?, 0, &[])?;
    expect(&site.run_plain(&inventory, &["--plan", "--check"])?, 0, &[])?;
    scene::cluster(site)?.write("DROP ROLE newer")?;
    Ok("refused, then rolled back".to_owned())
}

fn dropped_database(site: &Site<'_>) -> Result<String> {
    let (cluster, inventory) = (scene::cluster(site)?, site.inventory());
    let exists = || cluster.write("SELECT 1 FROM pg_database WHERE datname = 'ledger'").map(|rows| !rows.is_empty());
    site.extend("databases = [{ name = 'app' }, { name = 'ledger', owner = 'app' }]")?;
    expect(&site.run_plain(&inventory, &["--yes"])?, 0, &[])?;
    cluster.write("DROP DATABASE ledger WITH (FORCE)")?;

    let advice = ["the database ledger existed", "pgha-install restore INVENTORY --time"];
    expect(&status(site)?, 4, &advice)?;
    for option in ["--plan", "--yes"] {
        expect(&site.run_plain(&inventory, &[option])?, 1, &advice)?;
    }
    ensure!(!exists()?, "it was created empty");
    expect(&site.run_plain(&inventory, &["--yes", "--recreate"])?, 0, &[])?;
    ensure!(exists()?, "--recreate has not created it");

    scene::restore(site)?;
    cluster.write("DROP DATABASE ledger WITH (FORCE)")?;
    Ok("created only on request".to_owned())
}

/// A run that has nothing to change may finish while the other still waits, so both may succeed.
fn two_installers(site: &Site<'_>) -> Result<String> {
    let mut refused = 0;
    for _ in 0..4 {
        let commands = [site.installer(&site.inventory(), &[])?, site.installer(&site.inventory(), &[])?];
        let runs = commands.map(|mut command| thread::spawn(move || command.output()));
        let mut winners = 0;
        for run in runs {
            let output = run.join().map_err(|_| anyhow!("an installer's thread panicked"))??;
            let text = String::from_utf8_lossy(&output.stderr);
            if output.status.success() {
                winners += 1;
                continue;
            }
            let age = text.split_once(".lock for ").and_then(|(_, rest)| rest.split_once(' ')?.0.parse::<u32>().ok());
            ensure!(text.contains('@') && age.is_some_and(|age| age < 60), "{text}");
            refused += 1;
        }
        ensure!(winners > 0, "both installers have failed");
    }
    Ok(format!("{refused} of 8 runs refused"))
}
