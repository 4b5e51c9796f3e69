//! Queries the cluster of `inventory/lab.toml`: its agents, databases and journals.

use std::{
    collections::BTreeMap,
    fmt::{self, Write as _},
    fs,
    net::SocketAddr,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use serde::Deserialize;

use crate::{
    error::{Error, Result},
    host::Host,
    lab::Lab,
    metrics::Metrics,
    rest,
    sql::{Rows, Server},
    wait::until,
};

/// The hosts of the inventory.
pub const HOSTS: [&str; 4] = ["db1", "db2", "db3", BALANCER];
/// Those with databases.
pub const DATABASES: [&str; 3] = ["db1", "db2", "db3"];
/// The one with the balancer and the archive.
pub const BALANCER: &str = "lb1";

/// One of the secrets that the installer keeps beside its inventory.
pub fn secret(secrets: &Path, name: &str) -> Result<String> {
    let text = fs::read_to_string(secrets).map_err(Error::io("reading", secrets))?;
    // toml's own message would quote the line, and with it a secret.
    let mut known: BTreeMap<String, String> = toml::from_str(&text).unwrap_or_default();
    known.remove(name).ok_or_else(|| Error::State(format!("{} has no {name}", secrets.display())))
}

/// A command that prints what a host's `ZooKeeper` server answers to a word of four letters, by TLS where it has a certificate.
pub fn ask_zookeeper(word: &str) -> String {
    let own = "/etc/pgha/zookeeper/server.pem";
    format!(
        "if [ -e {own} ]; then echo {word} | timeout 2 openssl s_client -quiet -no-CAfile -connect 127.0.0.1:2281 -cert {own} -key {own} 2> /dev/null; \
         else timeout 2 bash -c 'exec 3<>/dev/tcp/127.0.0.1/2181; echo {word} >&3; cat <&3'; fi"
    )
}
const DATABASE_PORT: u16 = 5432;
/// An agent answers from memory; what takes longer is no answer.
const ANSWER: Duration = Duration::from_millis(500);
/// A statement, a failover in its way included.
const STATEMENT: Duration = Duration::from_secs(20);

/// An installed cluster on the hosts of a lab.
#[derive(Debug)]
pub struct Cluster<'a> {
    /// Its hosts.
    pub lab: &'a Lab,
    /// The balancer's read-write port, as superuser.
    pub balancer: Server,
}

/// What each member is, by the agents' own word.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Roles {
    /// Those that say that they are the primary.
    pub primaries: Vec<&'static str>,
    /// Those that say that they are replicas.
    pub replicas: Vec<&'static str>,
}

/// A cluster in which nobody and nothing is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Complete {
    /// The primary.
    pub primary: String,
    /// The synchronous standby.
    pub sync: String,
    /// The other standby.
    pub other: String,
}

impl<'a> Cluster<'a> {
    /// Reads the superuser's password from the secrets that the installer keeps beside its inventory.
    pub fn open(lab: &'a Lab, secrets: &Path) -> Result<Self> {
        Ok(Self::at(lab, (lab.host(BALANCER)?.address(), DATABASE_PORT).into(), secret(secrets, "superuser_password")?))
    }

    /// The balancer as an application sees it: the role `app`, in its own database.
    pub fn application(&self, secrets: &Path) -> Result<Server> {
        let (user, database) = ("app".to_owned(), "app".to_owned());
        Ok(Server { password: secret(secrets, "app_password")?, user, database, ..self.balancer.clone() })
    }

    /// A cluster with its write port at `address`, and this password of the superuser.
    pub(crate) fn at(lab: &'a Lab, address: SocketAddr, password: String) -> Self {
        Self {
            lab,
            balancer: Server { address, user: "postgres".to_owned(), password, database: "postgres".to_owned() },
        }
    }

    /// One of its hosts.
    pub fn host(&self, name: &str) -> Result<Host> {
        self.lab.host(name)
    }

    /// Through the balancer, to whoever is primary.
    pub fn write(&self, statements: &str) -> Result<Rows> {
        self.balancer.query(statements, STATEMENT)
    }

    /// One host's own database.
    pub fn ask(&self, host: &str, statements: &str) -> Result<Rows> {
        let address = (self.lab.host(host)?.address(), DATABASE_PORT).into();
        self.balancer.at(address).query(statements, STATEMENT)
    }

    /// Asks all agents at once: a dead host must not delay the others' answers.
    pub fn roles(&self) -> Result<Roles> {
        let answers = self.every_agent(is_primary)?;
        let named = |wanted: bool| {
            let holds = |(_, answer): &(&str, &Option<bool>)| **answer == Some(wanted);
            DATABASES.into_iter().zip(&answers).filter(holds).map(|(name, _)| name).collect()
        };
        Ok(Roles { primaries: named(true), replicas: named(false) })
    }

    /// Waits for one primary and this many replicas.
    pub fn await_roles(&self, replicas: usize, limit: Duration) -> Result<Roles> {
        until("one primary and its replicas", limit, || {
            let roles = self.roles()?;
            if roles.primaries.len() > 1 {
                return Err(Error::State(format!(
                    "several hosts report being primary: {}",
                    roles.primaries.join(", ")
                )));
            }
            let complete = roles.primaries.len() == 1 && roles.replicas.len() >= replicas;
            Ok(if complete { Ok(roles) } else { Err(roles.to_string()) })
        })
    }

    /// Waits until another host than `lost` is primary; its name, and when that was seen.
    pub fn await_successor(&self, lost: &str, limit: Duration) -> Result<(&'static str, Instant)> {
        until("a new primary", limit, || {
            let roles = self.roles()?;
            Ok(match roles.primaries[..] {
                [primary] if primary != lost => Ok((primary, Instant::now())),
                [] => Err("no primary".to_owned()),
                _ => Err(format!("a primary on {}", roles.primaries.join(" and "))),
            })
        })
    }

