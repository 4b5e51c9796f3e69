//! What HAProxy and the pooler cost: select-only throughput relative to a direct connection. The rounds interleave the paths, so that
//! noise hits them alike.

use std::{fmt::Write as _, path::Path};

use super::limits::COMPLETE;
use crate::{
    Lab, Result,
    cluster::DATABASES,
    median::median,
    quickstart::{Quickstart, WRITE_PORT},
    release::{self, Debian},
    workload::load,
};

/// PostgreSQL's, HAProxy's and PgBouncer's.
const PORTS: [u16; 3] = [5432, WRITE_PORT, 6432];
const ROUNDS: usize = 7;
const RUN: [&str; 5] = ["--select-only", "--no-vacuum", "--client=8", "--jobs=2", "--time=2"];

/// For each of pgbench's protocols, the transactions per second on each path in each round.
#[derive(Debug, serde::Serialize)]
pub struct Paths {
    protocols: Vec<(&'static str, Vec<[f64; 3]>)>,
}

impl Paths {
    /// Installs the README's cluster with a pooler in a new lab, and measures it.
    pub fn measure(programs: &Path) -> Result<Self> {
        let lab = Lab::up(&DATABASES)?;
        let quickstart = Quickstart::of(&lab)?;
        quickstart.init(programs, &["--pooler"])?;
        quickstart.install(programs)?;
        let cluster = quickstart.cluster((lab.host(DATABASES[0])?.address(), WRITE_PORT).into())?;
        let primary = cluster.host(&cluster.await_complete(COMPLETE)?.primary)?.address();
        let application = quickstart.application(&cluster)?;
        load::run(&application, &["--initialize", "--quiet"])?;
        let servers = PORTS.map(|port| application.at((primary, port).into()));
        // Debian 12's PgBouncer has no prepared statements.
        let prepared = (release::current() != Debian::Bookworm).then_some("prepared");
        let mut rows = Vec::new();
        for protocol in ["simple"].into_iter().chain(prepared) {
            let (arguments, mut rounds) = ([&RUN[..], &["--protocol", protocol]].concat(), vec![[0.0; 3]; ROUNDS]);
            for round in &mut rounds {
                for (rate, server) in round.iter_mut().zip(&servers) {
                    *rate = load::measure(server, &arguments)?;
                }
            }
            rows.push((protocol, rounds));
        }
        lab.down()?;
        Ok(Self { protocols: rows })
    }

    /// A paragraph and a table.
    pub fn markdown(&self) -> String {
        let mut text = format!(
            "# Pooler\n\n`pgbench {}`: medians of {ROUNDS} rounds, each relative to its direct run.\n\n\
             | protocol | direct, per second | through HAProxy | through the pooler |\n|---|---:|---:|---:|\n",
            RUN.join(" ")
        );
        for (protocol, rounds) in &self.protocols {
            let direct = median(rounds.iter().map(|round| round[0])).unwrap_or_default();
            let [haproxy, pooler] =
                [1, 2].map(|path| median(rounds.iter().map(|round| round[path] / round[0])).unwrap_or_default());
            let _infallible = writeln!(text, "| {protocol} | {direct:.0} | {haproxy:.2} | {pooler:.2} |");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_has_median_ratios_and_is_a_json_object() {
        let rounds = vec![[100.0, 70.0, 50.0], [200.0, 160.0, 80.0], [400.0, 240.0, 180.0]];
        let paths = Paths { protocols: vec![("simple", rounds)] };
        assert!(paths.markdown().ends_with("| simple | 200 | 0.70 | 0.45 |\n"), "{}", paths.markdown());
        assert!(serde_json::to_value(&paths).unwrap().is_object());
    }
}
