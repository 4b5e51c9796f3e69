//! Recovery readiness: checks, while all is well, what a rewind, a clone, a backup and a restart will need.
//!
//! | file | checks | on a problem |
//! |---|---|---|
//! | [`files`] | the data directory, `pg_wal`, tablespaces and free space, on every member | a finding |
//! | [`roles`] | pgha's roles and their privileges, on the primary | a repair |
//! | [`repository`] | access to the archive on every member, and the newest backup on the primary | a finding |
//! | [`preflight`] | the files of both sides, right before a rewind or a clone | the job does not start |
//!
//! The checks run on two threads of their own. The loop only tells them its role and collects their findings.

mod files;
mod obstacle;
pub(crate) mod own_files;
pub(crate) mod preflight;
mod repository;
pub(crate) mod roles;
mod scan;
mod scram;
mod space;

use std::io;
use std::sync::Arc;
use std::thread::Builder;

use pgha_core::diagnostics::finding::Finding;
use tokio::sync::watch;

use self::roles::Duty;
use crate::context::Context;

/// The loop's handle on the checks.
#[derive(Debug)]
pub(crate) struct Readiness {
    duty: watch::Sender<Duty>,
    findings: [watch::Receiver<Vec<Finding>>; 3],
}

impl Readiness {
    /// Starts the threads. The file check has its own, because a disk can hang.
    pub(crate) fn start(context: &Arc<Context>) -> io::Result<Self> {
        let (duty, on_duty) = watch::channel(Duty::None);
        let [files, roles, repository] = [(); 3].map(|()| watch::Sender::new(Vec::new()));
        let findings = [&files, &roles, &repository].map(watch::Sender::subscribe);
        let (for_files, context) = (context.clone(), context.clone());
        Builder::new().name("readiness-files".to_owned()).spawn(move || files::watch(&for_files, &files))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Builder::new().name("readiness".to_owned()).spawn(move || {
            runtime.block_on(futures_util::future::join(
                roles::keep(&context, on_duty.clone(), &roles),
                repository::watch(&context, on_duty, &repository),
            ));
        })?;
        Ok(Self { duty, findings })
    }

    /// Passes on what this member is, and returns the latest findings. Does not wait.
    pub(crate) fn exchange(&self, is_primary: bool, connections_full: bool) -> Vec<Finding> {
        let duty = match (is_primary, connections_full) {
            (false, _) => Duty::None,
            (true, false) => Duty::Primary,
            (true, true) => Duty::CrowdedPrimary,
        };
        self.duty.send_if_modified(|known| std::mem::replace(known, duty) != duty);
        self.findings.iter().flat_map(|findings| findings.borrow().clone()).collect()
    }
}