    /// Waits until every agent sees the same complete cluster: a primary and two standbys that stream from it, one of
    /// them synchronous.
    pub fn await_complete(&self, limit: Duration) -> Result<Complete> {
        until("a healthy cluster", limit, || {
            let seen = self.every_agent(complete)?;
            Ok(match &seen[..] {
                [Ok(first), rest @ ..] if rest.iter().all(|other| other.as_ref() == Ok(first)) => Ok(first.clone()),
                _ => {
                    let told = |answer: &Result<Complete, String>| match answer {
                        Ok(complete) => format!("healthy with {} as primary", complete.primary),
                        Err(why) => why.clone(),
                    };
                    let names = DATABASES.iter().zip(&seen);
                    Err(names.fold(String::new(), |text, (name, answer)| format!("{text}\n  {name}: {}", told(answer))))
                }
            })
        })
    }

    /// What every agent's metrics say, in the order of [`DATABASES`]; `None` of one that does not answer.
    pub fn metrics(&self) -> Result<Vec<Option<Metrics>>> {
        self.every_agent(|agent| {
            let answer = rest::get(agent, "/metrics", ANSWER).ok().filter(|answer| answer.status == 200)?;
            Some(Metrics::parse(&answer.body))
        })
    }

    /// Does the same with every database host at once; the answers are in the order of [`DATABASES`].
    fn every_agent<T: Send>(&self, work: impl Fn(&Host) -> T + Sync) -> Result<Vec<T>> {
        let agents = DATABASES.into_iter().map(|name| self.lab.host(name)).collect::<Result<Vec<_>>>()?;
        Ok(thread::scope(|scope| {
            let work = &work;
            let threads: Vec<_> = agents.iter().map(|agent| scope.spawn(move || work(agent))).collect();
            let join = |thread: thread::ScopedJoinHandle<'_, T>| match thread.join() {
                Ok(answer) => answer,
                Err(panic) => std::panic::resume_unwind(panic),
            };
            threads.into_iter().map(join).collect()
        }))
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &[&str]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        write!(f, "primary: {}; replicas: {}", list(&self.primaries), list(&self.replicas))
    }
}

impl Roles {
    /// The primary; [`Cluster::await_roles`] has seen to it that there is one.
    pub fn primary(&self) -> Result<&'static str> {
        match self.primaries[..] {
            [primary] => Ok(primary),
            _ => Err(Error::State(format!("there is no single primary: {self}"))),
        }
    }
}

/// Runs `pghactl reinit` on `operator` and waits until `standby` has been cloned. The command only starts the clone, and
/// the cluster looks healthy until the standby has stopped.
pub fn reinit(operator: &Host, standby: &Host, limit: Duration) -> Result<()> {
    let journal = "journalctl --unit=pgha-agent --boot --output=cat";
    let clones = || standby.run(journal).map(|log| log.matches("cloned").count());
    let earlier = clones()?;
    operator.run(&format!("pghactl reinit {} --yes", standby.name()))?;
    until("the end of the clone", limit, || {
        // Each poll starts processes that compete with the clone for the CPU.
        thread::sleep(Duration::from_millis(500));
        Ok(if clones()? > earlier { Ok(()) } else { Err(standby.journal("pgha-agent", 10)?) })
    })
}

/// What each host's units said last, for whoever must find the cause of a failure.
pub fn journals(lab: &Lab, lines: usize) -> String {
    let mut all = String::new();
    for host in lab.hosts() {
        for unit in ["pgha-agent", "pgha-guard", "pgha-postgres", "haproxy", "pgha-pgbouncer@*"] {
            if let Ok(text) = host.journal(unit, lines)
                && !text.contains("-- No entries --")
            {
                let _infallible = write!(all, "\n{} {unit}:\n{}\n", host.name(), text.trim_end());
            }
        }
    }
    all
}

/// Whether the agent's host is the primary, or a replica; `None` when it is neither or does not answer.
fn is_primary(agent: &Host) -> Option<bool> {
    let says = |path| rest::get(agent, path, ANSWER).map(|answer| answer.status == 200);
    // A host that does not answer once is not asked again.
    match says("/primary") {
        Ok(true) => Some(true),
        Ok(false) => says("/replica").is_ok_and(|replica| replica).then_some(false),
        Err(_) => None,
    }
}

/// The complete cluster as this agent sees it, or what it sees instead.
fn complete(agent: &Host) -> Result<Complete, String> {
    #[derive(Deserialize)]
    struct View {
        members: Vec<Member>,
    }
    #[derive(Deserialize)]
    struct Member {
        name: String,
        role: String,
        state: String,
    }
    let answer = rest::get(agent, "/cluster", ANSWER).map_err(|error| error.to_string())?;
    let view: View = serde_json::from_str(&answer.body).map_err(|error| format!("{error}: {}", answer.body))?;
    let one = |role: &str, state: &str| {
        let found: Vec<_> = view.members.iter().filter(|member| member.role == role && member.state == state).collect();
        if let [member] = found[..] {
            return Ok(member.name.clone());
        }
        let members = view.members.iter();
        let seen: Vec<_> = members.map(|m| format!("{} {} {}", m.name, m.role, m.state)).collect();
        Err(seen.join(", "))
    };
    Ok(Complete {
        primary: one("leader", "running")?,
        sync: one("sync_standby", "streaming")?,
        other: one("replica", "streaming")?,
    })
}
