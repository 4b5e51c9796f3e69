//! The hosts of each case, and the logins to them.

use anyhow::{Result, ensure};
use pgha_lab::{Host, release, sql::Server};

use crate::pooler::setup::WRITE_PORT;
use crate::site::{Site, feed};

const TWO: &[&str] = &["db1", "db2"];

pub(crate) const DEBIAN: &Case = &Case { sources: &["old1"], members: TWO, dcs: None };
pub(crate) const PATRONI: &Case = &Case { sources: &["old1", "old2"], members: TWO, dcs: Some("dcs") };
pub(crate) const SINGLE_IN_PLACE: &Case = &Case { sources: &["db1"], members: &["db1"], dcs: None };
pub(crate) const PAIR_IN_PLACE: &Case = &Case { sources: TWO, members: TWO, dcs: None };
pub(crate) const PATRONI_IN_PLACE: &Case = &Case { sources: TWO, members: TWO, dcs: Some("dcs") };
pub(crate) const LOGICAL: &Case = &Case { sources: &["old1"], members: &["db1"], dcs: None };

pub(super) const POSTGRES_PORT: u16 = 5432;
/// The write port that `init` chooses for HAProxy on a member.
pub(super) const BALANCER_PORT: u16 = 5000;

#[derive(PartialEq, Eq)]
pub(crate) struct Case {
    /// The first one begins as the primary.
    pub(super) sources: &'static [&'static str],
    /// `init` gives the last one ZooKeeper and the archive.
    pub(crate) members: &'static [&'static str],
    /// The host of Patroni's DCS. Without one, Debian's units manage the source.
    pub(crate) dcs: Option<&'static str>,
}

impl Case {
    pub(crate) fn hosts(&self) -> Vec<&'static str> {
        self.servers().into_iter().chain(self.dcs).collect()
    }

    /// The hosts with PostgreSQL.
    pub(super) fn servers(&self) -> Vec<&'static str> {
        if self.is_in_place() { self.members.to_vec() } else { [self.sources, self.members].concat() }
    }

    pub(crate) fn is_in_place(&self) -> bool {
        self.sources == self.members
    }

    /// The member to whose HAProxy and pooler the clients connect.
    pub(super) fn balancer(&self) -> &'static str {
        self.members[self.members.len() - 1]
    }

    /// The unit that manages the source.
    pub(super) fn unit(&self) -> String {
        release::current().adapt(if self.dcs.is_some() { "patroni" } else { "postgresql@15-main" })
    }
}

/// A case on the lab's hosts, during one section.
pub(crate) struct Scene<'a> {
    pub(super) controller: &'a Site<'a>,
    pub(super) case: &'static Case,
    pub(super) section: &'static str,
}

impl Scene<'_> {
    pub(super) fn host(&self, name: &str) -> Result<Host> {
        Ok(self.controller.lab.host(name)?)
    }

    /// A role of the source with its original password.
    pub(super) fn login(&self, role: &str, host: &str, port: u16) -> Result<Server> {
        let address = (self.host(host)?.address(), port).into();
        Ok(Server { address, user: role.to_owned(), password: format!("{role}-secret"), database: "shop".to_owned() })
    }

    pub(super) fn direct(&self, host: &str) -> Result<Server> {
        self.login("shop", host, POSTGRES_PORT)
    }

    pub(super) fn pooled(&self) -> Result<Server> {
        self.login("shop", self.case.balancer(), WRITE_PORT)
    }

    /// Runs a psql script as the superuser over the Unix socket, which works under each manager.
    pub(super) fn sql(&self, host: &str, script: &str) -> Result<String> {
        let psql = "timeout 60 runuser -u postgres -- /usr/lib/postgresql/15/bin/psql -XAtq --set=ON_ERROR_STOP=1";
        let said = feed(&self.host(host)?, &release::current().adapt(psql), script)?;
        ensure!(said.code == Some(0), "`{script:.100}` on {host} exited with {:?}: {}", said.code, said.text.trim());
        Ok(said.text.trim().to_owned())
    }
}
