//! Keeps pgha's roles usable, on the primary: an `ALTER ROLE`, or a `pg_dumpall` of another server, must not lock members out.
//!
//! Open connections survive such a change, so it would otherwise show only at the next failover. Repairs commit locally: they
//! must succeed while no standby can log in.

mod repairs;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use pgha_client::scram;
use pgha_core::config::Secrets;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::UpgradeStage;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use pgha_postgres::credentials::secrets::read_secrets;
use tokio::sync::watch;

use self::repairs::{Catalog, Repair, Role};
use crate::context::Context;

pub(crate) use self::repairs::{grant_event_triggers, set_slot_sync_defaults};

/// What this member is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckScope {
    /// Not a primary that holds its lease.
    None,
    Primary {
        /// All connections are taken, so a new session must not hold on to a reserved one.
        is_crowded: bool,
        /// Another member is running its rewind.
        serves_rewind: bool,
    },
}

/// Between two checks.
const PAUSE: Duration = Duration::from_secs(2);

/// For one statement.
const DEADLINE: Duration = Duration::from_secs(10);

/// After a reload with a new password, the installer has this long to set it. Two concurrent `ALTER ROLE`s fail one of them.
const ROTATION: Duration = Duration::from_secs(10);

/// A repair is reported for this long.
const REPORTED: Duration = Duration::from_secs(3600);

/// Keeps the checks, and the verifiers of repairs, out of the server's log and statistics.
const QUIET: &str = "SET application_name = 'pgha roles'; SET log_statement = 'none'; SET log_duration = off; \
    SET log_min_duration_statement = -1; SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0; \
    SET log_min_error_statement = 'panic'; SET pg_stat_statements.track_utility = off;";

/// The `SQLSTATE`s of a database that does not exist, or accepts no connections.
const DATABASE_CLOSED: [&str; 2] = ["3D000", "55000"];

/// The `SQLSTATE` classes of a superuser that cannot log in, or is none any more.
const LOCKED_OUT: [&str; 2] = ["28", "42501"];

/// Runs until the loop is gone. The first check follows a promotion at once.
pub(super) async fn keep(
    context: &Context,
    mut scope: watch::Receiver<CheckScope>,
    findings: &watch::Sender<Vec<Finding>>,
) {
    while scope.wait_for(|scope| *scope != CheckScope::None).await.is_ok() {
        let is_upgraded = context.upgrade.stage().is_some_and(UpgradeStage::runs_new);
        let mut checker = RoleChecker {
            context,
            session: None,
            is_upgraded,
            has_monitoring: false,
            verified: BTreeMap::new(),
            repaired: BTreeMap::new(),
        };
        loop {
            let CheckScope::Primary { is_crowded, serves_rewind } = *scope.borrow() else { break };
            let mut found = checker.check(is_crowded, serves_rewind).await;
            checker.repaired.retain(|_, at| at.elapsed() < REPORTED);
            found.extend(checker.repaired.keys().cloned());
            findings.send_replace(found);
            if tokio::time::timeout(PAUSE, scope.wait_for(|scope| *scope == CheckScope::None)).await.is_ok() {
                break;
            }
        }
        findings.send_replace(Vec::new());
    }
}

/// A verifier that is known to match a password, which saves hashing it at each check.
struct Verified {
    password: String,
    verifier: String,
    /// When that password was last the wanted one.
    at: Instant,
}

struct RoleChecker<'a> {
    context: &'a Context,
    /// Stays open, so that it can undo a `NOLOGIN` of the superuser.
    session: Option<Connection>,
    /// Each check since a major upgrade has found something that only the new version needs. It repairs one thing per role.
    is_upgraded: bool,
    /// `monitoring.sql` has run since this member became the primary.
    has_monitoring: bool,
    verified: BTreeMap<Role, Verified>,
    repaired: BTreeMap<Finding, Instant>,
}

