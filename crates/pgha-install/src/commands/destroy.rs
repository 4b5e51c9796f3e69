//! `pgha-install destroy`: stops the cluster and uninstalls pgha from all hosts.

use super::support::context::Context;
use super::support::converge::converge_with;
use super::support::error::CommandError;
use super::support::prompts::Answer;
use crate::engine::outcome::Outcome;
use crate::inventory::model::Leaving;

/// `confirmed_name` is the value of `--name`.
pub(crate) async fn run(
    context: &Context,
    confirmed_name: Option<&str>,
    with_data: bool,
) -> Result<Outcome, CommandError> {
    let mut cluster = context.cluster()?;
    let hosts: Vec<String> = cluster.hosts.iter().map(|host| host.name.to_string()).collect();
    let leaving = Leaving::of(&cluster, &hosts, with_data);
    cluster.hosts.clear();
    if let Some(other) = cluster.other_inventory() {
        // Shown by the run, ahead of its plan and its prompt.
        let remark = format!(
            "the other site ({}) stays, and is not promoted: switch over to it first if it is to serve, and run it with \
             --unpair afterwards (see docs/guides/sites.md)",
            other.display()
        );
        cluster.remarks.push(remark);
    }
    let blueprint = context.blueprint_of(cluster, leaving)?;
    // `--yes` is not enough: the operator must name the cluster.
    let name = blueprint.cluster.name.as_str();
    let confirm = |dangers: &[String]| {
        confirmed_name == Some(name) || (context.prompts.confirm)(dangers, Answer::ClusterName(name))
    };
    converge_with(context, &blueprint, &confirm).await
}
