//! Measures the time until a new primary is back at full throughput, on hosts with a slow disk and a small page cache.

use std::{
    fs,
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use super::{
    limited_host::{LimitedHost, MEMORY_BYTES, READ_BYTES_PER_SECOND, READS_PER_SECOND},
    limits::COMPLETE,
    throughput,
};
use crate::{
    Disk, Error, Lab, Result,
    cluster::{Cluster, Complete, DATABASES},
    command,
    faults::{Software, await_separation, lose_power},
    median::median,
    netns,
    sql::Server,
    wait::until,
    workload::load,
};

/// 520 MB of sparse pages, which load fast.
const TABLES: [&str; 5] = ["--initialize", "--init-steps=dtgp", "--quiet", "--scale=4", "--fillfactor=10"];

/// The start of the table, which is three times the shared buffers.
const WORKING_SET: u64 = 25_000 * 8192;
const SCRIPT: &str = r"\set aid random(1, 150000)
\if :aid % 50 = 0
insert into pgbench_history (aid) values (:aid);
\else
select abalance from pgbench_accounts where aid = :aid;
\endif
";

/// A fixed rate, because the highest one varies by more than a tenth.
const OFFERED: [&str; 2] = ["--time=1", "--rate=2000"];
const BASELINE_RUNS: usize = 10;
const PAIRS: usize = 10;
const SLOWEST: Duration = Duration::from_secs(150);

/// The measurements of one cluster, as far as they got. Times are in seconds, and rates in transactions per second.
#[derive(Debug, Clone, Default, serde::Serialize)]
pub struct WarmUp {
    baseline: f64,
    /// The highest rate with prewarming off and on.
    steady: Vec<[f64; 2]>,
    /// From the command until the old primary stops, and its rate meanwhile.
    before_switchover: Option<(f64, f64)>,
    after_switchover: Option<f64>,
    after_power_loss: Option<f64>,
    /// Why a figure is missing.
    pub failures: Vec<String>,
}

impl WarmUp {
    /// The lines for the inventory's `[postgres]`.
    pub const PARAMETERS: &str = "parameters.shared_buffers = \"64MB\"\nparameters.effective_cache_size = \"320MB\"";

    /// Gives each new host a disk that can be throttled.
    pub fn fit_disks(lab: &Lab) -> Result<()> {
        lab.in_parallel(|host| {
            host.shutdown()?;
            host.fit_disk(Disk::Databases)?;
            host.power_on()
        })
    }

    /// Measures a new cluster on such hosts, of which one stays off. A failed trial does not prevent the next.
    pub fn measure(cluster: &Cluster<'_>, software: &Software) -> Self {
        let mut it = Self::default();
        match it.prepare(cluster) {
            Ok(readers) => {
                if readers.prewarms {
                    it.attempt("the steady state", |it| readers.off_and_on(&mut it.steady));
                }
                it.attempt("the switchover", |it| it.switch_over(&readers, software));
                it.attempt("the power loss", |it| it.power_loss(&readers, software));
            }
            Err(error) => it.fail("the baseline", &error),
        }
        it
    }

    fn attempt(&mut self, what: &str, trial: impl FnOnce(&mut Self) -> Result<()>) {
        tracing::info!("measuring {what}");
        let begun = Instant::now();
        if let Err(error) = trial(self) {
            self.fail(what, &error);
        }
        tracing::info!("{what} took {:.0?}; so far: {self:.1?}", begun.elapsed());
    }

    fn fail(&mut self, what: &str, error: &Error) {
        self.failures.push(format!("{what} was not measured: {error}").replace('\n', " "));
    }

    fn prepare<'a>(&mut self, cluster: &'a Cluster<'a>) -> Result<Readers<'a>> {
        tracing::info!("loading the tables");
        // The time of day must not decide the result.
        let stop_timers = "systemctl stop 'pgha-backup*.timer' 'pgha-restore-test*.timer'";
        cluster.lab.in_parallel(|host| host.run(stop_timers).map(drop))?;
        let primary = cluster.await_complete(COMPLETE)?.primary;
        let readers = Readers::create(cluster, &primary)?;
        self.baseline = readers.usual_rate(&primary)?;
        Ok(readers)
    }

    /// The successor is cold when the command starts.
    fn switch_over(&mut self, readers: &Readers<'_>, software: &Software) -> Result<()> {
        let (cluster, baseline) = (readers.cluster, self.baseline);
        await_separation(cluster)?;
        let Complete { primary, sync, other } = cluster.await_complete(COMPLETE)?;
        let (operator, successor) = (cluster.host(&other)?, LimitedHost::cool(cluster, software, &sync)?);
        successor.throttle()?;
        thread::scope(|scope| {
            let begun = Instant::now();
            let command = scope.spawn(|| software.switch_over(&operator, &primary, &sync));
            let (mut rates, mut served) = (Vec::new(), begun);
            while !command.is_finished()
                && let Ok(rate) = readers.run(&primary, &OFFERED)?
            {
                rates.push(rate);
                served = Instant::now();
                let usage = successor.usage()?;
                tracing::info!("{:5.1} s {rate:5.0} tps on {primary}; {usage}", (served - begun).as_secs_f64());
            }
            self.before_switchover = Some(((served - begun).as_secs_f64(), median(rates).unwrap_or(baseline)));
            // A command that was refused ends the trial at once.
            let running = if command.is_finished() { join(command).map(|()| None)? } else { Some(command) };
            let after = readers.await_rate(&successor, baseline, served);
            self.after_switchover = after.as_ref().ok().copied();
            running.map_or(Ok(()), join).and(after.map(drop))
        })
    }

    /// The standbys begin cold. Their disks are throttled last, because prewarming in the background would take minutes.
    fn power_loss(&mut self, readers: &Readers<'_>, software: &Software) -> Result<()> {
        let cluster = readers.cluster;
        let Complete { primary, sync, other } = cluster.await_complete(COMPLETE)?;
        let standbys = [LimitedHost::cool(cluster, software, &sync)?, LimitedHost::cool(cluster, software, &other)?];
        await_separation(cluster)?;
        if readers.prewarms {
            until("a warm standby", SLOWEST, || {
                let (rate, usage) = (readers.rate(&primary, &OFFERED)?, standbys[0].usage()?);
                tracing::info!("{rate:5.0} tps on {primary}; {usage}");
                Ok(if standbys[0].cached()? >= WORKING_SET * 9 / 10 { Ok(()) } else { Err(usage) })
            })?;
        }
        readers.usual_rate(&primary)?;
        standbys.iter().try_for_each(LimitedHost::throttle)?;
        let successor = &standbys[usize::from(cluster.await_complete(COMPLETE)?.sync != sync)];
        let (victim, baseline, begun) = (cluster.host(&primary)?, self.baseline, Instant::now());
        self.after_power_loss = Some(lose_power(&victim, || readers.await_rate(successor, baseline, begun))?);
        Ok(())
    }

    /// A paragraph and tables, with ratios to the first cluster.
    pub(super) fn markdown(sides: &[(&str, Self)]) -> String {
        let Some((_, first)) = sides.first() else { return String::new() };
        let mut text = format!(
            "\nSeconds from the end of the old primary until throughput is back at 90%. pgbench offers 2,000 transactions per second \
             in runs of 1 s: 2% inserts, and random reads of {} MB. Successors have {} MB for their page cache, and read \
             {READS_PER_SECOND} times or {} MB per second. Their cache is emptied right before the switchover command. It is also \
             emptied before the power loss, which waits until they have prewarmed from a disk that is not yet throttled.\n\n\
             | cluster | rate before | after a power loss, s | ratio | after a switchover, s | ratio | \
             served after the switchover command, s | rate meanwhile |\n|---|---:|---:|---:|---:|---:|---:|---:|\n",
            WORKING_SET >> 20,
            MEMORY_BYTES >> 20,
            READ_BYTES_PER_SECOND >> 20,
        );
        let cell = |value: Option<f64>| value.map_or_else(|| "–".to_owned(), |value| format!("{value:.1}"));
        let compared = |own: Option<f64>, base: Option<f64>| {
            format!("{} | {}", cell(own), cell(own.zip(base).map(|(own, base)| own / base)))
        };
        for (name, side) in sides {
            let (served, rate) = side.before_switchover.unzip();
            text += &format!(
                "| {name} | {:.0} | {} | {} | {} | {} |\n",
                side.baseline,
                compared(side.after_power_loss, first.after_power_loss),
                compared(side.after_switchover, first.after_switchover),
                cell(served),
                cell(rate),
            );
        }
        for (name, side) in sides {
            text.extend(side.failures.iter().map(|failure| format!("\n{name}: {failure}\n")));
            if !side.steady.is_empty() {
                text += &format!(
                    "\n{name}: the highest rates, as medians of {} pairs of runs of 3 s. Each run with `prewarm` has one pass, which \
                     is ten times the usual frequency, so the usual cost is a tenth of the change.\n\n{}",
                    side.steady.len(),
                    throughput::table(["`prewarm` off", "on"], &side.steady)
                );
            }
        }
        text
    }
}

fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn server(cluster: &Cluster<'_>, member: &str) -> Result<Server> {
    Ok(cluster.balancer.at((cluster.host(member)?.address(), 5432).into()))
}

/// It connects only to a primary.
fn pgbench(server: &Server) -> Command {
    let mut pgbench = server.program(load::PROGRAM);
    pgbench.env("PGDATABASE", &server.database).env("PGTARGETSESSIONATTRS", "primary");
    pgbench
}

/// The workload, which connects directly to a member.
struct Readers<'a> {
    cluster: &'a Cluster<'a>,
    script: PathBuf,
    /// Whether the cluster has prewarming.
    prewarms: bool,
}

