//! What several verbs share.

pub(super) mod adoption;
pub(super) mod both_sites;
pub(super) mod context;
pub(super) mod converge;
pub(super) mod error;
pub(super) mod host_restarts;
pub(super) mod inputs;
pub(super) mod other_site;
pub(super) mod prompts;
mod source_ca;
pub(super) mod unfinished_adoption;
pub(super) mod unfinished_upgrade;
mod unmigrated;
pub(super) mod workflow_run;
