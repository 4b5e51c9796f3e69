//! Client certificates, user name maps and LDAP, against a real `slapd` on the balancer's host.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, time::Duration};

use anyhow::{Result, ensure};
use pgha_lab::cluster::{BALANCER, DATABASES, reinit};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;

use crate::sections::{Group, Section};
use crate::site::{Site, feed};

const INSTALL: &str = "install";
/// The part of the bind password that no quoting changes.
const NEEDLE: &str = "Qx7bindsecret";
const STARTED: &str = "SELECT pg_postmaster_start_time()::text";
const RELOADED: Duration = Duration::from_secs(30);

const INVENTORY: &str = r#"
[pooler]
roles_trust_each_other = true
[postgres]
public_databases = ["app"]
client_ca = "clients.crt"
client_crl = "clients.crl"
ldap_ca = "directory.crt"
ident = ['services "/^CN=(.*)@example\.com,O=Example$" \1']
hba = [
    "hostssl all billing all cert map=services clientname=DN",
    "hostssl all +machines all cert",
    "hostssl all linus all ldap ldapserver=lb1 ldapscheme=ldaps ldapprefix=cn= ldapsuffix=\",o=example\"",
    "hostssl all +people all ldap ldapserver=lb1 ldaptls=1 ldapbasedn=o=example ldapsearchattribute=sn ldapbinddn=\"cn=search,o=example\" # staff",
]"#;
/// The passwords show that no port accepts one instead. `lb1` is the name in a certificate of the cluster CA.
const ROLES: &str = "CREATE ROLE machines; CREATE ROLE people; CREATE ROLE billing LOGIN PASSWORD 'stored';
    CREATE ROLE ada LOGIN PASSWORD 'stored' IN ROLE machines; CREATE ROLE lb1 LOGIN IN ROLE machines;
    CREATE ROLE grace LOGIN PASSWORD 'stored' IN ROLE people; CREATE ROLE linus LOGIN;
    CREATE ROLE plain LOGIN PASSWORD 'stored'; GRANT machines, people TO pgha_rewind";

pub(crate) fn group() -> Group {
    let sections = [
        Section::new("logins", logins),
        Section::new("pooler", pooler),
        Section::new("other-services", other_services),
        Section::new("switchover-and-clone", switchover_and_clone),
        Section::new("bind-password", bind_password),
        Section::new("second-run", second_run),
        Section::new("revocation", revocation),
    ];
    Group::new([Section::new(INSTALL, install)].into_iter().chain(sections.map(|it| it.after(INSTALL))).collect())
}

