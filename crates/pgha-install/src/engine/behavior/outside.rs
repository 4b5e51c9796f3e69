//! What the catalogs refer to outside the data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use pgha_behavior::Difference;
use pgha_behavior::outside::{Answers, Comparison, DATABASE_SQL, Probe, Reference, SERVER_SQL, Target};
use pgha_commands::behavior::outside::{Ask, Carry, Derive, Fetch, Side};

use super::environment;
use super::sides::{Kind, Manager, Move, New, STEP};
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::{Event, Failure};

/// A host prints nothing until it has all answers.
const TIMEOUT: Duration = Duration::from_secs(900);

pub(super) async fn differences(it: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    let (old, psql) = (&it.old, it.old.psql().confidential().set("jit", "off"));
    let mut references: Vec<Reference> = psql.rows(old.remote, STEP, SERVER_SQL).await?;
    references.extend(psql.each_database().rows::<Reference>(old.remote, STEP, DATABASE_SQL).await?);
    // The source has served without them.
    references.extend((it.kind != Kind::Return).then(Reference::legacy_time_zones));
    let is_upgrade = it.kind == Kind::MajorUpgrade;
    for new in it.new.iter().filter(|new| is_upgrade && new.remote.host.name != old.remote.host.name) {
        // A standby may preload libraries of its own.
        let psql = Psql::on_port(old.server.port).confidential();
        references.extend(psql.rows::<Reference>(new.remote, STEP, SERVER_SQL).await?);
    }
    // An upgrade rebuilds the indexes whose collation has changed.
    references.retain(|it| !(is_upgrade && matches!(it.target, Target::Collation(_))));
    let side = side(old.manager, &old.server.bin_dir, environment::of_old(it).await?);
    let request = Derive { side: side.clone(), data_dir: old.server.data_dir.clone().into(), references };
    let questions = old.remote.ask(STEP, &request, TIMEOUT).await?;
    let probes: BTreeSet<Probe> = questions.iter().map(|it| it.probe.clone()).collect();
    let is_mixed = |new: &New<'_>| matches!(new.manager, Manager::Pgha { cluster, .. } if cluster.mixed_glibc);
    let comparison = Comparison {
        questions,
        old: ask(old.remote, &side, probes.into_iter().collect()).await?,
        is_upgrade,
        keeps_old_host: it.kind == Kind::NewMember
            || it.new.iter().any(|new| new.remote.host.name == old.remote.host.name),
        // A site switchover then checks the indexes.
        allows_other_collation_versions: it.kind == Kind::SiteSwitchover || it.new.iter().any(is_mixed),
    };
    Ok(try_join_all(it.new.iter().map(|new| compare(it, &side, &comparison, new))).await?.concat())
}

/// First carries over the files that the host lacks.
async fn compare(
    it: &Move<'_>,
    old: &Side,
    comparison: &Comparison,
    new: &New<'_>,
) -> Result<Vec<Difference>, Failure> {
    let (remote, host) = (new.remote, new.remote.name());
    let side = side(new.manager, &new.bin_dir, environment::of_new(it, new).await?);
    let mut pending = Vec::new();
    for (probe, answer) in ask(remote, &side, comparison.files()).await? {
        if let Probe::File(place) = probe
            && answer.is_err_and(|it| it.is_missing)
            && let Some(file) = it.old.remote.ask(STEP, &Fetch(old.clone(), place.clone()), TIMEOUT).await?
        {
            let text = if it.carries {
                let path = remote.change(STEP, &Carry(side.clone(), file), TIMEOUT).await?;
                format!("{host}: {} is copied from {}", path.display(), it.old.remote.name())
            } else {
                let text = format!("{host}: {place} will be copied from {}", it.old.remote.name());
                pending.push(place);
                text
            };
            it.reporter.report(&Event::Remark { text });
        }
    }
    Ok(comparison.differences(&host, &ask(remote, &side, comparison.probes()).await?, &pending))
}

async fn ask(remote: &Remote<'_>, side: &Side, probes: Vec<Probe>) -> Result<Answers, Failure> {
    let request = Ask(side.clone(), probes);
    let answers = remote.ask(STEP, &request, TIMEOUT).await?;
    Ok(request.1.into_iter().zip(answers).collect())
}

fn side(manager: Manager<'_>, bin_dir: &str, mut environment: BTreeMap<String, String>) -> Side {
    let port = match manager {
        Manager::Pgha { cluster, .. } => {
            // The agent's service file takes the place of the user's.
            environment.insert("PGSERVICEFILE".to_owned(), "/dev/null".to_owned());
            cluster.port
        }
        Manager::Source(source) => source.port,
    };
    Side { bin_dir: bin_dir.into(), port, environment }
}
