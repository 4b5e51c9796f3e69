//! One file per verb of `pgha-install`.

pub(crate) mod check;
pub mod measurements;
pub mod status;
