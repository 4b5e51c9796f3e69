//! Keeps a run from undoing what a newer copy of the inventory has applied.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::hosts::{Hosts, RunOptions};
use super::requests::record_request;
use crate::engine::apply::store_state;
use crate::engine::outcome::Outcome;
use crate::host::applied::{History, Keys, Undone};
use crate::host::facts::Facts;
use crate::host::files;
use crate::host::manifest::APPLIED;
use crate::output::event::Failure;
use crate::output::status::RunRecord;
use crate::roles::Blueprint;

/// How many changes a message lists.
const SHOWN: usize = 20;

/// The refusal of an inventory that is behind the hosts, unless the operator asks for a rollback.
pub(crate) fn outdated_inventory(
    blueprint: &Blueprint,
    options: RunOptions<'_>,
    facts: &BTreeMap<String, Facts>,
) -> Option<Failure> {
    refusal(blueprint, options, &History::of(facts, blueprint.secrets.installation()), |_| true)
}

/// For a command that applies only the roles and databases, and must work on hosts whose facts cannot be gathered.
pub(crate) async fn require_current_databases(hosts: &Hosts<'_>) -> Result<(), Outcome> {
    let paths = [APPLIED];
    let read = join_all(hosts.remotes.iter().map(|remote| files::read(&remote.session, &paths))).await;
    let copies = read.iter().flatten().filter_map(|files| files.get(APPLIED)).map(Vec::as_slice);
    let history = History::newest(copies, hosts.blueprint.secrets.installation());
    let is_applied = |undone: &Undone<'_>| undone.path.starts_with("roles.") || undone.path.starts_with("databases.");
    hosts.require_none(refusal(hosts.blueprint, hosts.options, &history, is_applied).into_iter().collect())
}

fn refusal(
    blueprint: &Blueprint,
    options: RunOptions<'_>,
    history: &History,
    is_applied: impl Fn(&Undone<'_>) -> bool,
) -> Option<Failure> {
    if options.rolls_back || !options.applies_inventory {
        return None;
    }
    let cluster = &blueprint.cluster;
    let keys = |text: &str| Keys::of(text, cluster, blueprint.secrets.installation());
    let mut undone = history.undone_by(&keys(options.original.unwrap_or(&cluster.text)), &keys(&cluster.text));
    undone.retain(is_applied);
    (!undone.is_empty()).then(|| Failure {
        host: None,
        step: "check".to_owned(),
        cause: format!(
            "the inventory of {} is behind the cluster, and would undo these changes:{}",
            cluster.name,
            lines(&undone)
        ),
        hint: Some("get the current inventory, and repeat your edits in it. To undo them, add --rollback".to_owned()),
    })
}

/// For the plan: the changes of earlier runs that this one overwrites, in case its inventory has never had them.
pub(super) fn replaced_changes(hosts: &Hosts<'_>, facts: &BTreeMap<String, Facts>) -> Option<String> {
    let Hosts { blueprint, options, .. } = *hosts;
    let (cluster, installation) = (&blueprint.cluster, blueprint.secrets.installation());
    // The command's own edits, as by `remove`, may already be recorded.
    if !options.applies_inventory || options.original.is_some_and(|text| *text != *cluster.text) {
        return None;
    }
    let history = History::of(facts, installation);
    let replaced = history.replaced_by(&Keys::of(&cluster.text, cluster, installation));
    (!replaced.is_empty()).then(|| {
        format!(
            "this run overwrites earlier changes; if you do not know one, your inventory is outdated:{}",
            lines(&replaced)
        )
    })
}

fn lines(changes: &[Undone<'_>]) -> String {
    let shown = changes.iter().take(SHOWN).map(ToString::to_string);
    let more = (changes.len() > SHOWN).then(|| format!("and {} more", changes.len() - SHOWN));
    shown.chain(more).fold(String::new(), |text, line| text + "\n" + &line)
}

/// Stores the inventory's keys on the hosts. That precedes the first change, because an interrupted run has applied some.
pub(super) async fn record(hosts: &Hosts<'_>, facts: &BTreeMap<String, Facts>, run: &RunRecord) -> Result<(), Outcome> {
    let Hosts { blueprint, options, reporter, ref remotes, .. } = *hosts;
    if !options.applies_inventory {
        return Ok(());
    }
    let installation = blueprint.secrets.installation();
    let mut history = History::of(facts, installation);
    let changed = history.record(&Keys::of(&blueprint.cluster.text, &blueprint.cluster, installation), run);
    // The other verbs edit the inventory themselves, and may find no agent running.
    if options.verb == "apply" && !changed.is_empty() {
        let paths: Vec<String> = changed.into_iter().take(SHOWN).collect();
        Box::pin(record_request(hosts, &format!("pgha-install changes {}", paths.join(" ")))).await;
    }
    let staying = remotes.iter().filter(|remote| !blueprint.leaving.has(remote.host)).collect();
    store_state(staying, facts, reporter, APPLIED, history.text()).await.map_err(|failure| hosts.fail(failure))
}
