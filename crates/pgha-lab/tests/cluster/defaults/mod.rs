//! The cluster of `init` leaks nothing, loses nothing, and does what its inventory says.

mod access;
mod effect;
mod repos;
mod rest;
mod runs;
pub(crate) mod scene;

use pgha_lab::cluster::DATABASES;

use crate::sections::{Group, Section};

const INSTALL: &str = "install";

pub(crate) fn group() -> Group {
    let sections = [rest::sections(), access::sections(), effect::sections(), runs::sections(), repos::sections()];
    let sections =
        sections.into_iter().flatten().map(|section| section.after(INSTALL).reverting().undone_by(scene::repair));
    Group::new([Section::new(INSTALL, scene::install)].into_iter().chain(sections).collect()).on_hosts(&DATABASES)
}
