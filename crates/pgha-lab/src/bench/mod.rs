//! The benchmark: measures the write outage that a fault causes, on a cluster of pgha or of Patroni.

mod application;
mod disturbance_table;
mod figures;
mod limited_host;
mod limits;
mod paths;
mod report;
mod subject;
mod throughput;
mod usage;
mod warm_up;

pub(crate) use self::limits::COMPLETE;
pub use self::{
    application::Application,
    disturbance_table::disturbance_table,
    figures::Figures,
    paths::Paths,
    report::{Entry, Report, Side},
    subject::{SUBJECTS, Subject, measure, repair},
    throughput::Throughput,
    usage::{Rest, Usage},
    warm_up::WarmUp,
};
