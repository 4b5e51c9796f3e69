//! Edits of what ufw 0.36.2 and firewalld 2.5 print.

use super::rule::Traffic::{self, Tcp, Vrrp};
use super::rule::Wanted;
use super::state::HostFirewall;

const UFW: &str = "Status: active

To                         Action      From
--                         ------      ----
22/tcp                     ALLOW       Anywhere
5432,8008/tcp              ALLOW       10.0.0.1                   # pgha
5432,8008/tcp              ALLOW       10.0.0.2                   # pgha
Anywhere                   ALLOW       10.0.0.2/vrrp              # pgha
5432/tcp                   DENY        10.0.0.3                   (log)
5432/tcp                   ALLOW       10.0.0.4                   # pgha, by hand
5433/tcp (v6)              ALLOW       Anywhere (v6)              # pgha";

fn read(outputs: &[(&str, &str)]) -> HostFirewall {
    let lines = outputs.iter().flat_map(|(label, text)| text.lines().map(move |line| (*label, line)));
    HostFirewall::read(&lines.collect::<Vec<_>>())
}

/// A single address is one of the cluster's hosts.
fn wanted(openings: &[(&str, Traffic)]) -> Wanted {
    let all = openings.iter().map(|(source, traffic)| (source.parse().unwrap(), *traffic)).collect();
    let mut wanted = Wanted { all, ..Wanted::default() };
    wanted.of_hosts.extend(wanted.all.iter().copied().filter(|(source, _)| source.prefix_len() == 32));
    wanted
}

#[test]
fn ufw_gets_what_is_missing_and_keeps_the_operators_rules() {
    let firewall = read(&[("ufw", UFW)]);
    let members = ["10.0.0.1/32", "10.0.0.2/32", "10.0.0.3/32", "10.0.0.4/32"].map(|source| (source, Tcp(5432)));
    let others = [("10.0.0.1/32", Tcp(8008)), ("10.0.0.1/32", Vrrp), ("10.0.0.2/32", Vrrp), ("::/0", Tcp(5433))];
    let openings = wanted(&[members, others].concat());
    assert_eq!(
        firewall.missing(&openings, false).commands,
        [
            "ufw allow proto vrrp from 10.0.0.1/32 to any comment pgha",
            "ufw allow proto tcp from 10.0.0.2/32 to any port 5432 comment pgha"
        ]
    );
    assert_eq!(firewall.missing(&openings, true).rules, ["VRRP from 10.0.0.1/32 in ufw"]);
    assert_eq!(
        firewall.surplus(&openings).commands,
        ["ufw delete allow proto tcp from 10.0.0.2/32 to any port 5432,8008 comment pgha"]
    );
    assert_eq!(firewall.surplus(&Wanted::default()).commands.len(), 4);
    assert!(!read(&[("ufw", "Status: inactive")]).is_active());
}

#[test]
fn a_disabled_ufw_loses_pghas_rules_only_on_removal() {
    let added = "Added user rules (see 'ufw status' for running firewall):
ufw allow 22/tcp
ufw allow from 10.0.0.1 to any port 5432,8008 proto tcp comment 'pgha'
ufw allow from 10.0.0.2 proto vrrp comment 'pgha'
ufw allow from 10.0.0.4 to any port 5432 proto tcp comment 'pgha, by hand'
ufw allow 'Nginx Full' comment 'pgha'
ufw allow 5433/tcp comment 'pgha'";
    let firewall = read(&[("ufw", "Status: inactive"), ("ufw-added", added)]);
    assert_eq!(
        firewall.surplus(&Wanted::default()).commands,
        [
            "ufw delete allow from 10.0.0.1 to any port 5432,8008 proto tcp comment pgha",
            "ufw delete allow from 10.0.0.2 proto vrrp comment pgha",
            "ufw delete allow 5433/tcp comment pgha"
        ]
    );
    let openings = wanted(&[("10.0.0.9/32", Tcp(5432))]);
    assert!(firewall.surplus(&openings).commands.is_empty() && firewall.missing(&openings, true).commands.is_empty());
    assert_eq!(read(&[("ufw", UFW), ("ufw-added", added)]).surplus(&Wanted::default()).commands.len(), 4);
}

#[test]
fn firewalld_gets_rules_in_the_zones_in_use_of_both_configurations() {
    let rule = r#"family="ipv4" source address="10.0.0.1/32" port port="5432" protocol="tcp" accept"#;
    let own = format!("  rich rules: \n\trule priority=\"25432\" {rule}\n");
    let runtime = format!("home\n{own}\npublic\n  rich rules: \n\trule {rule}\n\nwork (active)\n{own}");
    let firewall = read(&[("runtime", &runtime), ("permanent", "home\npublic\nwork"), ("default-zone", "public")]);
    let openings = wanted(&[("10.0.0.1/32", Tcp(5432))]);
    let zones = |commands: Vec<String>| -> Vec<String> {
        commands.iter().map(|it| it.split("-rich-rule").next().unwrap().replace("firewall-cmd ", "")).collect()
    };
    assert_eq!(
        zones(firewall.missing(&openings, false).commands),
        ["--zone=public --add", "--permanent --zone=public --add", "--permanent --zone=work --add"]
    );
    assert!(firewall.surplus(&openings).commands.is_empty());
    assert!(!firewall.is_unreadable && read(&[("firewalld", "active"), ("runtime", "public")]).is_unreadable);
    assert_eq!(zones(firewall.surplus(&Wanted::default()).commands), ["--zone=home --remove", "--zone=work --remove"]);
}

#[test]
fn a_blocking_zone_admits_only_the_clusters_hosts() {
    let zones = "block (active)\n  target: %%REJECT%%\ndrop (default, active)\n  target: DROP\n";
    let firewall = read(&[("runtime", zones), ("default-zone", "drop")]);
    let openings = wanted(&[("10.0.0.1/32", Tcp(2281)), ("10.1.0.0/24", Tcp(5432))]);
    let clients = "TCP 5432 from 10.1.0.0/24 in firewalld's zone drop";
    assert_eq!(
        firewall.missing(&openings, false).rules,
        [
            "TCP 2281 from 10.0.0.1/32 in firewalld's zone block",
            "TCP 2281 from 10.0.0.1/32 in firewalld's zone drop",
            clients
        ]
    );
    assert_eq!(firewall.widening(&openings), [clients]);
}
