//! The questions of a DBA on call, each answered by one command, on the cluster of `init --virtual-ip --pooler`.
//!
//! It has no host lb1, so a section gets it from [`scene::cluster`]. Each leaves it as it found it.

mod dropped_database;
mod git;
mod timeline;
mod top;
mod vitals;

use pgha_lab::cluster::DATABASES;

use crate::defaults::scene;
use crate::sections::{Group, Section};

const INSTALL: &str = "install";

pub(crate) fn group() -> Group {
    let sections = [
        Section::new("idle-log", timeline::idle_log),
        Section::new("top", top::blocked_pooled_client),
        Section::new("exporter", top::exporter),
        Section::new("vitals", vitals::why_and_status),
        Section::new("secrets", crate::install::secrets),
        Section::new("fresh-clone", git::fresh_clone),
        Section::new("dropped-database", dropped_database::restore_alone),
        Section::new("who-did-it", timeline::who_did_it).reverting(),
        Section::new("last-hour", timeline::last_hour),
        Section::new("report", timeline::report),
    ];
    let sections = sections.map(|section| section.after(INSTALL).undone_by(scene::repair));
    Group::new([Section::new(INSTALL, scene::install)].into_iter().chain(sections).collect()).on_hosts(&DATABASES)
}
