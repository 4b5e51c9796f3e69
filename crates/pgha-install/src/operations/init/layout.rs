//! Assigns roles and names to the hosts of a new inventory.

use std::collections::BTreeSet;
use std::net::IpAddr;

use pgha_inventory::Role;

use super::host::HostArgument;

/// The hosts of a new cluster, in the order of the command line.
pub(crate) struct Layout<'a> {
    pub(crate) hosts: Vec<PlacedHost<'a>>,
}

pub(crate) struct PlacedHost<'a> {
    pub(crate) name: String,
    pub(crate) argument: &'a HostArgument,
    pub(crate) roles: Vec<Role>,
}

impl<'a> Layout<'a> {
    pub(crate) fn of(arguments: &'a [HostArgument]) -> Self {
        Self::with_applications(arguments, 0)
    }

    /// The last `applications` hosts run applications, and are the only balancers.
    pub(super) fn with_applications(arguments: &'a [HostArgument], applications: usize) -> Self {
        let hosts = arguments.len() - applications;
        let others = if applications == 0 { 3 } else { 1 };
        Self::new(arguments, if hosts <= 3 { hosts } else { (hosts - others).max(3) }, applications)
    }

    /// Every host is a member.
    pub(crate) fn of_members(arguments: &'a [HostArgument]) -> Self {
        Self::new(arguments, arguments.len(), 0)
    }

    fn new(arguments: &'a [HostArgument], members: usize, applications: usize) -> Self {
        let wanted: Vec<Option<&str>> = arguments.iter().map(|host| own_name(host, arguments)).collect();
        let mut taken: BTreeSet<String> = wanted.iter().flatten().map(|name| name.to_ascii_lowercase()).collect();
        let place = |(index, argument): (usize, _)| {
            let roles = roles(index, members, arguments.len() - applications, applications);
            let prefix = match roles.first() {
                Some(Role::Postgres) => "db",
                Some(Role::Haproxy) if applications > 0 => "app",
                Some(Role::Haproxy) => "lb",
                _ => "backup",
            };
            let name = wanted[index].map_or_else(|| numbered_name(prefix, &mut taken), str::to_owned);
            PlacedHost { name, argument, roles }
        };
        Self { hosts: arguments.iter().enumerate().map(place).collect() }
    }

    /// Whether HAProxy needs other ports than its defaults, one of which is PostgreSQL's.
    pub(crate) fn has_haproxy_on_members(&self) -> bool {
        self.member_with(Role::Haproxy).is_some()
    }

    pub(crate) fn members(&self) -> usize {
        self.hosts.iter().filter(|host| host.roles.contains(&Role::Postgres)).count()
    }

    pub(crate) fn balancers(&self) -> impl Iterator<Item = &PlacedHost<'a>> {
        self.hosts.iter().filter(|host| host.roles.contains(&Role::Haproxy))
    }

    /// One line for each host.
    pub(crate) fn table(&self) -> String {
        let names = self.hosts.iter().map(|host| host.name.len()).max().unwrap_or(0);
        let addresses = self.hosts.iter().map(|host| host.argument.address.len()).max().unwrap_or(0);
        let line = |host: &PlacedHost<'_>| {
            let roles: Vec<&str> = host.roles.iter().map(|role| role.as_str()).collect();
            format!("  {:names$}  {:addresses$}  {}\n", host.name, host.argument.address, roles.join(", "))
        };
        self.hosts.iter().map(line).collect()
    }

    /// The failures that this layout does not survive.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let members: Vec<_> = self.hosts.iter().filter(|host| host.roles.contains(&Role::Postgres)).collect();
        let availability = match &members[..] {
            [_] => Some("one host cannot fail over; use at least 3 hosts in production".to_owned()),
            [first, second] => Some(format!(
                "the cluster survives the loss of {}, but not of {}, which runs the only ZooKeeper server; use at least \
                 3 hosts in production",
                first.name, second.name
            )),
            _ => None,
        };
        availability.into_iter().collect()
    }

    fn member_with(&self, role: Role) -> Option<&PlacedHost<'a>> {
        self.hosts.iter().find(|host| host.roles.contains(&Role::Postgres) && host.roles.contains(&role))
    }
}

/// Redundancy comes first: three members with ZooKeeper, then a repository apart from them, then two HAProxy hosts.
fn roles(index: usize, members: usize, hosts: usize, applications: usize) -> Vec<Role> {
    let zookeeper = match members {
        // A second server would tolerate no failure either. The first host becomes the primary, so it gets none.
        ..=2 => members - 1..members,
        3 | 4 => 0..3,
        _ => 0..5,
    };
    let haproxy = match hosts - members {
        _ if applications > 0 => hosts..hosts + applications,
        // A single HAProxy host would be a single point of failure.
        ..=1 => 0..members,
        _ => members..members + 2,
    };
    let ranges = [
        (Role::Postgres, 0..members),
        (Role::Zookeeper, zookeeper),
        (Role::Haproxy, haproxy),
        (Role::Archive, hosts.saturating_sub(2)..hosts),
    ];
    ranges.into_iter().filter(|(_, range)| range.contains(&index)).map(|(role, _)| role).collect()
}

/// The given name, or else the first label of a DNS name, or all of it if that label is ambiguous.
fn own_name<'a>(host: &'a HostArgument, all: &[HostArgument]) -> Option<&'a str> {
    fn short(host: &HostArgument) -> &str {
        host.name.as_deref().or_else(|| host.address.split('.').next()).unwrap_or_default()
    }
    if host.name.is_some() || host.address.parse::<IpAddr>().is_ok() {
        return host.name.as_deref();
    }
    let is_unique = all.iter().filter(|other| short(other).eq_ignore_ascii_case(short(host))).count() == 1;
    Some(if is_unique { short(host) } else { &host.address })
}

/// The first free name such as `db1`, `lb1` or `backup1`.
fn numbered_name(prefix: &str, taken: &mut BTreeSet<String>) -> String {
    let mut number = 1;
    while !taken.insert(format!("{prefix}{number}")) {
        number += 1;
    }
    format!("{prefix}{number}")
}
