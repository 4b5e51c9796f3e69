//! Reads and writes small, unencrypted files at the top of the S3 repository.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use pgha_core::pgbackrest::Stanza;
use tokio::io::AsyncWriteExt as _;

use super::cause::explain;
use crate::archive::info::{ERRORS_TO_STDERR, Pgbackrest, printed_error};

/// The installer gives S3 this number, even if it is the only repository.
pub(crate) const NUMBER: u32 = 2;

const TIMEOUT: Duration = Duration::from_secs(45);

#[derive(Debug, Clone, Copy)]
pub(super) struct Bucket<'a> {
    pub(super) pgbackrest: Pgbackrest<'a>,
    /// Replaces the configured CA.
    pub(super) ca_file: Option<&'a Path>,
}

impl Bucket<'_> {
    /// A host keeps its owner ID when the repository is taken out of the inventory.
    pub(super) fn is_configured(self) -> anyhow::Result<bool> {
        let path = self.pgbackrest.config;
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        Ok(text.lines().any(|line| line.starts_with(&format!("repo{NUMBER}-path="))))
    }

    /// The system identifiers of the databases that the stanza has had; none if it does not exist.
    pub(super) async fn system_ids(self) -> anyhow::Result<Vec<u64>> {
        let stanza = Stanza::parse(&self.run(&["--output=json", "info"], b"").await?)?;
        for repo in &stanza.repo {
            if let Some(error) = repo.error() {
                bail!(explain(error));
            }
        }
        Ok(stanza.system_ids())
    }

    pub(super) async fn get(self, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let names = self.run(&["repo-ls"], b"").await?;
        if !String::from_utf8_lossy(&names).lines().any(|line| line == name) {
            return Ok(None);
        }
        self.run(&["--raw", "repo-get", name], b"").await.map(Some)
    }

    pub(super) async fn put(self, name: &str, content: &[u8]) -> anyhow::Result<()> {
        self.run(&["--raw", "repo-put", name], content).await.map(drop)
    }

    pub(super) async fn remove(self, name: &str) -> anyhow::Result<()> {
        self.run(&["repo-rm", name], b"").await.map(drop)
    }

    async fn run(self, arguments: &[&str], input: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut command = self.pgbackrest.command();
        command.arg(format!("--repo={NUMBER}")).args(["--io-timeout=4", ERRORS_TO_STDERR]);
        command.args(self.ca_file.map(|file| format!("--repo{NUMBER}-storage-ca-file={}", file.display())));
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().context("cannot run pgbackrest")?;
        let written = child.stdin.take().context("pgbackrest has no input")?.write_all(input).await;
        let Ok(output) = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await else {
            bail!("no response within {} s: check archive.s3.endpoint and port, and the firewall", TIMEOUT.as_secs());
        };
        let output = output?;
        ensure!(output.status.success(), explain(&printed_error(&output)));
        written?;
        Ok(output.stdout)
    }
}
