//! Virtual machines: creates the disk, runs QEMU, and pauses the CPUs.
//!
//! It is emulated, although a machine may offer KVM: inside a virtual machine /dev/kvm can be there and run no kernel.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::{
    cgroup, command,
    error::{Error, Result},
    mount,
    process::Process,
    qmp,
    topology::{NAMESPACE, Node},
};

const QEMU: &str = "qemu-system-x86_64";
/// Not in everybody's PATH.
pub(crate) const MKFS: &str = "/usr/sbin/mkfs.ext4";
/// Of which the empty part takes no room.
const DISK: &str = "8G";
const MEMORY: &str = "2048";
const PROCESSORS: &str = "2";
/// What the boot loader of a real host would find on its disk.
const BOOT: [&str; 2] = ["vmlinuz", "initrd.img"];
/// Installs a member's packages natively, which takes an emulated CPU ten minutes. polkitd brings `pam_systemd`, which
/// is disabled: the lab's commands are logins, and must work while systemd is frozen.
const PREINSTALL: &str = "export PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive
    printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
    mkdir -p /usr/share/man/man1 /etc/postgresql-common/createcluster.d
    echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/lab.conf
    systemctl mask zookeeper.service pgbackrest.service postgresql.service postgresql@.service
    apt-get update
    apt-get install --yes --no-install-recommends default-jre-headless libslf4j-java libzookeeper-java pgbackrest polkitd \
        '^postgresql-[0-9]+-pgaudit$'
    sed -i /pam_systemd/d /etc/pam.d/common-session
    rm /usr/sbin/policy-rc.d";

/// Whether the process is a QEMU; the kernel keeps 15 bytes of its name.
pub(crate) fn is_machine(process: &Process) -> bool {
    process.name == QEMU[..15]
}

/// Turns the tree mounted at the node's root into its disk.
pub(crate) fn make_disk(node: &Node, packages: &Path) -> Result<()> {
    let (dir, root) = (node.dir(), node.root());
    for (name, text) in network(node) {
        let file = root.join("etc/systemd/network").join(name);
        fs::write(&file, text).map_err(Error::io("writing", &file))?;
    }
    for name in BOOT {
        let (from, to) = (root.join(name), dir.join(name));
        fs::copy(&from, &to).map_err(Error::io("copying", &from))?;
    }
    mount::bind(packages, &root.join("srv/packages"))?;
    let isolated = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--root"];
    command::run(Command::new("unshare").args(isolated).arg(&root).args(["sh", "-ec", PREINSTALL]))?;
    let zeroed = "lazy_itable_init=0,lazy_journal_init=0";
    command::run(Command::new(MKFS).args(["-q", "-E", zeroed, "-d"]).arg(&root).arg(disk(node)).arg(DISK))?;
    mount::release(&dir)
}

/// The command that starts the machine on its disk; its cable is there.
pub(crate) fn prepare(node: &Node) -> Result<Command> {
    let file = |name: &str| node.dir().join(name).display().to_string();
    let mut shell = cgroup::command(&cgroup::of(node), "setsid")?;
    shell
        // Not by `ip netns exec`, which would keep all mounts of this moment for itself.
        .args(["--fork", "nsenter", &format!("--net=/run/netns/{NAMESPACE}"), "--", QEMU])
        .args(["-name", &node.name, "-no-user-config", "-nodefaults", "-display", "none"])
        .args(["-machine", "q35", "-accel", "tcg,thread=multi", "-cpu", "max", "-smp", PROCESSORS, "-m", MEMORY])
        .args(["-kernel", &file(BOOT[0]), "-initrd", &file(BOOT[1])])
        // An emulated CPU has none of the flaws that its kernel would spend time on. QEMU translates code again for each
        // address that it is loaded at, and reading the HPET or walking a fifth level of page tables is slow.
        .args([
            "-append",
            "root=/dev/vda rootfstype=ext4 rw console=ttyS0 mitigations=off norandmaps tsc=reliable no5lvl",
        ])
        // A flush of the guest reaches this machine's disk; what it has only written survives the guest alone.
        .args(["-drive", &format!("file={},format=raw,if=virtio,cache=writeback,discard=unmap", disk(node).display())])
        .args(["-netdev", &format!("tap,id=cable,ifname={},script=no,downscript=no", node.cable())])
        .args(["-device", &format!("virtio-net-pci,netdev=cable,romfile=,mac={}", node.mac())])
        .args(["-device", "virtio-rng-pci"])
        // Two watchdogs: a card's and the chipset's own, whose wire to the reset is cut unless told otherwise.
        .args(["-device", "i6300esb", "-global", "ICH9-LPC.noreboot=off", "-action", "watchdog=reset"])
        .args(["-chardev", &format!("file,id=console,path={},append=on", file("console.log"))])
        .args(["-serial", "chardev:console", "-qmp", &format!("unix:{},server=on,wait=off", monitor(node).display())]);
    Ok(shell)
}

/// Stops the machine's CPUs and clocks, those of its watchdogs among them.
pub(crate) fn stop(node: &Node) -> Result<()> {
    qmp::execute(&monitor(node), "stop").map(drop)
}

/// Lets them go on.
pub(crate) fn resume(node: &Node) -> Result<()> {
    qmp::execute(&monitor(node), "cont").map(drop)
}

fn disk(node: &Node) -> PathBuf {
    node.dir().join("disk.img")
}

fn monitor(node: &Node) -> PathBuf {
    node.dir().join("monitor")
}

/// For systemd-networkd: the interface is called as in a container.
fn network(node: &Node) -> [(&'static str, String); 2] {
    let matching = format!("[Match]\nMACAddress={}\n", node.mac());
    [
        ("10-lab.link", format!("{matching}[Link]\nName=host0\n")),
        ("10-lab.network", format!("{matching}[Network]\nAddress={}/24\nIPv6AcceptRA=no\n", node.address)),
    ]
}
