//! What a restored cluster needs: today's roles, passwords and databases, and a full backup on its new timeline.

use std::collections::BTreeMap;

use pgha_client::scram;

use crate::credentials::secrets::ROLES;
use crate::engine::pooler_lookup::restore_pooler_lookup;
use crate::engine::sql_objects::SqlObjects;
use crate::engine::stages::Hosts;
use crate::host::remote::{Remote, archive_hosts};
use crate::host::sql::Psql;
use crate::output::event::Failure;
use crate::resource::sql::SqlChange;
use crate::roles::Blueprint;

const FULL_BACKUP_UNIT: &str = "pgha-backup-full.service";
const VERIFIERS: &str = "SELECT json_object_agg(rolname, rolpassword) FROM pg_authid WHERE rolpassword IS NOT NULL";

/// Creates on this primary what the inventory has gained since the target, and sets the passwords that clients use now.
/// An entry that cannot be applied is no reason to go without a backup, so its failure is returned in `Ok`.
pub(crate) async fn reapply_databases(primary: &Remote<'_>, blueprint: &Blueprint) -> Result<Option<Failure>, Failure> {
    let Blueprint { cluster, secrets, .. } = blueprint;
    // An interrupted rotation has not distributed these yet.
    let pending = secrets.changed_roles(cluster);
    let own = ROLES.iter().map(|(role, _)| *role).filter(|role| cluster.sets_password_of(role));
    let roles = own.chain(cluster.undeclared_owners()).map(str::to_owned);
    let verifiers: BTreeMap<String, String> = Psql::member(cluster).probe(primary, VERIFIERS).await.unwrap_or_default();
    // Setting the same password again changes its salt, which invalidates the SCRAM keys that poolers hold.
    let is_set = |role: &str| {
        verifiers.get(secrets.actual_role(role)).is_some_and(|it| scram::matches(it, secrets.role_password(role)))
    };
    let passwords: Vec<String> =
        roles.filter(|role| !pending.contains(role) && secrets.knows_password(role) && !is_set(role)).collect();
    let objects = SqlObjects::of_member(primary, cluster, secrets).without_standby();
    objects.set_passwords(&passwords).await?;
    // No plan may have announced that.
    let is_confirmed = |change: &SqlChange| !change.closes_undeclared || change.danger.is_none();
    let applied = Box::pin(objects.converge(is_confirmed, async |changes| objects.apply(changes, |_| {}).await)).await;
    // Even after a failure, because the poolers cannot authenticate clients without it.
    restore_pooler_lookup(primary, blueprint).await?;
    let hint =
        Some("the data is restored; `pgha-install INVENTORY` applies the remaining roles and databases".to_owned());
    Ok(applied.err().map(|failure| Failure { hint, ..failure }))
}

impl Hosts<'_> {
    /// The backups continue in the background on the archive hosts. Fails if none of them is reachable.
    pub(crate) async fn start_full_backup(&self) -> Result<(), Failure> {
        let (step, hint) = ("start a full backup", "run `pghactl backup --full` when it is back");
        let (reachable, unreachable) = archive_hosts(&self.blueprint.cluster, &self.remotes);
        for host in unreachable {
            if reachable.is_empty() {
                let (host, cause) = (Some(host.to_owned()), "the host is unreachable".to_owned());
                return Err(Failure { host, step: step.to_owned(), cause, hint: Some(hint.to_owned()) });
            }
            self.remark(format!("the archive host {host} is unreachable: {hint}"));
        }
        let command = format!("systemctl start --no-block {FULL_BACKUP_UNIT}");
        for remote in reachable {
            self.timed_step(remote, step, remote.run_checked(step, &command)).await?;
        }
        Ok(())
    }
}
