//! What decides what is wanted on a host.

use std::collections::BTreeMap;

use super::encryption::Stage;
use crate::credentials::pki::Pki;
use crate::credentials::secrets::Secrets;
use crate::engine::legacy::{self, LegacyAccess};
use crate::host::facts::Facts;
use crate::inventory::model::{Cluster, Host, Leaving};
use crate::roles::binaries::Programs;
use crate::roles::templates::Templates;

/// All that decides what is wanted on a host, besides the host itself.
#[derive(Debug)]
pub struct Blueprint {
    /// The cluster of the inventory.
    pub cluster: Cluster,
    /// Hosts that leave it.
    pub leaving: Leaving,
    /// Its passwords.
    pub secrets: Secrets,
    /// Its certificates.
    pub pki: Pki,
    /// Our own programs.
    pub programs: Programs,
    /// The templates.
    pub templates: Templates,
}

/// One host, with all that decides what is wanted on it.
pub(super) struct HostContext<'a> {
    pub(super) blueprint: &'a Blueprint,
    pub(super) cluster: &'a Cluster,
    pub(super) host: &'a Host,
    pub(super) facts: &'a Facts,
    /// What is true of each host.
    pub(super) all: &'a BTreeMap<String, Facts>,
}

impl HostContext<'_> {
    /// How far the cluster is to be on its way to certificates after this pass.
    pub(super) fn stage(&self) -> Stage {
        Stage::next(self.cluster, self.all)
    }

    pub(super) fn keeps(&self, access: LegacyAccess) -> bool {
        legacy::kept(self.cluster, self.all).contains(&access)
    }
}