impl<'a> Readers<'a> {
    /// Returns when all members have the tables.
    fn create(cluster: &'a Cluster<'a>, primary: &str) -> Result<Self> {
        let prewarms = cluster.metrics()?.iter().flatten().any(|it| it.get("pgha_prewarm_hot_bytes").is_some());
        let readers = Self { cluster, script: cluster.lab.controller_directory()?.join("warm-up.sql"), prewarms };
        fs::write(&readers.script, SCRIPT).map_err(Error::io("writing", &readers.script))?;
        let primary = server(cluster, primary)?;
        let mut create = pgbench(&primary);
        netns::within(|| command::run(create.args(TABLES)))??;
        // In pgbench's session, the loaded rows could be counted after the vacuum, and be due for another one.
        primary.query("vacuum analyze", COMPLETE)?;
        primary.query("checkpoint; create table loaded ()", COMPLETE)?;
        for name in DATABASES {
            until("the replay of the tables", COMPLETE, || {
                thread::sleep(Duration::from_millis(200));
                Ok(cluster.ask(name, "table loaded").map_err(|error| error.to_string()))
            })?;
        }
        Ok(readers)
    }

    /// The rate of one run, or why a client could not connect, or lost its connection.
    fn run(&self, member: &str, options: &[&str]) -> Result<Result<f64, String>> {
        let mut pgbench = pgbench(&server(self.cluster, member)?);
        pgbench.args(["--no-vacuum", "--protocol=prepared", "--client=8", "--file"]).arg(&self.script).args(options);
        let output = netns::within(|| command::capture(&mut pgbench))??;
        Ok(load::rate(&output.stdout).filter(|_| output.success()).ok_or(output.stderr))
    }

