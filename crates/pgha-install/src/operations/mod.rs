//! What an operator can ask for, one folder or file each. `lib.rs` says what belongs here.

pub(crate) mod adopt;
pub(crate) mod check;
pub(crate) mod ctl;
pub(crate) mod drill;
pub(crate) mod hosts;
pub(crate) mod init;
pub(crate) mod install;
pub(crate) mod logs;
pub(crate) mod major;
pub(crate) mod monitoring;
pub(crate) mod packages;
pub(crate) mod reclaim;
pub(crate) mod recover;
pub(crate) mod report;
pub(crate) mod restore;
pub(crate) mod rotate;
pub(crate) mod schema;
pub(crate) mod site;
pub(crate) mod status;
pub(crate) mod validate;
