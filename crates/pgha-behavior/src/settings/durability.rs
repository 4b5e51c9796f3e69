//! Compares how many standbys a commit waits for.

use pgha_core::wire::ClusterSettings;

use crate::difference::Difference;

/// The standbys that confirm each commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Durability {
    /// While all are healthy.
    pub usual: usize,
    /// With fewer, commits wait.
    pub least: usize,
}

impl Durability {
    /// Under pgha or Patroni, with this many standbys that can be synchronous.
    pub fn managed(settings: &ClusterSettings, standbys: usize) -> Self {
        let usual = if settings.is_synchronous() { settings.synchronous_node_count.min(standbys) } else { 0 };
        Self { usual, least: usize::from(settings.is_strict()) }
    }

    /// Of a running primary with this `synchronous_standby_names`. `settings` are those of its manager, if it has one.
    pub fn running(names: &str, settings: Option<&ClusterSettings>) -> Self {
        let count = count(names);
        match settings.filter(|settings| settings.is_synchronous()) {
            Some(settings) => Self::managed(settings, count),
            // A value that was set by hand does not change when standbys are lost.
            None => Self { usual: count, least: count },
        }
    }

    /// Only a weaker commit is a difference.
    pub fn compare(self, after: Self) -> Option<Difference> {
        let (what, remedy) = if after.usual < self.usual {
            (
                format!(
                    "the number of standbys that confirm a commit would fall from {} to {}",
                    self.usual, after.usual
                ),
                "give the new side enough members, and set cluster.synchronous and cluster.synchronous_node_count",
            )
        } else if after.least == 0 && self.least > 0 {
            (
                "commits would continue without a standby, where they now wait for one".to_owned(),
                "set cluster.synchronous = \"strict\" for the new side",
            )
        } else if after.least < self.least {
            (
                format!(
                    "after the loss of standbys, one would confirm a commit, where it now waits for {}",
                    self.least
                ),
                "pgha blocks commits only if no standby is left; a spare standby keeps the number",
            )
        } else {
            return None;
        };
        Some(Difference::new("durability", "standbys", what, remedy))
    }
}

/// A client with this `application_name` confirms commits now. pgha waits only for its members.
pub fn lost_consumer(name: &str) -> Difference {
    let what = format!("commits would no longer wait for the replication client {}", name.escape_debug());
    Difference::new(
        "durability",
        name,
        what,
        "pgha waits only for its members; check that the client may lag behind commits",
    )
}

/// The number in `ANY 2 (a, b)`, `FIRST 2 (a, b)` or `2 (a, b)`, and 1 for a plain list (`syncrep_gram.y`).
fn count(names: &str) -> usize {
    let method = names.split_once('(').map(|(method, _)| method).filter(|method| !method.contains('"'));
    let number = method.and_then(|method| method.split_whitespace().next_back()?.parse().ok());
    number.unwrap_or(usize::from(!names.trim().is_empty()))
}
