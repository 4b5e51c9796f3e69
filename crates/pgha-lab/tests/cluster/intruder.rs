//! Somebody who reaches the hosts, and has a certificate that is good for something else, changes nothing.

use std::{fs, time::Duration};

use anyhow::{Result, ensure};
use pgha_lab::cluster::HOSTS;
use pgha_lab::workload::{Settings, Workload};

use crate::site::{Site, feed};

/// A cluster is complete within this.
const SOON: Duration = Duration::from_secs(60);
/// Longest gap in writes, generously.
const GAP: f64 = 5.0;

/// `ZooKeeper`'s own client on a database host, with this certificate.
pub(crate) fn zookeeper(certificate: &str, command: &str) -> String {
    format!(
        "java -cp '/usr/share/java/*' -Dzookeeper.client.secure=true \
         -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty \
         -Dzookeeper.ssl.keyStore.location=/etc/pgha/{certificate}.pem -Dzookeeper.ssl.keyStore.type=PEM \
         -Dzookeeper.ssl.trustStore.location=/etc/pgha/tls/zookeeper-ca.crt -Dzookeeper.ssl.trustStore.type=PEM \
         org.apache.zookeeper.ZooKeeperMain -server 10.77.0.11:2281 {command} 2>&1"
    )
}

/// Says with which status an agent answers.
fn rest(arguments: &str) -> String {
    format!(
        "curl --silent --max-time 5 --output /dev/null --write-out '%{{http_code}}' --cacert /etc/haproxy/pgha-ca.crt {arguments}"
    )
}

/// Nobody's business: ports of a member's host, all of which answer somebody.
const PORTS: &str = "5432 8008 2281 2888 3888 8432";

/// Sends garbage to each, and keeps connections open on which nothing is said.
const NOISE: &str = "ulimit -n 8192
    for round in 1 2 3; do for port in PORTS; do
        head --bytes=200000 /dev/urandom | timeout 2 bash -c \"cat > /dev/tcp/10.77.0.11/$port\" 2> /dev/null
    done; done
    for port in 8008 2281; do for i in $(seq 1500); do exec {open}<>/dev/tcp/10.77.0.11/$port; done; done 2> /dev/null
    sleep 10; echo made";

/// Garbage and idle connections cost the primary neither its lease nor its clients.
pub(crate) fn garbage(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let before = cluster.await_complete(SOON)?.primary;
    let address = cluster.host(&before)?.address().to_string();
    let workload = Workload::start(Settings::new(cluster.balancer.clone()))?;
    let said = cluster.host("lb1")?.run(&NOISE.replace("PORTS", PORTS).replace("10.77.0.11", &address))?;
    ensure!(said.contains("made"), "{said}");
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    let after = cluster.await_complete(SOON)?.primary;
    ensure!(after == before, "{after} took over from {before}");
    Ok(format!("gap {:.2} s", report.longest_gap))
}

/// An unprivileged user finds no password in files or process arguments; the journal and the installer's log have none.
pub(crate) fn passwords_unreadable(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let secrets: toml::Table = toml::from_str(&fs::read_to_string(site.secrets())?)?;
    let words = secrets.iter().filter(|(name, _)| name.ends_with("_password"));
    let words: Vec<&str> = words.filter_map(|(_, word)| word.as_str()).collect();
    ensure!(words.len() > 5, "{} passwords", words.len());
    let log = fs::read_to_string(site.file("lab.log"))?;
    ensure!(!words.iter().any(|word| log.contains(word)), "a password is in the log of the runs");
    let search = "cat > /srv/words; chmod 644 /srv/words; cd /; as=\"runuser -u nobody --\"
            $as grep --recursive --devices=skip --files-with-matches --fixed-strings --file=/srv/words \
                /etc /var /run /home /root /tmp /usr/local /opt 2> /dev/null | head
            $as ps axww -o args | grep --fixed-strings --file=/srv/words
            journalctl --no-pager | grep --fixed-strings --file=/srv/words | head
            rm /srv/words; echo searched";
    for name in HOSTS {
        let said = feed(&cluster.host(name)?, search, &words.join("\n"))?.text;
        ensure!(said.trim() == "searched", "{name}: {said}");
    }
    Ok(format!("{} passwords, {} hosts", words.len(), HOSTS.len()))
}

pub(crate) fn unauthorized(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let workload = Workload::start(Settings::new(cluster.balancer.clone()))?;
    let attempts = attempts();
    for (what, host, script, words) in &attempts {
        let said = cluster.host(host)?.run(&format!("{{ {script}; }} || true"))?;
        ensure!(said.contains(words), "{what}: not {words:?}:\n{said}");
    }
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    Ok(format!("{} attempts, gap {:.2} s", attempts.len(), report.longest_gap))
}

/// What is tried, on which host, how, and what comes of it.
fn attempts() -> Vec<(&'static str, &'static str, String, &'static str)> {
    let leader = "delete /service/main/leader";
    let clear = |host: &str| format!("timeout 5 bash -c 'exec 3<>/dev/tcp/{host}/2181' 2>&1");
    let tls = |port: u16, more: &str| {
        format!("echo srvr | timeout 5 openssl s_client -connect 10.77.0.11:{port} -ign_eof {more} 2>&1")
    };
    let postgres = "-cert /etc/pgha/tls/postgres.pem -key /etc/pgha/tls/postgres.pem";
    vec![
        ("ZooKeeper in clear from another host", "lb1", clear("10.77.0.11"), "Connection refused"),
        ("ZooKeeper in clear on its own host", "db1", clear("127.0.0.1"), "Connection refused"),
        ("ZooKeeper without a certificate", "lb1", tls(2281, ""), "alert"),
        // Whoever is connected can end the leader's session.
        ("ZooKeeper with a Postgres' certificate", "db2", tls(2281, postgres), "alert"),
        ("a vote with a Postgres' certificate", "db2", tls(3888, postgres), "alert"),
        ("the leader deleted by a server", "db2", zookeeper("zookeeper/server", leader), "nsufficient permission"),
        ("the leader read by an agent", "db2", zookeeper("tls/zookeeper", "get /service/main/leader"), "db"),
        ("an agent asked in clear", "lb1", rest("http://10.77.0.11:8008/primary"), "403"),
        (
            "a switchover without a password",
            "lb1",
            rest("--request POST --data '{}' https://10.77.0.11:8008/switchover"),
            "401",
        ),
        (
            "a switchover by a balancer",
            "lb1",
            rest("--cert /etc/haproxy/pgha.pem --request POST --data '{}' https://10.77.0.11:8008/switchover"),
            "401",
        ),
        ("statistics without a password", "lb1", rest("https://10.77.0.14:7000/"), "401"),
    ]
}
