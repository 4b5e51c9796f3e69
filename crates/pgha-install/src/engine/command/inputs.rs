//! A command's files on the control node: the inventory, secrets, certificates and binaries.

use std::time::Duration;

use pgha_inventory::model::{Cluster, Host, Leaving};
use tokio::runtime::Handle;
use toml_edit::TomlError;

use super::context::Context;
use super::error::CommandError;
use super::source_ca;
use crate::credentials::pki::Pki;
use crate::credentials::secrets::Secrets;
use crate::host::binaries::Programs;
use crate::roles::{Blueprint, Claim, registry};

const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

impl Context {
    pub(crate) fn inventory_text(&self) -> Result<String, CommandError> {
        Ok(pgha_inventory::read(&self.options.inventory)?)
    }

    /// Validates `text` as if it were the content of the inventory file.
    pub(crate) fn parse(&self, text: &str) -> Result<Cluster, CommandError> {
        let cluster = pgha_inventory::load_text(&self.options.inventory, text)?;
        self.edits_from(text);
        Ok(cluster)
    }

    /// Makes the differences from `text` count as the command's own edits, which are no rollback. It must precede [`Self::parse`].
    pub(crate) fn edits_from(&self, text: &str) {
        self.original.get_or_init(|| text.into());
    }

    pub(crate) fn cluster(&self) -> Result<Cluster, CommandError> {
        self.parse(&self.inventory_text()?)
    }

    /// The desired state of the inventory as it is.
    pub(crate) fn blueprint(&self) -> Result<Blueprint, CommandError> {
        self.blueprint_of(self.cluster()?, Leaving::default())
    }

    pub(crate) fn blueprint_of(&self, mut cluster: Cluster, leaving: Leaving) -> Result<Blueprint, CommandError> {
        source_ca::attach(self, &mut cluster)?;
        Ok(Blueprint {
            programs: Programs::shared(self.options.programs.as_deref()).map_err(CommandError::usage)?,
            secrets: self.secrets(&cluster)?,
            pki: self.pki(&cluster)?,
            cluster,
            leaving,
            claim: Claim::default(),
        })
    }

    pub(crate) fn secrets(&self, cluster: &Cluster) -> Result<Secrets, CommandError> {
        Secrets::load(&self.options.inventory, cluster).map_err(CommandError::failed)
    }

    /// If an earlier release has overwritten a CA's certificate, it is fetched from a member.
    pub(crate) fn pki(&self, cluster: &Cluster) -> Result<Pki, CommandError> {
        let fetch = async |host: &Host, file: &str| {
            let session = self.log_in(cluster, host).await.ok()?.ok()?;
            let output = session.run(&format!("cat {file}"), &[], FETCH_TIMEOUT).await.ok()?;
            output.ok().then_some(output.stdout)
        };
        Pki::load_or_fetch(&self.options.inventory, cluster, &registry::certificates(cluster), |host, file| {
            tokio::task::block_in_place(|| Handle::current().block_on(fetch(host, file)))
        })
        .map_err(CommandError::failed)
    }

    /// Edits the inventory file, and saves `original` as its previous version. Does nothing with `--plan`.
    pub(crate) fn update_inventory(
        &self,
        original: &str,
        edit: impl Fn(&str) -> Result<String, TomlError>,
    ) -> Result<(), CommandError> {
        if self.options.read_only {
            return Ok(());
        }
        let path = &self.options.inventory;
        // The file is read again because the operator may have edited it during the run.
        let edited = edit(&self.inventory_text()?)?;
        let backup = pgha_inventory::write(path, original, &edited).map_err(|error| {
            CommandError::Failed(format!(
                "cannot update {} ({error}); replace its contents with:\n{edited}",
                path.display()
            ))
        })?;
        self.remark(format!("updated {}; the previous version is saved as {}", path.display(), backup.display()));
        Ok(())
    }
}

/// Looks up a host that the command line names.
pub(crate) fn find_host<'a>(cluster: &'a Cluster, name: &str) -> Result<&'a Host, CommandError> {
    cluster.hosts.iter().find(|host| host.name.as_str() == name).ok_or_else(|| {
        let names = cluster.hosts.iter().map(|host| host.name.as_str()).collect::<Vec<_>>().join(", ");
        CommandError::Usage(format!("the inventory has no host {name}; it has {names}"))
    })
}

pub(crate) fn require_hosts(cluster: &Cluster, names: &[String]) -> Result<(), CommandError> {
    names.iter().try_for_each(|name| find_host(cluster, name).map(drop))
}
