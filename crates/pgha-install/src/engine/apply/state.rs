//! Stores a file of the installer's state, of which every host has a copy.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::steps::apply_change;
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::host::operation::{Access, Operation, WriteFile};
use crate::host::remote::Remote;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::resource::{Change, ChangeKind};

/// Writes it to the hosts that have another version. It fails only if no host has it then: one with a full disk must not block
/// the others.
pub(crate) async fn store_state(
    mut remotes: Vec<&Remote<'_>>,
    facts: &BTreeMap<String, Facts>,
    reporter: &Reporter,
    path: &str,
    text: String,
) -> Result<(), Failure> {
    let (content, count) = (Content::new(text.into_bytes()), remotes.len());
    let stored = |remote: &Remote<'_>| facts.get(&remote.name()).and_then(|facts| facts.files.get(path));
    remotes.retain(|remote| stored(remote).is_none_or(|file| file.sum != content.sum()));
    let access = Access::new(0o600, "root", "root");
    let file = WriteFile { path: path.to_owned(), content, access, check: None, keep_old: false };
    let change = Change::new(ChangeKind::Update, Operation::WriteFile(file));
    let results = join_all(remotes.into_iter().map(|remote| apply_change(remote, &change, |_| {}))).await;
    let failures: Vec<Failure> = results.into_iter().filter_map(Result::err).collect();
    if let Some(first) = failures.first().filter(|_| failures.len() == count) {
        return Err(first.clone());
    }
    for failure in failures {
        reporter.report(&Event::Remark { text: failure.to_string() });
    }
    Ok(())
}
