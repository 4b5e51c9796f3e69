//! What every verb starts from: its options, its files, its prompts, and the runs that it is composed of.

pub(crate) mod both_sites;
pub(crate) mod context;
pub(crate) mod converge;
pub(crate) mod encrypted;
pub(crate) mod error;
pub(crate) mod inputs;
pub(crate) mod other_site;
pub(crate) mod prompts;
mod source_ca;
pub(crate) mod unfinished_adoption;
pub(crate) mod unfinished_upgrade;
mod unmigrated;
mod workflow_run;