/// The keys are added to a running cluster, which must not restart PostgreSQL.
fn install(site: &Site<'_>) -> Result<String> {
    let (host, secret) = (site.lab.host(BALANCER)?, format!(r#""{NEEDLE}" a,b#c\"#));
    site.extend("[pooler]")?;
    site.converge()?;
    let setup = feed(&host, include_str!("auth_setup.sh"), &format!("{secret}\n"))?;
    ensure!(setup.code == Some(0), "the LDAP server: {}", setup.text);
    for name in ["ada", "billing", "rewind", "stranger"] {
        fs::write(site.file(&format!("{name}.pem")), host.run(&format!("cd /srv/auth; cat {name}.crt {name}.key"))?)?;
    }
    let own = ["crt", "key"].map(|end| fs::read_to_string(site.file(&format!("lab.pki/{BALANCER}.{end}"))));
    fs::write(site.file("cluster.pem"), own.into_iter().collect::<Result<String, _>>()?)?;
    for name in ["clients.crt", "clients.crl", "revoked.crl", "directory.crt", "strangers.crt"] {
        fs::write(site.file(name), host.run(&format!("cat /srv/auth/{name}"))?)?;
    }
    let cluster = site.cluster()?;
    cluster.await_complete(CONVERGED)?;
    cluster.write(ROLES)?;

    site.extend(INVENTORY)?;
    let refused = site.install(&site.inventory(), &["--plan"])?;
    ensure!(refused.code != Some(0) && refused.text.contains("needs ldap_bind_secret"), "{}", refused.text);
    fs::write(site.secrets(), fs::read_to_string(site.secrets())? + &format!("ldap_bind_secret = '{secret}'\n"))?;
    let plan = site.install(&site.inventory(), &["--plan"])?.text;
    ensure!(plan.matches("support only passwords").count() == 4, "the plan lacks a note about the pooler:\n{plan}");
    let json = site.install(&site.inventory(), &["--plan", "--json"])?.text;
    let run = without_restart(site)?;
    ensure!(![plan, json, run].concat().contains(NEEDLE), "the installer prints the bind password");
    Ok("added without a restart".to_owned())
}

fn without_restart(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let started = || DATABASES.into_iter().map(|name| cluster.ask(name, STARTED)).collect::<Result<Vec<_>, _>>();
    let (before, said) = (started()?, site.converge()?);
    ensure!(started()? == before, "PostgreSQL was restarted:\n{}", said.text);
    cluster.await_complete(CONVERGED)?;
    Ok(said.text)
}

/// What a client presents.
#[derive(Debug, Clone, Copy)]
enum Proof {
    Certificate(&'static str),
    Password(&'static str),
}
use Proof::{Certificate, Password};

/// Fails unless the client logs in, or with `error`, unless it is rejected with those words.
fn expect(site: &Site<'_>, (host, port): (&str, u16), user: &str, proof: Proof, error: Option<&str>) -> Result<()> {
    let mut psql = site.lab.controller("psql");
    psql.args(["-XAtw", "--command=SELECT 'as ' || current_user", "--dbname=app", "--username", user]);
    psql.env("PGHOST", site.lab.host(host)?.address().to_string()).env("PGPORT", port.to_string());
    psql.env("PGSSLMODE", "require").env("PGCONNECT_TIMEOUT", "20");
    match proof {
        Certificate(name) => {
            let file = site.file(&format!("{name}.pem"));
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600))?;
            psql.env("PGSSLCERT", &file).env("PGSSLKEY", &file)
        }
        Password(password) => psql.env("PGPASSWORD", password),
    };
    let output = psql.output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    let is_expected = match error {
        Some(words) => !output.status.success() && text.contains(words),
        None => text.trim() == format!("as {user}"),
    };
    ensure!(is_expected, "{user} with {proof:?} at {host}:{port}: expected {error:?}, got {text}");
    Ok(())
}

/// Through HAProxy, and on each member.
fn logins(site: &Site<'_>) -> Result<String> {
    let cases = [
        ("ada", Certificate("ada"), None),
        ("ada", Certificate("stranger"), Some("unknown ca")),
        ("ada", Certificate("billing"), Some("certificate authentication failed")),
        ("ada", Password("stored"), Some("requires a valid client certificate")),
        ("billing", Certificate("billing"), None),
        ("billing", Certificate("ada"), Some("certificate authentication failed")),
        ("pgha_rewind", Certificate("rewind"), Some("pg_hba.conf rejects")),
        ("pgha_rewind", Password("directory"), Some("pg_hba.conf rejects")),
        ("lb1", Certificate("cluster"), Some("pg_hba.conf rejects")),
        ("grace", Password("directory"), None),
        ("grace", Password("stored"), Some("LDAP authentication failed")),
        ("linus", Password("directory"), None),
        ("linus", Password("wrong"), Some("LDAP authentication failed")),
        ("plain", Password("stored"), None),
    ];
    for host in DATABASES.into_iter().chain([BALANCER]) {
        for (user, proof, error) in cases {
            expect(site, (host, 5432), user, proof, error)?;
        }
    }
    Ok(format!("{} cases on each member and through HAProxy", cases.len()))
}

fn pooler(site: &Site<'_>) -> Result<String> {
    for port in [6432, 6433] {
        expect(site, (BALANCER, port), "plain", Password("stored"), None)?;
        for (user, error) in [
            ("billing", "login rejected"),
            ("ada", "requires a valid client certificate"),
            // The words depend on PgBouncer's version.
            ("grace", "failed"),
        ] {
            expect(site, (BALANCER, port), user, Password("stored"), Some(error))?;
        }
    }
    Ok("no password instead of a certificate or LDAP".to_owned())
}

/// The REST API, ZooKeeper and pgBackRest end the handshake with a client's certificate, and complete it with a member's.
fn other_services(site: &Site<'_>) -> Result<String> {
    let host = site.lab.host("db1")?;
    feed(&host, "cat >/root/ada.pem", &fs::read_to_string(site.file("ada.pem"))?)?;
    // With TLS 1.3, a client finishes its handshake before the server checks its certificate. Only an answer proves acceptance.
    let ask = |port: u16, file: &str| {
        let client = format!("timeout 10 openssl s_client -quiet -connect 127.0.0.1:{port} -cert {file} -key {file}");
        host.exec(&format!("echo srvr | {client} 2>&1"))
    };
    for (port, own, answer) in [(2281, "zookeeper.pem", "Mode: "), (8432, "agent.pem", "pgBackRest")] {
        let seen = ask(port, &format!("/etc/pgha/tls/{own}"))?.stdout;
        ensure!(seen.contains(answer), "port {port} rejects {own}:\n{seen}");
        let rejected = ask(port, "/root/ada.pem")?;
        let seen = rejected.stdout;
        ensure!(!seen.contains(answer), "port {port} accepts a certificate of the client CA:\n{seen}");
        ensure!(seen.contains("depth=0"), "port {port} starts no handshake:\n{seen}");
        ensure!(rejected.code != 124, "port {port} keeps the connection open until the timeout:\n{seen}");
    }
    let reload = |file: &str| {
        let curl = "curl -sk -o /dev/null -w '%{http_code}' -X POST https://127.0.0.1:8008/reload";
        host.exec(&format!("{curl} --cert {file}")).map(|output| output.stdout)
    };
    let status = reload("/root/ada.pem")?;
    // A server that is down also gives 000.
    let own = reload("/etc/pgha/tls/agent.pem")?;
    ensure!(own == "202", "the REST API answers {own} to a member's certificate");
    ensure!(["000", "401", "403"].contains(&status.as_str()), "the REST API answers {status}");
    Ok(format!("ZooKeeper, pgBackRest and the REST API ({status}) reject the client CA"))
}

fn switchover_and_clone(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let before = cluster.await_complete(CONVERGED)?;
    let host = cluster.host(&before.other)?;
    host.run(&format!("pghactl switchover --candidate {} --yes", before.sync))?;
    ensure!(cluster.await_complete(CONVERGED)?.primary == before.sync, "no switchover");
    reinit(&host, &host, CONVERGED)?;
    cluster.await_complete(CONVERGED)?;
    logins(site)
}

/// After failed LDAP logins, which PostgreSQL logs with their rule.
fn bind_password(site: &Site<'_>) -> Result<String> {
    // On standard input, so that the search does not find its own arguments.
    let files = format!(
        "grep -rlFf <(echo {NEEDLE}) /etc /run/pgha /var/lib/pgha* /var/lib/postgresql /var/log \
         /proc/[0-9]*/cmdline /proc/[0-9]*/environ --no-messages --devices=skip --exclude-dir=journal"
    );
    for name in DATABASES {
        expect(site, (name, 5432), "grace", Password("wrong"), Some("LDAP authentication failed"))?;
        let host = site.lab.host(name)?;
        let found = feed(&host, "bash", &files)?;
        ensure!(found.text.trim() == "/etc/pgha/ldap-bind.conf", "{name} has the bind password in:\n{}", found.text);
        ensure!(host.run("stat -c '%a %U:%G' /etc/pgha/ldap-bind.conf")?.trim() == "640 root:postgres");
        let rest = "for path in patroni cluster config pgha metrics; do curl -sSk --cert /etc/pgha/tls/agent.pem https://127.0.0.1:8008/$path; done";
        let shown = host.run(&format!("journalctl --no-pager --output=cat; {rest}"))?;
        ensure!(shown.contains("@/etc/pgha/ldap-bind.conf"), "{name} has not logged the rule");
        ensure!(!shown.contains(NEEDLE), "{name} shows the bind password in its journal or its REST API");
    }
    ensure!(!fs::read_to_string(site.file("lab.log"))?.contains(NEEDLE), "the installer's log has the bind password");
    Ok("in one file on each member, outside the data directory".to_owned())
}

/// `reclaim` would refuse a value that differs from the original.
fn second_run(site: &Site<'_>) -> Result<String> {
    let plan = site.install(&site.inventory(), &["--plan", "--check"])?;
    ensure!(plan.code == Some(0), "the plan is not empty:\n{}", plan.text);
    let same = site.order("reclaim", &["--plan"])?.text;
    ensure!(same.contains("already has all credentials"), "{same}");
    let copy = site.file("elsewhere.toml");
    let renamed = |text: String, name: &str| text.replace(name, &format!("lost-{name}"));
    let names = ["clients.crt", "clients.crl", "directory.crt"];
    fs::write(&copy, names.into_iter().fold(fs::read_to_string(site.inventory())?, renamed))?;
    let plan = site.install(Path::new("reclaim"), &[&copy.to_string_lossy(), "--plan"])?.text;
    let has_all = names.iter().all(|name| plan.contains(&format!("lost-{name}"))) && plan.contains("+ldap_bind_secret");
    ensure!(has_all && !plan.contains(NEEDLE), "{plan}");
    Ok("no change; the files and the password can be reclaimed".to_owned())
}

/// New contents of the files take effect on a reload, and a standby still passes the CRL check.
fn revocation(site: &Site<'_>) -> Result<String> {
    fs::copy(site.file("revoked.crl"), site.file("clients.crl"))?;
    fs::copy(site.file("strangers.crt"), site.file("directory.crt"))?;
    without_restart(site)?;
    for host in DATABASES {
        until("the new CRL", RELOADED, || {
            Ok(expect(site, (host, 5432), "ada", Certificate("ada"), Some("revoked")).map_err(|it| it.to_string()))
        })?;
        expect(site, (host, 5432), "billing", Certificate("billing"), None)?;
        for user in ["grace", "linus"] {
            expect(site, (host, 5432), user, Password("directory"), Some("LDAP authentication failed"))?;
        }
    }
    Ok("a revoked certificate, and an LDAP server of another CA, are rejected".to_owned())
}
