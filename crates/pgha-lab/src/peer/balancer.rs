//! HAProxy and keepalived on each member of the Patroni cluster.

use super::{
    profile::Profile,
    provision::{fill, packages, put},
};
use crate::{
    Host, Result,
    cluster::{Cluster, DATABASES},
    net::INTERFACE,
    quickstart::VIRTUAL_IP,
};

const TEMPLATE: &str = include_str!("haproxy.cfg");

/// Installs and starts them, with the check intervals of a profile.
pub(super) fn install(cluster: &Cluster<'_>, host: &Host, profile: Profile) -> Result<()> {
    let members = DATABASES.iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>>>()?;
    let server = |it: &Host| format!("    server {} {}:5432 check port 8008\n", it.name(), it.address());
    let peers = members.iter().filter(|it| it.name() != host.name()).map(|it| format!("        {}\n", it.address()));
    let position = members.iter().take_while(|it| it.name() != host.name()).count();
    let vrrp = fill(
        include_str!("keepalived.conf"),
        &[
            ("PRIORITY", &(194 - 20 * position).to_string()),
            ("INTERFACE", INTERFACE),
            ("ADDRESS", &host.address().to_string()),
            ("PEERS", &peers.collect::<String>()),
            ("VIRTUAL_IP", &VIRTUAL_IP.to_string()),
        ],
    );
    packages(host, &["haproxy", "keepalived"])?;
    let servers: String = members.iter().map(server).collect();
    put(host, "/etc/haproxy/haproxy.cfg", &config(profile, &servers), ("root", "0644"))?;
    put(host, "/etc/keepalived/keepalived.conf", &vrrp, ("root", "0644"))?;
    host.run("systemctl restart haproxy keepalived").map(drop)
}

fn config(profile: Profile, servers: &str) -> String {
    let (connect, check, intervals) = match profile {
        // Of the configuration in Patroni's documentation.
        Profile::Defaults => ("4s", "5s", "inter 3s fall 3 rise 2"),
        Profile::Tightest => ("1s", "1s", "inter 1s fastinter 250ms downinter 250ms fall 2 rise 1"),
    };
    fill(TEMPLATE, &[("CONNECT", connect), ("CHECK", check), ("INTERVALS", intervals), ("SERVERS", servers)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_the_template_is_left() {
        for profile in [Profile::Defaults, Profile::Tightest] {
            let text = config(profile, "    server db1 10.77.0.11:5432");
            assert!(!text.contains('@') && text.contains("fall") && text.contains("server db1"), "{text}");
        }
    }
}
