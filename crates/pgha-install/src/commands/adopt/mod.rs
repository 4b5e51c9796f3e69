//! `pgha-install adopt`: takes over a running source, on new hosts or in place.

mod dispatch;
mod in_place;
mod new_hosts;

pub(crate) use dispatch::run;