impl RoleChecker<'_> {
    /// Repairs what it can, and returns findings for the rest.
    async fn check(&mut self, is_crowded: bool, serves_rewind: bool) -> Vec<Finding> {
        let config = &self.context.config;
        let may_stay = self.session.is_some() || !is_crowded;
        let mut session = self.session.take().unwrap_or_else(|| Connection::to(config, "postgres", DEADLINE));
        let mut checked = self.check_in(&mut session, is_crowded, serves_rewind).await;
        // A login that waits for a lock on `pg_authid` occupies a connection even if abandoned, so it is awaited again.
        let is_waiting = matches!(checked, Err(QueryError::Timeout(_)));
        self.session = (is_waiting || may_stay && checked.is_ok()).then_some(session);
        if checked.as_ref().is_err_and(|error| is_one_of(error, &DATABASE_CLOSED)) {
            checked =
                self.check_in(&mut Connection::to(config, "template1", DEADLINE), is_crowded, serves_rewind).await;
        }
        checked.unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot check pgha's roles");
            let (role, why) = (config.postgres.superuser.clone(), format!("the agent cannot log in with it: {error}"));
            Vec::from_iter(is_one_of(&error, &LOCKED_OUT).then_some(Finding::RoleBroken { role, why }))
        })
    }

    async fn check_in(
        &mut self,
        session: &mut Connection,
        is_crowded: bool,
        serves_rewind: bool,
    ) -> Result<Vec<Finding>, QueryError> {
        let (names, live) = (&self.context.config.postgres, self.context.reloadable.current());
        let answer = session.text(&format!("{QUIET} {}", Catalog::query(names))).await?.unwrap_or_default();
        let catalog: Catalog = serde_json::from_str(&answer).map_err(|_| QueryError::Unexpected("pg_authid"))?;
        let mut found = Vec::from_iter(catalog.closed_database(names));
        let mut has_adapted = false;
        for role in Role::ALL {
            let name = role.name(names);
            if Role::ALL.iter().any(|other| *other < role && other.name(names) == name) {
                // One role that serves two purposes has the password of the first.
                continue;
            }
            let verifier = catalog.verifier(name);
            let is_rotation = self.verified.get(&role).is_some_and(|known| known.verifier == verifier);
            let password = (role.has_managed_password(names) && !self.accepts(role, verifier, &live.secrets))
                .then(|| role.password(&live.secrets));
            let Some(Repair { what, sql }) = catalog.repair(role, names, password) else { continue };
            match session.execute(&sql, DEADLINE).await {
                Ok(()) if is_rotation && what == repairs::PASSWORD => {
                    tracing::info!(role = name, "set the new password");
                }
                Ok(()) if self.is_upgraded => {
                    tracing::info!(role = name, what, "adapted a role to the new version");
                    has_adapted = true;
                }
                Ok(()) => {
                    tracing::warn!(role = name, what, "repaired a role that pgha needs");
                    self.repaired.insert(Finding::RoleRepaired { role: name.to_owned(), what }, Instant::now());
                }
                Err(error) if error.refusal().is_some() => {
                    let why = format!("restoring its {what} failed: {error}");
                    found.push(Finding::RoleBroken { role: name.to_owned(), why });
                }
                Err(error) => return Err(error),
            }
        }
        self.is_upgraded = has_adapted;
        if let Some(Repair { what, sql }) = catalog.reserved_connections(names, is_crowded, serves_rewind) {
            session.execute(&sql, DEADLINE).await?;
            tracing::info!(role = names.rewind_user, "{what}");
        }
        if !self.has_monitoring {
            match session.execute(include_str!("monitoring.sql"), DEADLINE).await {
                Ok(()) => {}
                Err(error) if error.refusal().is_some() => tracing::warn!(%error, "cannot create the exporter's role"),
                Err(error) => return Err(error),
            }
            self.has_monitoring = true;
        }
        Ok(found)
    }

    /// Whether a role's verifier can stay, at least for now.
    fn accepts(&mut self, role: Role, verifier: &str, secrets: &Secrets) -> bool {
        let password = role.password(secrets);
        let unchanged = self.verified.get(&role).filter(|known| known.verifier == verifier);
        if unchanged.is_some_and(|known| known.password == password) || scram::matches(verifier, password) {
            let known = Verified { password: password.to_owned(), verifier: verifier.to_owned(), at: Instant::now() };
            self.verified.insert(role, known);
            return true;
        }
        // The installer writes the secrets file, requests a reload, and sets the password. Either of the last two can be first.
        unchanged.is_some_and(|known| known.at.elapsed() < ROTATION)
            || read_secrets(&self.context.config).is_ok_and(|file| scram::matches(verifier, role.password(&file)))
    }
}

fn is_one_of(error: &QueryError, codes: &[&str]) -> bool {
    error.refusal().is_some_and(|refusal| codes.iter().any(|code| refusal.code.starts_with(code)))
}
