//! A cluster as the README's commands give it, and the connection strings that the installer has printed for it.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use crate::{
    Error, Host, Lab, Result,
    cluster::{self, Cluster, DATABASES},
    command,
    faults::{SOON, Software},
    release,
    sql::Server,
    wait::until,
};

/// No host of the lab has this address.
pub const VIRTUAL_IP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// HAProxy's write port where it shares its host with PostgreSQL.
pub const WRITE_PORT: u16 = 5000;

/// The inventory in the controller's directory, and the files beside it.
#[derive(Debug)]
pub struct Quickstart<'a> {
    lab: &'a Lab,
    inventory: PathBuf,
    members: [&'static str; 3],
}

impl<'a> Quickstart<'a> {
    /// The one of this lab.
    pub fn of(lab: &'a Lab) -> Result<Self> {
        Self::named(lab, "inventory", DATABASES)
    }

    /// One whose inventory is at this path.
    pub fn at(lab: &'a Lab, inventory: PathBuf) -> Self {
        Self { lab, inventory, members: DATABASES }
    }

    /// One of several in a lab.
    pub(crate) fn named(lab: &'a Lab, name: &str, members: [&'static str; 3]) -> Result<Self> {
        Ok(Self { lab, inventory: lab.controller_directory()?.join(format!("{name}.toml")), members })
    }

    /// Runs `init` with these options for the three members. The only edit admits the lab's checks as the superuser.
    pub fn init(&self, programs: &Path, options: &[&str]) -> Result<()> {
        let mut init = self.lab.controller(programs.join("pgha-install"));
        init.args(["init", "--postgres", &release::current().postgres().to_string(), "--ssh-user", "ops"]);
        init.arg("--ssh-key").arg(self.lab.identity()).arg("--ssh-known-hosts").arg(self.lab.known_hosts());
        init.arg("--output").arg(&self.inventory).args(options);
        for name in self.members {
            init.arg(self.lab.host(name)?.address().to_string());
        }
        command::run(&mut init)?;
        self.add_to_postgres("superuser = [\"10.77.0.0/24\"]")
    }

    /// Adds a line to the inventory's `[postgres]`.
    pub fn add_to_postgres(&self, line: &str) -> Result<()> {
        let text = fs::read_to_string(&self.inventory).map_err(Error::io("reading", &self.inventory))?;
        let text = text.replace("\n[postgres]\n", &format!("\n[postgres]\n{line}\n"));
        fs::write(&self.inventory, text).map_err(Error::io("writing", &self.inventory))
    }

    /// Runs the installer, and keeps its output.
    pub fn install(&self, programs: &Path) -> Result<()> {
        let output = command::run(self.lab.controller(programs.join("pgha-install")).arg(&self.inventory))?;
        fs::write(self.file("out"), output).map_err(Error::io("writing", &self.file("out")))
    }

    /// The connection string with a label such as `Connect`.
    pub fn printed(&self, label: &str) -> Result<String> {
        let output = fs::read_to_string(self.file("out")).map_err(Error::io("reading", &self.file("out")))?;
        let mut lines = output.lines().filter_map(|line| line.trim().rsplit_once(' '));
        let found = lines.find(|(name, _)| name.trim() == label).map(|(_, text)| text.to_owned());
        found.ok_or_else(|| Error::State(format!("the installer has printed no `{label}`:\n{output}")))
    }

    /// The cluster, with its write port at `address`.
    pub fn cluster(&self, address: SocketAddr) -> Result<Cluster<'a>> {
        Ok(Cluster::at(self.lab, address, cluster::secret(&self.file("secrets.toml"), "superuser_password")?))
    }

    /// The application's login there.
    pub fn application(&self, cluster: &Cluster<'_>) -> Result<Server> {
        cluster.application(&self.file("secrets.toml"))
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.inventory.with_extension(extension)
    }
}

/// Whether a host has the virtual IP.
pub fn holds_virtual_ip(host: &Host) -> Result<bool> {
    Ok(!host.run(&format!("ip -oneline address show to {VIRTUAL_IP}"))?.trim().is_empty())
}

/// Moves the virtual IP to a member, and waits until the others could take it over.
pub fn move_virtual_ip(cluster: &Cluster<'_>, software: &Software, to: &Host) -> Result<()> {
    let others = DATABASES.into_iter().filter(|name| *name != to.name()).map(|name| cluster.host(name));
    let (others, unit) = (others.collect::<Result<Vec<_>>>()?, software.keepalived);
    if !holds_virtual_ip(to)? {
        others.iter().try_for_each(|host| host.run(&format!("systemctl stop {unit}")).map(drop))?;
        until("the move of the virtual IP", SOON, || Ok(holds_virtual_ip(to)?.then_some(()).ok_or_else(String::new)))?;
        others.iter().try_for_each(|host| host.run(&format!("systemctl start {unit}")).map(drop))?;
    }
    for host in &others {
        until(&format!("{} as a VRRP backup", host.name()), SOON, || {
            let run = format!("_SYSTEMD_INVOCATION_ID=$(systemctl show --value --property=InvocationID {unit})");
            let state =
                host.run(&format!("journalctl --output=cat {run} | grep 'Entering [A-Z]* STATE' | tail -n 1"))?;
            Ok(if state.contains("BACKUP") { Ok(()) } else { Err(state) })
        })?;
    }
    Ok(())
}
