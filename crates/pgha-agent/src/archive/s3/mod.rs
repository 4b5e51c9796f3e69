//! `pgha-agent s3`: tests the settings of the S3 repository, and records which cluster owns it.

pub(super) mod bucket;
mod cause;
pub(crate) mod cli;
pub(crate) mod owner;
