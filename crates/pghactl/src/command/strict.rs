//! What it costs to stop a standby in strict synchronous mode.

use pgha_client::Client;
use pgha_core::wire::rest::MemberView;

use crate::agents::Snapshot;
use crate::screen;

/// Warns if commits will block while `member` is down, because no other standby could confirm them.
pub(super) async fn warn_of_blocked_commits(
    snapshot: &Snapshot,
    member: &MemberView,
    agent: &Client,
) -> std::io::Result<()> {
    let confirms = |it: &MemberView| !it.role.is_leader() && it.state == "streaming" && !it.tags.nosync();
    let is_last = confirms(member) && snapshot.view.members.iter().filter(|it| confirms(it)).count() == 1;
    let is_strict = || async { agent.config().await.is_ok_and(|it| it.settings().is_strict()) };
    if is_last && !snapshot.view.is_standby_cluster() && is_strict().await {
        screen::warn(&format!(
            "{} is the only standby that can confirm commits, and synchronous_mode_strict is on: every commit blocks until it streams again",
            member.name
        ))?;
    }
    Ok(())
}