    fn rate(&self, primary: &str, options: &[&str]) -> Result<f64> {
        self.run(primary, options)?.map_err(|why| Error::State(format!("pgbench failed on {primary}: {why}")))
    }

    fn usual_rate(&self, primary: &str) -> Result<f64> {
        let rates = (0..BASELINE_RUNS).map(|_| self.rate(primary, &OFFERED)).collect::<Result<Vec<_>>>()?;
        tracing::info!("tps on {primary}: {rates:.0?}");
        Ok(median(rates).unwrap_or_default())
    }

    /// Changes the setting during each run, so that the pass which that starts is within the run.
    fn off_and_on(&self, pairs: &mut Vec<[f64; 2]>) -> Result<()> {
        let primary = self.cluster.await_complete(COMPLETE)?.primary;
        let host = self.cluster.host(&primary)?;
        let rate = |prewarm: bool| {
            thread::scope(|scope| {
                let change = scope.spawn(|| host.run(&format!("pghactl config set prewarm={prewarm}")));
                let rate = self.rate(&primary, &["--time=3"]);
                join(change).and(rate)
            })
        };
        for _ in 0..PAIRS {
            // The later trials need prewarming, also if the first run has failed.
            let (off, on) = (rate(false), rate(true));
            let pair = [off?, on?];
            tracing::info!("tps with prewarming off and on: {pair:.0?}");
            pairs.push(pair);
        }
        Ok(())
    }

    /// The seconds from `since` to the first run that reaches 90% of `baseline`, as one of the next two does.
    fn await_rate(&self, successor: &LimitedHost, baseline: f64, since: Instant) -> Result<f64> {
        let mut runs: Vec<(f64, f64)> = Vec::new();
        until("90% of the throughput", SLOWEST, || {
            let rate = match self.run(successor.host.name(), &OFFERED)? {
                Ok(rate) => rate,
                Err(why) => return Ok(Err(why)),
            };
            let (begun, usage) = (since.elapsed().as_secs_f64() - 1.0, successor.usage()?);
            tracing::info!("{begun:5.1} s {rate:5.0} tps on {usage}");
            runs.push((begun, rate));
            let is_back = |(_, rate): &(f64, f64)| *rate >= 0.9 * baseline;
            Ok(match runs.last_chunk::<3>() {
                Some([first, others @ ..]) if is_back(first) && others.iter().any(is_back) => Ok(first.0),
                _ => Err(format!("{rate:.0} of {baseline:.0} transactions per second")),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_trial_leaves_the_other_figures() {
        let ours = WarmUp { after_switchover: Some(2.0), after_power_loss: Some(4.0), ..WarmUp::default() };
        let mut theirs = WarmUp { baseline: 2000.0, after_power_loss: Some(90.0), ..WarmUp::default() };
        theirs.attempt("the switchover", |_| Err(Error::State("refused".to_owned())));
        let text = WarmUp::markdown(&[("pgha", ours), ("Patroni", theirs)]);
        assert!(text.contains("| Patroni | 2000 | 90.0 | 22.5 | – | – | – | – |\n"), "{text}");
        assert!(text.contains("Patroni: the switchover was not measured: refused\n"), "{text}");
    }
}
