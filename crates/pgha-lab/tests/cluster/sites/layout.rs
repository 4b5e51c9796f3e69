//! The hosts and inventories of the two sites, and the ways to reach them.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, cluster, http, release, rest, site_link::SiteLink, sql::Server};
use serde_json::Value;

use crate::pooler::setup::WRITE_PORT;
use crate::site::{Said, Site};

pub(crate) const HOSTS: [&str; 8] = ["db1", "db2", "lb1", "dr1", "dr2", "lb2", FOREIGN_SERVER, FOREIGN_STANDBY];
/// A PostgreSQL server without pgha, and the only host of its standby cluster.
pub(super) const FOREIGN_SERVER: &str = "host5";
pub(super) const FOREIGN_STANDBY: &str = "host6";

/// It begins as the primary site.
pub(super) const MAIN: &Layout = &Layout { name: "main", members: ["db1", "db2"], balancer: "lb1" };
pub(super) const DR: &Layout = &Layout { name: "dr", members: ["dr1", "dr2"], balancer: "lb2" };
pub(super) const MEMBERS: [&str; 4] = [MAIN.members[0], MAIN.members[1], DR.members[0], DR.members[1]];

pub(super) const ROUND_TRIP: Duration = Duration::from_millis(30);
/// HAProxy's write port, and PostgreSQL's own.
pub(super) const DIRECT_PORT: u16 = 5432;
const STATEMENT: Duration = Duration::from_secs(20);

/// One site.
#[derive(PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) name: &'static str,
    pub(super) members: [&'static str; 2],
    /// It also has the archive and the only ZooKeeper server.
    pub(super) balancer: &'static str,
}

impl Layout {
    pub(super) fn hosts(&self) -> [&'static str; 3] {
        [self.members[0], self.members[1], self.balancer]
    }
}

/// Both sites. The delay lasts as long as this value.
pub(crate) struct Sites<'a> {
    pub(super) controller: &'a Site<'a>,
    pub(super) link: SiteLink,
}

impl<'a> Sites<'a> {
    pub(super) fn connect(controller: &'a Site<'a>) -> Result<Self> {
        Self::between(controller, &MAIN.hosts(), &DR.hosts())
    }

    /// For sites with other hosts than the usual ones.
    pub(crate) fn between(controller: &'a Site<'a>, main: &[&str], dr: &[&str]) -> Result<Self> {
        let hosts = |names: &[&str]| -> pgha_lab::Result<Vec<Host>> {
            names.iter().map(|name| controller.lab.host(name)).collect()
        };
        Ok(Self { controller, link: SiteLink::new(&hosts(main)?, &hosts(dr)?, ROUND_TRIP)? })
    }

    pub(crate) fn host(&self, name: &str) -> Result<Host> {
        Ok(self.controller.lab.host(name)?)
    }

    /// Boots all hosts that are off, at once.
    pub(super) fn power_on(&self) -> Result<()> {
        Ok(self.controller.lab.in_parallel(|host| if host.is_on()? { Ok(()) } else { host.power_on() })?)
    }

    /// The path of a cluster's inventory.
    pub(crate) fn inventory(&self, cluster: &str) -> String {
        self.controller.file(&format!("{cluster}.toml")).display().to_string()
    }

    /// `hosts` are names with their roles, and `sections` is further TOML.
    pub(crate) fn write_inventory(&self, cluster: &str, hosts: &[(&str, &[&str])], sections: &str) -> Result<()> {
        let lab = self.controller.lab;
        let mut text = format!(
            "[cluster]\nname = '{cluster}'\npostgres = {}\n[ssh]\nuser = 'ops'\nkey = '{}'\nknown_hosts = '{}'\n\
             [postgres]\nsuperuser = ['10.77.0.0/24']\n\
             [postgres.parameters]\nwal_level = 'logical'\nshared_buffers = '128MB'\nmax_connections = 100\n{sections}\n",
            release::current().postgres(),
            lab.identity().display(),
            lab.known_hosts().display()
        );
        for (name, roles) in hosts {
            let address = self.host(name)?.address();
            text += &format!("[[hosts]]\nname = '{name}'\naddress = '{address}'\nroles = {roles:?}\n");
        }
        Ok(fs::write(self.inventory(cluster), text)?)
    }

    /// Runs `pgha-install VERB... INVENTORY OPTION...`.
    pub(crate) fn try_run(&self, verb: &str, cluster: &str, options: &[&str]) -> Result<Said> {
        let inventory = self.inventory(cluster);
        let words: Vec<&str> =
            verb.split_whitespace().chain([inventory.as_str()]).chain(options.iter().copied()).collect();
        self.controller.install(Path::new(words[0]), &words[1..])
    }

    /// The same, which must succeed. Returns the output.
    pub(crate) fn run(&self, verb: &str, cluster: &str, options: &[&str]) -> Result<String> {
        let Said { code, text } = self.try_run(verb, cluster, options)?;
        ensure!(
            code == Some(0),
            "`pgha-install {verb} {cluster}.toml {}` exited with {code:?}:\n{text}",
            options.join(" ")
        );
        Ok(text)
    }

    /// Applies a cluster's inventory.
    pub(crate) fn apply(&self, cluster: &str, options: &[&str]) -> Result<String> {
        self.run("", cluster, options)
    }

    /// The application's login, with the first site's password at both.
    pub(crate) fn application(&self, host: &str, port: u16) -> Result<Server> {
        self.login(host, port, "app", "app_password")
    }

    /// The application's login on a site's pooled write port.
    pub(super) fn pooled(&self, site: &Layout) -> Result<Server> {
        self.application(site.balancer, WRITE_PORT)
    }

    /// The superuser's login to the application's database.
    pub(crate) fn superuser(&self, host: &str) -> Result<Server> {
        self.login(host, DIRECT_PORT, "postgres", "superuser_password")
    }

    fn login(&self, host: &str, port: u16, user: &str, secret: &str) -> Result<Server> {
        let password = cluster::secret(&self.controller.file("main.secrets.toml"), secret)?;
        let address = (self.host(host)?.address(), port).into();
        Ok(Server { address, user: user.to_owned(), password, database: "app".to_owned() })
    }

    /// [`query`] as the superuser.
    pub(crate) fn sql(&self, host: &str, statements: &str) -> Result<String> {
        query(&self.superuser(host)?, statements)
    }

    /// A request to a member's agent.
    pub(super) fn get(&self, member: &str, path: &str) -> Result<http::Answer> {
        Ok(rest::get(&self.host(member)?, path, Duration::from_secs(2))?)
    }

    pub(super) fn json(&self, member: &str, path: &str) -> Result<Value> {
        let answer = self.get(member, path)?;
        serde_json::from_str(&answer.body).with_context(|| format!("{path} on {member}: {answer:?}"))
    }
}

/// Returns the values of the result, one on each line.
pub(crate) fn query(server: &Server, statements: &str) -> Result<String> {
    let rows = server.query(statements, STATEMENT).with_context(|| format!("running `{statements:.200}`"))?;
    Ok(rows.into_iter().flatten().flatten().collect::<Vec<_>>().join("\n"))
}
