//! Directories and passwords that earlier releases accepted. A cluster that has them gets a remark, so that it can still be
//! upgraded; any other is refused.

use std::path::Path;

use super::findings::{Findings, Refusal};
use crate::host::facts::Facts;
use crate::inventory::model::{Archive, Host};
use crate::inventory::unfit;
use crate::roles::{Blueprint, paths};

pub(super) fn judge(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    let members = known.iter().map(|(_, facts)| *facts).filter(|facts| facts.files.contains_key(paths::SECRETS));
    let members: Vec<&Facts> = members.collect();
    let archive = match &cluster.archive {
        Archive::Directory { path } => path.to_str(),
        Archive::Pgbackrest { .. } => None,
    };
    let tablespaces = cluster.tablespaces.iter().map(|path| ("postgres.tablespaces", path.as_str()));
    let others = [("postgres.wal_dir", cluster.wal_dir.as_deref()), ("archive.path", archive)];
    for (key, path) in tablespaces.chain(others.into_iter().filter_map(|(key, path)| Some((key, path?)))) {
        let Some((what, help)) = unfit(Path::new(path)) else { continue };
        let what = format!("{key}: `{path}` {what}");
        if members.iter().any(|facts| is_handed_over(facts, path)) {
            findings.remarks.push(format!("{what}; it is accepted because the cluster already uses it"));
        } else {
            findings.refusals.push(Refusal { host: None, what, help: help.to_owned() });
        }
    }
    for what in blueprint.secrets.unusable(cluster) {
        if members.is_empty() {
            let help = "change it, or delete it to have one generated".to_owned();
            findings.refusals.push(Refusal { host: None, what, help });
        } else {
            findings.remarks.push(format!("{what}; password files and configuration files cannot hold such a value"));
        }
    }
}

/// Whether the directory is as the installer leaves it.
fn is_handed_over(facts: &Facts, path: &str) -> bool {
    facts.files.get(path).is_some_and(|directory| directory.owner == "postgres" && directory.mode == 0o700)
}
