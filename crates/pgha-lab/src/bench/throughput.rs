//! Compares the commit throughput of two builds. Both clusters run at once, and pgbench alternates between them in short
//! runs, so that the machine's drift affects both alike.

use std::{fs, path::Path};

use super::limits::COMPLETE;
use crate::{
    Error, Lab, Result,
    cluster::DATABASES,
    median::median,
    quickstart::{Quickstart, WRITE_PORT},
    sql::Server,
    workload::load,
};

const BASELINE_HOSTS: [&str; 3] = ["base1", "base2", "base3"];
/// Single runs vary by a tenth, and the difference in question is a few percent.
const PAIRS: usize = 150;
const SECONDS: u32 = 1;
/// The first backup may still be running.
const WARM_UP_PAIRS: usize = 10;
const CLIENTS: u32 = 8;
const TABLE: &str = "create table pgha_throughput (client int)";
const SCRIPT: &str = "insert into pgha_throughput values (:client_id)";

/// Commits per second in each pair of runs: the baseline's, and this build's.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Throughput(Vec<[f64; 2]>);

impl Throughput {
    /// Installs the binaries of both directories in a new lab, and measures them.
    pub fn measure(baseline: &Path, current: &Path) -> Result<Self> {
        let lab = Lab::up(&[BASELINE_HOSTS, DATABASES].concat())?;
        let script = lab.controller_directory()?.join("insert.sql");
        fs::write(&script, SCRIPT).map_err(Error::io("writing", &script))?;
        let servers =
            [install(&lab, "baseline", BASELINE_HOSTS, baseline)?, install(&lab, "current", DATABASES, current)?];
        let pair = |number: usize| {
            let mut rates = [0.0; 2];
            for side in [number % 2, 1 - number % 2] {
                rates[side] = load::commit_rate(&servers[side], &script, CLIENTS, SECONDS)?;
            }
            tracing::info!("commits per second of the baseline and of this build: {rates:.0?}");
            Ok::<_, Error>(rates)
        };
        let mut pairs = (0..WARM_UP_PAIRS + PAIRS).map(pair).collect::<Result<Vec<_>>>()?;
        pairs.drain(..WARM_UP_PAIRS);
        lab.down()?;
        Ok(Self(pairs))
    }

    /// A paragraph and a table.
    pub(super) fn markdown(&self) -> String {
        format!(
            "\nCommits per second of {CLIENTS} pgbench clients that insert single rows through HAProxy: medians of {} \
             alternating pairs of runs of {SECONDS} s.\n\n{}",
            self.0.len(),
            table(["baseline", "pgha"], &self.0),
        )
    }
}

/// The median rates of pairs of runs, and the change from the first run of a pair to the second.
pub(super) fn table([first, second]: [&str; 2], pairs: &[[f64; 2]]) -> String {
    let rate = |side: usize| median(pairs.iter().map(|pair| pair[side])).unwrap_or_default();
    let mut changes: Vec<_> = pairs.iter().map(|[before, after]| (after / before - 1.0) * 100.0).collect();
    changes.sort_by(f64::total_cmp);
    // The number of pairs below the true median is binomial: twice its standard deviation is the root of their count.
    let rank = (changes.len() / 2).saturating_sub(changes.len().isqrt());
    let [low, high] = [changes.get(rank), changes.iter().nth_back(rank)].map(|it| it.unwrap_or(&0.0));
    format!(
        "| {first} | {second} | change per pair | its 95% confidence interval |\n|---:|---:|---:|---:|\n\
         | {:.0} | {:.0} | {:+.1}% | {low:+.1}% to {high:+.1}% |\n",
        rate(0),
        rate(1),
        median(changes.iter().copied()).unwrap_or_default(),
    )
}

/// Returns the application's login on the first host's write port.
fn install(lab: &Lab, name: &str, members: [&'static str; 3], programs: &Path) -> Result<Server> {
    tracing::info!("installing the {name} build");
    let quickstart = Quickstart::named(lab, name, members)?;
    quickstart.init(programs, &[])?;
    quickstart.install(programs)?;
    let server = quickstart.application(&quickstart.cluster((lab.host(members[0])?.address(), WRITE_PORT).into())?)?;
    server.query(TABLE, COMPLETE)?;
    Ok(server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_is_compared_with_its_neighbor() {
        let pairs = [[100.0, 99.0], [200.0, 196.0], [400.0, 388.0], [100.0, 50.0], [1000.0, 1500.0]];
        let text = Throughput(pairs.repeat(10)).markdown();
        assert!(text.contains("| 200 | 196 | -2.0% | -3.0% to -1.0% |\n"), "{text}");
    }
}
