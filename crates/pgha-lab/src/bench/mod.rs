//! The benchmark: measures the write outage that a fault causes, on a cluster of pgha or of Patroni.

mod figures;
mod limits;
mod report;
mod subject;
mod usage;

pub(crate) use self::limits::COMPLETE;
pub use self::{
    figures::Figures,
    report::{Entry, Report, Side},
    subject::{SUBJECTS, Subject, measure, repair},
    usage::{Rest, Usage},
};
