//! The network partition of `pgha-install drill --isolate`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::envelope::Request;

/// Changes the host's packet filter.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolate {
    /// Only tests that the kernel accepts the rules.
    Check(Partition),
    /// Drops all TCP traffic between the host and its peers, except SSH in either direction.
    Begin(Partition),
    /// Removes the rules.
    End,
}

impl Request for Isolate {
    const NAME: &'static str = "isolate";
    type Answer = ();
}

/// What an isolated host cannot reach.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Partition {
    /// Host names or addresses, of one address family.
    pub peers: Vec<String>,
    /// The kernel ends the isolation after this time.
    pub seconds: u64,
    /// These stay open.
    pub ssh_ports: BTreeSet<u16>,
    /// If this configuration exists, the virtual IP is cut off too.
    pub keepalived: PathBuf,
}
