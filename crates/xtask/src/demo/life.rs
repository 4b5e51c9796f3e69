//! The maintenance demo: runs each command of the installer while clients write, and measures their outage.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::workload::Report;
use pgha_lab::{Lab, cluster, upkeep};

use super::narrator::{Narrator, show_command, show_output};
use crate::operator::{Operator, SPARE};

/// The duration and the write outage of each command.
pub(super) struct Summary {
    rows: Vec<(String, Duration, Duration)>,
    report: Report,
}

impl Summary {
    pub(super) fn holds(&self) -> bool {
        self.report.holds()
    }

    /// The table.
    pub(super) fn text(&self) -> String {
        let mut text = format!("{:<64} {:>8} {:>12}\n", "", "seconds", "outage");
        for (what, took, gap) in &self.rows {
            let _infallible = writeln!(text, "{what:<64} {:>8.1} {:>12.2}", took.as_secs_f64(), gap.as_secs_f64());
        }
        text + &self.report.to_string()
    }
}

/// The hosts that it needs.
pub(super) fn hosts() -> Vec<&'static str> {
    cluster::HOSTS.into_iter().chain([SPARE]).collect()
}

/// Runs the installer and prints its main steps.
fn order(operator: &Operator<'_>, verb: &str, words: &[&str]) -> Result<Duration> {
    show_command(&format!("pgha-install {verb} lab.toml {}", words.join(" ")).replace("  ", " "));
    let began = Instant::now();
    let output = operator.command(verb, words).output().context("cannot run pgha-install")?;
    let said = String::from_utf8_lossy(&output.stdout);
    let tells = |line: &&str| [" == ", "switch over", "made; "].iter().any(|word| line.contains(word));
    said.lines().filter(tells).for_each(show_output);
    ensure!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    Ok(began.elapsed())
}

/// Runs the demo until its end or the first failed command.
pub(super) fn run(lab: &Lab, programs: &Path, narrator: &mut Narrator) -> Result<Summary> {
    let operator = Operator::new(lab, programs)?;
    let order = |verb: &str, words: &[&str]| order(&operator, verb, words);
    narrator.step("install the cluster", || order("", &[]))?;
    let workload = narrator.step("start four clients that write continuously", || operator.clients())?;
    let mut rows = Vec::new();
    let mut act = |title: &str, work: &dyn Fn() -> Result<Duration>| -> Result<()> {
        workload.lap();
        let took = narrator.step(title, work)?;
        let gap = workload.lap();
        show_output(&format!("longest write outage: {:.2} s", gap.as_secs_f64()));
        rows.push((title.to_owned(), took, gap));
        Ok(())
    };
    act("restart all services, host by host", &|| order("restart", &[]))?;
    act("upgrade PostgreSQL to a newer minor version", &|| {
        for name in cluster::DATABASES {
            upkeep::offer_newer_postgres(&lab.host(name)?, 1)?;
        }
        order("upgrade", &[])
    })?;
    act("reboot all hosts in turn", &|| order("reboot", &[]))?;
    act("rotate the passwords", &|| order("rotate", &["--passwords"]))?;
    act("rotate the CA and all certificates", &|| order("rotate", &[]))?;
    act("replace the running host db1 with a spare host", &|| {
        order("replace", &["db1", SPARE, "--address", &lab.host(SPARE)?.address().to_string()])
    })?;
    act("cut db2's power, and replace it with db1", &|| {
        lab.host("db2")?.power_off()?;
        order("replace", &["db2", "db1", "--address", &lab.host("db1")?.address().to_string()])
    })?;
    let report = workload.finish()?;
    narrator.step("destroy the cluster", || order("destroy", &["--name", "main", "--with-data"]))?;
    Ok(Summary { rows, report })
}
