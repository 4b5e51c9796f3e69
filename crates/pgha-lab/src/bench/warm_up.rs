//! Measures the time until a new primary is back at full throughput, on hosts with a slow disk and a small page cache.

use std::{
    fs,
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use super::{limits::COMPLETE, throughput};
use crate::{
    Disk, Error, Host, Lab, Result, Target,
    cgroup::{self, Limits},
    cluster::{Cluster, Complete, DATABASES},
    command,
    faults::{Software, await_separation, lose_power},
    median::median,
    netns,
    sql::Server,
    wait::until,
    workload::load,
};

/// The disk has the ratio of a cloud volume's two limits.
const LIMITS: Limits = Limits { cache_bytes: 384 << 20, reads_per_second: 300, read_bytes_per_second: 12 << 20 };

/// 390 MB of sparse pages, which load fast.
const TABLES: [&str; 4] = ["--initialize", "--quiet", "--scale=3", "--fillfactor=10"];

/// The first half of the table, which is three times the shared buffers.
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
const SLOWEST: Duration = Duration::from_mins(6);
const CACHED: &str = "pgha_prewarm_cached_bytes";

/// The measurements of one cluster. Times are in seconds, and rates in transactions per second.
#[derive(Debug, Clone, serde::Serialize)]
pub struct WarmUp {
    baseline: f64,
    /// Until an empty standby reports that it is warm; `None` without prewarming.
    prewarming: Option<f64>,
    /// The highest rate with prewarming off and on.
    steady: Vec<[f64; 2]>,
    after_power_loss: f64,
    /// From the command until the old primary stops, and its rate meanwhile.
    before_switchover: (f64, f64),
    after_switchover: f64,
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

    /// Measures a new cluster on such hosts.
    pub fn measure(cluster: &Cluster<'_>, software: &Software) -> Result<Self> {
        await_separation(cluster)?;
        let Complete { primary, sync, other } = cluster.await_complete(COMPLETE)?;
        let readers = Readers::create(cluster, &primary)?;
        [&sync, &other].iter().try_for_each(|name| cool(cluster, software, name))?;
        let (baseline, prewarming) = readers.settle(&primary, &sync)?;
        let steady = if prewarming.is_some() { readers.off_and_on(&primary)? } else { Vec::new() };

        let (victim, begun) = (cluster.host(&primary)?, Instant::now());
        let after_power_loss = lose_power(&victim, || readers.await_rate(&sync, baseline, begun))?;
        victim.power_on()?;

        await_separation(cluster)?;
        let Complete { primary, sync, other } = cluster.await_complete(COMPLETE)?;
        cool(cluster, software, &sync)?;
        let operator = cluster.host(&other)?;
        let (before_switchover, after_switchover) = thread::scope(|scope| {
            let begun = Instant::now();
            let command = scope.spawn(|| software.switch_over(&operator, &primary, &sync));
            let (mut rates, mut served) = (Vec::new(), begun);
            while !command.is_finished()
                && let Ok(rate) = readers.run(&primary, &OFFERED)?
            {
                rates.push(rate);
                served = Instant::now();
            }
            let after = readers.await_rate(&sync, baseline, served);
            command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            Ok::<_, Error>((((served - begun).as_secs_f64(), median(rates).unwrap_or(baseline)), after?))
        })?;
        Ok(Self { baseline, prewarming, steady, after_power_loss, before_switchover, after_switchover })
    }

    /// A paragraph and tables, with ratios to the first cluster.
    pub(super) fn markdown(sides: &[(&str, Self)]) -> String {
        let Some((_, first)) = sides.first() else { return String::new() };
        let mut text = format!(
            "\nSeconds from the end of the old primary until throughput is back at 90%. pgbench offers 2,000 transactions per second \
             in runs of 1 s: 2% inserts, and random reads of {} MB. Hosts have {} MB of page cache, and read {} times or {} MB per \
             second. The standbys' cache is emptied before the workload begins, and again right before the switchover.\n\n\
             | cluster | rate before | after a power loss, s | ratio | after a switchover, s | ratio | \
             served after the switchover command, s | rate meanwhile |\n|---|---:|---:|---:|---:|---:|---:|---:|\n",
            WORKING_SET >> 20,
            LIMITS.cache_bytes >> 20,
            LIMITS.reads_per_second,
            LIMITS.read_bytes_per_second >> 20,
        );
        for (name, side) in sides {
            let Self { baseline, after_power_loss: loss, after_switchover: switchover, .. } = side;
            let (served, rate) = side.before_switchover;
            text += &format!(
                "| {name} | {baseline:.0} | {loss:.1} | {:.1} | {switchover:.1} | {:.1} | {served:.1} | {rate:.0} |\n",
                loss / first.after_power_loss,
                switchover / first.after_switchover,
            );
        }
        for (name, side) in sides {
            let Some(seconds) = side.prewarming else { continue };
            text += &format!(
                "\n{name}: an empty standby reported that it was warm after {seconds:.0} s. The highest rates are medians of {PAIRS} \
                 pairs of runs of 3 s. Each run with `prewarm` has one pass, which is ten times the usual frequency.\n\n{}",
                throughput::table(["`prewarm` off", "on"], &side.steady)
            );
        }
        text
    }
}

/// Limits a standby, and drops its tables from the page cache, as a reboot or a long time of other I/O would.
fn cool(cluster: &Cluster<'_>, software: &Software, name: &str) -> Result<()> {
    let (host, data) = (cluster.host(name)?, (software.data)());
    server(cluster, &host).query("checkpoint", COMPLETE)?;
    host.run(&format!(
        "sync --file-system {data} && find {data}/base -type f -size +1M -exec dd if={{}} iflag=nocache count=0 status=none ';'"
    ))?;
    let device = host.run(&format!("mountpoint --fs-devno {}", Disk::Databases.mount_point()))?;
    cgroup::limit(&cgroup::of(&host.node), &host.pids(&Target::Everything)?, device.trim(), LIMITS)
}

fn server(cluster: &Cluster<'_>, host: &Host) -> Server {
    cluster.balancer.at((host.address(), 5432).into())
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
}

impl<'a> Readers<'a> {
    /// Returns when all members have the tables.
    fn create(cluster: &'a Cluster<'a>, primary: &str) -> Result<Self> {
        let readers = Self { cluster, script: cluster.lab.controller_directory()?.join("warm-up.sql") };
        fs::write(&readers.script, SCRIPT).map_err(Error::io("writing", &readers.script))?;
        let primary = server(cluster, &cluster.host(primary)?);
        let mut create = pgbench(&primary);
        netns::within(|| command::run(create.args(TABLES)))??;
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
        let mut pgbench = pgbench(&server(self.cluster, &self.cluster.host(member)?));
        pgbench.args(["--no-vacuum", "--protocol=prepared", "--client=8", "--file"]).arg(&self.script).args(options);
        let output = netns::within(|| command::capture(&mut pgbench))??;
        Ok(load::rate(&output.stdout).filter(|_| output.success()).ok_or(output.stderr))
    }

    fn rate(&self, primary: &str, options: &[&str]) -> Result<f64> {
        self.run(primary, options)?.map_err(|why| Error::State(format!("pgbench failed on {primary}: {why}")))
    }

    /// Runs until `standby` is as warm as it gets. Returns the rate, and the time if it has prewarmed.
    fn settle(&self, primary: &str, standby: &str) -> Result<(f64, Option<f64>)> {
        let (begun, mut rates) = (Instant::now(), Vec::new());
        let has_prewarmed = until("a warm standby", SLOWEST, || {
            rates.push(self.rate(primary, &OFFERED)?);
            let metrics = DATABASES.into_iter().zip(self.cluster.metrics()?).find(|(name, _)| *name == standby);
            Ok(match metrics.and_then(|(_, metrics)| metrics).map(|metrics| metrics.get(CACHED)) {
                Some(None) if rates.len() >= BASELINE_RUNS => Ok(false),
                Some(Some(cached)) if cached >= WORKING_SET * 9 / 10 => Ok(true),
                cached => Err(format!("{CACHED}: {:?}", cached.flatten())),
            })
        })?;
        let settled = (median(rates).unwrap_or_default(), has_prewarmed.then(|| begun.elapsed().as_secs_f64()));
        tracing::info!("the rate, and the seconds of prewarming: {settled:.0?}");
        Ok(settled)
    }

    /// Changes the setting during each run, so that the pass which that starts is within the run.
    fn off_and_on(&self, primary: &str) -> Result<Vec<[f64; 2]>> {
        let host = self.cluster.host(primary)?;
        let rate = |prewarm: bool| {
            thread::scope(|scope| {
                let change = scope.spawn(|| host.run(&format!("pghactl config set prewarm={prewarm}")));
                let rate = self.rate(primary, &["--time=3"]);
                change.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(rate)
            })
        };
        let pairs = (0..PAIRS).map(|_| Ok([rate(false)?, rate(true)?])).collect::<Result<Vec<_>>>()?;
        tracing::info!("the highest rates with prewarming off and on: {pairs:.0?}");
        Ok(pairs)
    }

    /// The seconds from `since` to the first run that reaches 90% of `baseline`, as one of the next two does.
    fn await_rate(&self, successor: &str, baseline: f64, since: Instant) -> Result<f64> {
        let mut runs: Vec<(f64, f64)> = Vec::new();
        let seconds = until("90% of the throughput", SLOWEST, || {
            match self.run(successor, &OFFERED)? {
                Ok(rate) => runs.push((since.elapsed().as_secs_f64() - 1.0, rate)),
                Err(why) => return Ok(Err(why)),
            }
            let is_back = |(_, rate): &(f64, f64)| *rate >= 0.9 * baseline;
            Ok(match runs.last_chunk::<3>() {
                Some([first, others @ ..]) if is_back(first) && others.iter().any(is_back) => Ok(first.0),
                _ => Err(format!("{runs:.0?}")),
            })
        })?;
        tracing::info!("90% after {seconds:.1} s; seconds and rates: {runs:.0?}");
        Ok(seconds)
    }
}
