//! The failover demo: clients write, the primary's host loses power and rejoins, and no row is lost.

use std::{
    fmt, thread,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, bail, ensure};
use pgha_lab::{
    Error,
    cluster::Cluster,
    sql::Rows,
    wait::until,
    workload::{Report, Settings, Workload},
};

use super::narrator::{Narrator, show_command, show_output};

/// A new cluster is complete within this time, and so is one that has lost or regained a host.
const CONVERGED: Duration = Duration::from_mins(2);
/// A standby replays what is committed within this time.
const REPLAYED: Duration = Duration::from_secs(30);
/// Rows that show that writing goes on.
const MORE_ROWS: usize = 200;

const CREATE: &str = "create table worms\n(\n    id   uuid default gen_random_uuid() not null constraint worms_pk primary key,\n    \
                      name text              not null,\n    meow bool default true not null\n);\n\
                      alter table worms owner to postgres;";
const READ: &str = "select id, name, meow from worms order by name, id";

/// The figures that the demo ends with.
pub(super) struct Summary {
    report: Report,
    /// From the loss of power to the next acknowledged row.
    failover_gap: Duration,
    /// While the lost host came back.
    rejoin_gap: Duration,
    worms: usize,
}

impl Summary {
    pub(super) fn holds(&self) -> bool {
        self.report.holds()
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "write outage during the failover        {:.2} s", self.failover_gap.as_secs_f64())?;
        writeln!(f, "write outage during the rejoin          {:.2} s", self.rejoin_gap.as_secs_f64())?;
        writeln!(f, "rows in the example table               {}, identical on every host", self.worms)?;
        write!(f, "{}", self.report)
    }
}

/// Runs the demo until its end or the first failed check.
pub(super) fn run(cluster: &Cluster<'_>, narrator: &mut Narrator) -> Result<Summary> {
    let roles = narrator.step("wait for one primary and two standbys", || {
        let roles = cluster.await_roles(2, CONVERGED)?;
        show_output(&format!("primary {}, standbys {}", roles.primary()?, roles.replicas.join(", ")));
        Ok(roles)
    })?;
    let primary = roles.primary()?;
    let Some(standby) = roles.replicas.first().copied() else { bail!("there is no standby") };

    narrator.step("create a table and write through HAProxy", || {
        show_command(CREATE);
        cluster.write(CREATE)?;
        insert(cluster, &["Earl", "Jim", "Lowly"])
    })?;

    narrator.step("read the rows from a standby", || {
        show_command(&format!("{READ}; on {standby}"));
        show_output(&table(&same_on(cluster, standby)?));
        Ok(())
    })?;

    narrator.step("check that the standby rejects writes", || {
        let statement = "insert into worms (name) values ('Wiggles')";
        show_command(&format!("{statement}; on {standby}"));
        match cluster.ask(standby, statement) {
            Err(Error::Database { why, code: Some(code), .. }) if code == "25006" => show_output(&why),
            Err(error) => bail!("the insert failed for an unexpected reason: {error}"),
            Ok(_) => bail!("{standby} accepted the insert"),
        }
        Ok(())
    })?;

    let workload = narrator.step("start four clients that write continuously", || {
        let workload = Workload::start(Settings::new(cluster.balancer.clone()))?;
        workload.await_more(MORE_ROWS, REPLAYED)?;
        show_output(&format!("{} rows acknowledged so far", workload.acknowledged()));
        Ok(workload)
    })?;

    let (successor, failover_gap) = narrator.step(&format!("cut the power of {primary}, the primary"), || {
        let lost = cluster.host(primary)?;
        workload.lap();
        show_command(&format!("cargo xtask lab power-off {primary}"));
        let started = Instant::now();
        // The host is dead at once; that nothing of it is left on this machine takes longer and delays nobody.
        let (off, successor) = thread::scope(|scope| {
            let off = scope.spawn(|| lost.power_off());
            let successor = cluster.await_successor(primary, CONVERGED);
            (off.join(), successor)
        });
        let (successor, took) = successor?;
        off.map_err(|_| anyhow!("cannot power off {primary}"))??;
        show_output(&format!(
            "{successor} is primary after {:.1} s",
            took.saturating_duration_since(started).as_secs_f64()
        ));
        workload.await_more(MORE_ROWS, CONVERGED)?;
        let gap = workload.lap();
        show_output(&format!("the clients are writing again after an outage of {:.2} s", gap.as_secs_f64()));
        Ok((successor, gap))
    })?;

    narrator.step("write through HAProxy to the new primary", || insert(cluster, &["Tremors", "Squirmle"]))?;

    narrator.step(&format!("power on {primary} and wait until it rejoins"), || {
        show_command(&format!("cargo xtask lab power-on {primary}"));
        let started = Instant::now();
        cluster.host(primary)?.power_on()?;
        show_output(&format!("booted after {:.1} s", started.elapsed().as_secs_f64()));
        until(&format!("the rejoin of {primary}"), CONVERGED, || {
            let roles = cluster.roles()?;
            Ok(if roles.replicas.contains(&primary) { Ok(()) } else { Err(format!("{roles:?}")) })
        })?;
        show_output(&format!("{primary} is a standby of {successor} after {:.1} s", started.elapsed().as_secs_f64()));
        show_command(&format!("{READ}; on {primary}"));
        show_output(&table(&same_on(cluster, primary)?));
        show_output("including the rows that were written while it was down");
        Ok(())
    })?;

    narrator.step("verify that no acknowledged row was lost", || {
        let rejoin_gap = workload.lap();
        let report = workload.finish()?;
        show_output(&report.to_string());
        let all = cluster.await_roles(2, CONVERGED)?;
        let worms = cluster.write(READ)?;
        ensure!(worms.len() == 5, "the table has {} rows instead of 5", worms.len());
        let count = "select count(*) from pgha_workload";
        let written = cluster.write(count)?;
        for replica in &all.replicas {
            same_on(cluster, replica)?;
            until(&format!("the replay of all rows on {replica}"), REPLAYED, || {
                let seen = cluster.ask(replica, count)?;
                Ok(if seen == written { Ok(()) } else { Err(table(&seen)) })
            })?;
            show_output(&format!("{replica} has all rows"));
        }
        Ok(Summary { report, failover_gap, rejoin_gap, worms: worms.len() })
    })
}

/// Inserts rows and prints them as the primary returned them.
fn insert(cluster: &Cluster<'_>, names: &[&str]) -> Result<()> {
    let values = names.iter().map(|name| format!("('{name}')")).collect::<Vec<_>>().join(", ");
    let statement = format!("insert into worms (name) values {values} returning id, name, meow");
    show_command(&statement);
    let rows = cluster.write(&statement)?;
    ensure!(rows.len() == names.len(), "{} rows were returned instead of {}", rows.len(), names.len());
    show_output(&table(&rows));
    Ok(())
}

/// Waits until a host has exactly the primary's worms.
fn same_on(cluster: &Cluster<'_>, host: &str) -> pgha_lab::Result<Rows> {
    let expected = cluster.write(READ)?;
    until(&format!("the replay of the primary's rows on {host}"), REPLAYED, || {
        Ok(match cluster.ask(host, READ) {
            Ok(rows) if rows == expected => Ok(rows),
            Ok(rows) => Err(table(&rows)),
            Err(error) => Err(error.to_string()),
        })
    })
}

fn table(rows: &Rows) -> String {
    let cell = |cell: &Option<String>| cell.clone().unwrap_or_else(|| "NULL".to_owned());
    rows.iter().map(|row| row.iter().map(cell).collect::<Vec<_>>().join(" | ")).collect::<Vec<_>>().join("\n")
}
