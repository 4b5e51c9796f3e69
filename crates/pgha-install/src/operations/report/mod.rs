//! `pgha-install report`: collects what a bug report needs into one archive, without secrets.

pub(crate) mod args;
pub(crate) mod command;
mod redact;
