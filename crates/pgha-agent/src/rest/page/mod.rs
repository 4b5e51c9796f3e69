//! The status page under `/ui`: static files, and the one JSON document that they display.

mod assets;
mod backups;
mod cache;
mod handlers;
mod members;
mod overview;
mod peers;
#[cfg(test)]
mod tests;
mod verdict;

pub(super) use handlers::routes;
