//! The years after the first install, in some minutes: each verb of the installer while clients write, and what that costs them.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::workload::Report;
use pgha_lab::{Lab, cluster, upkeep};

use super::narrator::{Narrator, asked, saw};
use crate::operator::{Operator, SPARE};

/// What each verb took, and what clients felt of it.
pub(super) struct Account {
    rows: Vec<(String, Duration, Duration)>,
    report: Report,
}

impl Account {
    pub(super) fn holds(&self) -> bool {
        self.report.holds()
    }

    /// The table.
    pub(super) fn text(&self) -> String {
        let mut text = format!("{:<64} {:>8} {:>12}\n", "", "seconds", "longest gap");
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

/// Gives a verb as an operator does, and shows which way it goes.
fn order(operator: &Operator<'_>, verb: &str, words: &[&str]) -> Result<Duration> {
    asked(&format!("pgha-install {verb} lab.toml {}", words.join(" ")).replace("  ", " "));
    let began = Instant::now();
    let output = operator.command(verb, words).output().context("cannot run pgha-install")?;
    let said = String::from_utf8_lossy(&output.stdout);
    let tells = |line: &&str| [" == ", "switch over", "made; "].iter().any(|word| line.contains(word));
    said.lines().filter(tells).for_each(saw);
    ensure!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    Ok(began.elapsed())
}

/// Plays it to the end, or to the first thing that is not as it should be.
pub(super) fn play(lab: &Lab, programs: &Path, narrator: &mut Narrator) -> Result<Account> {
    let operator = Operator::new(lab, programs)?;
    let order = |verb: &str, words: &[&str]| order(&operator, verb, words);
    narrator.step("install the cluster", || order("", &[]))?;
    let workload = narrator.step("four clients begin to write without pause", || operator.clients())?;
    let mut rows = Vec::new();
    let mut act = |title: &str, work: &dyn Fn() -> Result<Duration>| -> Result<()> {
        workload.lap();
        let took = narrator.step(title, work)?;
        let gap = workload.lap();
        saw(&format!("the clients waited {:.2} s at most", gap.as_secs_f64()));
        rows.push((title.to_owned(), took, gap));
        Ok(())
    };
    act("everything is restarted, host by host", &|| order("restart", &[]))?;
    act("a newer PostgreSQL comes", &|| {
        for name in cluster::DATABASES {
            upkeep::offer_newer(&lab.host(name)?, "postgresql-15", 1)?;
        }
        order("upgrade", &[])
    })?;
    act("a new kernel wants all hosts rebooted", &|| order("reboot", &[]))?;
    act("somebody has left who knew the passwords", &|| order("rotate", &["--passwords"]))?;
    act("somebody has left who had the keys", &|| order("rotate", &[]))?;
    act("db1 is to be retired: another host takes its place", &|| {
        order("replace", &["db1", SPARE, "--address", &lab.host(SPARE)?.address().to_string()])
    })?;
    act("db2 burns down: db1 has another life", &|| {
        lab.host("db2")?.power_off()?;
        order("replace", &["db2", "db1", "--address", &lab.host("db1")?.address().to_string()])
    })?;
    let report = workload.finish()?;
    narrator.step("nobody needs the cluster any more", || order("destroy", &["--name", "main", "--with-data"]))?;
    Ok(Account { rows, report })
}
