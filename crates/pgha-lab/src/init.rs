//! Finds a host's init process.

use crate::{
    cgroup,
    error::Result,
    machine,
    process::{self, Process},
    topology::{Kind, Node},
};

/// The process whose end is the host's: a container's own process 1, a virtual machine's QEMU. `None` while it is off.
pub(crate) fn process(node: &Node) -> Result<Option<Process>> {
    let group = cgroup::of(node);
    let is_it = match node.kind {
        Kind::Container => Process::is_init,
        Kind::Machine => machine::is_machine,
    };
    Ok(process::find(|process| is_it(process) && process.in_cgroup(&group))?.into_iter().next())
}
