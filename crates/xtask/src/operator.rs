//! Runs the installer against the lab, with a temporary copy of the inventory that it may change.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use pgha_lab::Lab;
use pgha_lab::cluster::Cluster;
use pgha_lab::workload::{Settings, Workload};
use tempfile::TempDir;

use crate::stage;

/// A host of the lab that the inventory does not have at first.
pub(crate) const SPARE: &str = "host5";

/// The installer and its inventory.
pub(crate) struct Operator<'a> {
    pub(crate) lab: &'a Lab,
    program: PathBuf,
    place: TempDir,
}

impl<'a> Operator<'a> {
    pub(crate) fn new(lab: &'a Lab, programs: &Path) -> Result<Self> {
        let operator = Self { lab, program: programs.join("pgha-install"), place: tempfile::tempdir()? };
        fs::copy(stage::inventory(), operator.inventory())?;
        Ok(operator)
    }

    pub(crate) fn inventory(&self) -> PathBuf {
        self.place.path().join("lab.toml")
    }

    /// The installer with a verb, or with none.
    pub(crate) fn command(&self, verb: &str, words: &[&str]) -> Command {
        let mut command = self.lab.controller(&self.program);
        command
            .args((!verb.is_empty()).then_some(verb))
            .arg(self.inventory())
            .args(words)
            .args(["--yes", "--rollback"]);
        command
    }

    /// Clients that leave the installer enough CPU.
    pub(crate) fn clients(&self) -> Result<Workload> {
        let secrets = self.inventory().with_extension("secrets.toml");
        let server = Cluster::open(self.lab, &secrets)?.application(&secrets)?;
        Workload::start(Settings::paced(server)).context("cannot start the clients")
    }
}
