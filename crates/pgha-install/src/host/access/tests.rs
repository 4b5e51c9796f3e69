//! The model against a real server, whose clients come from several loopback addresses.

use std::net::{IpAddr, Ipv4Addr, TcpListener};

use pgha_behavior::logins::{Check, Client, Login, Transport};
use pgha_ssh::quote;
use tokio::net::TcpSocket;
use tokio_postgres::{Config, NoTls};

use super::{Access, catalog};
use crate::host::remote::Remote;
use crate::host::test_server::{self, Postgres};

const RULES: &str = r#"
local all postgres trust
hostssl all +ops 127.0.0.1/32 md5
hostnossl shop ann 127.0.0.0/30 reject
host "all" "+ops",eve 127.0.0.0/8 trust   # the database and the role of these names
host sameuser all 127.0.1.0 \
    255.255.255.0 scram-sha-256
host samerole all 127.0.1.0/25 password
host shop,ops @names 127.0.1.128/25 trust
host all /^a 127.0.2.0/24 trust
host replication bob samehost md5
host all all 127.0.0.2/31 md5
host all none all ldap ldapserver=localhost ldapbasedn="o=a, c=b" ldapbinddn=c "ldapbindpasswd=well hidden"
host shop all samenet scram-sha-256
host all all 127.9.0.0/16 trust # pgha adopt"#;
const OBJECTS: &str = r#"CREATE ROLE ops; CREATE ROLE night NOINHERIT IN ROLE ops; CREATE ROLE eve LOGIN;
    CREATE ROLE ann LOGIN PASSWORD 'secret' IN ROLE night; CREATE ROLE "+ops" LOGIN SUPERUSER PASSWORD 'secret';
    SET password_encryption = md5; CREATE ROLE bob LOGIN REPLICATION PASSWORD 'secret';
    CREATE DATABASE shop; CREATE DATABASE ops; CREATE DATABASE bob; CREATE DATABASE "all";
    UPDATE pg_database SET datallowconn = false WHERE datname = 'template1'"#;

async fn logs_in(port: u16, login: Login<'_>, from: IpAddr, password: &str) -> bool {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    let stream = socket.connect((Ipv4Addr::LOCALHOST, port).into()).await.unwrap();
    let mut config = Config::new();
    config.user(&login.role.name).dbname(login.database.unwrap());
    if !password.is_empty() {
        config.password(password);
    }
    config.connect_raw(stream, NoTls).await.is_ok()
}

/// For TLS and physical replication, from 127.0.0.1.
fn psql_logs_in(postgres: &Postgres, login: Login<'_>, password: &str) -> bool {
    let target = login.database.map_or_else(|| "replication=true".to_owned(), |name| format!("dbname={name}"));
    let conninfo = format!("host=127.0.0.1 user={} password='{password}' sslmode=require {target}", login.role.name);
    postgres
        .shell(&format!("PGOPTIONS= psql -Xw {} -c 'SHOW port'", quote(&conninfo)))
        .output()
        .unwrap()
        .status
        .success()
}

#[tokio::test]
async fn the_model_answers_like_postgresql() {
    let inventory = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
    let hosts = pgha_inventory::parse("t", inventory).unwrap().hosts;
    let remote = Remote { host: &hosts[0], session: Box::pin(test_server::connect()).await };
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = [
        ("server.crt", pair.cert.pem()),
        ("server.key", pair.signing_key.serialize_pem()),
        ("names", "eve,bob".to_owned()),
        ("pg_hba.conf", RULES.to_owned()),
        ("postgresql.auto.conf", "listen_addresses = '127.0.0.1'\nssl = on".to_owned()),
    ];
    let prepare = files.map(|(name, text)| format!("printf '%s\\n' {} >data/{name}\n", quote(&text))).concat();
    let postgres = Postgres::configured(port, &format!("{prepare}chmod 600 data/server.key"));
    postgres.sql("postgres", OBJECTS);
    let version = postgres.sh("cat data/PG_VERSION").trim().parse().unwrap();

    let access = Access::read(&remote, &postgres.psql()).await.unwrap();
    assert!(!access.awaits_reload);
    let read = format!("{access:?}");
    assert!(!read.contains("hidden") && !read.contains("127.9.0.0") && read.contains("o=a, c=b"), "{read}");
    let server = access.server(version);
    let catalog = catalog(&remote, &postgres.psql(), server.rules()).await.unwrap();
    let mut seen = std::collections::BTreeSet::new();
    for role in catalog.roles.iter().filter(|role| role.name != "postgres") {
        for database in catalog.databases.iter().map(|it| Some(it.as_str())).chain(role.replicates.then_some(None)) {
            let login = Login { role, database };
            let plain = [[127, 0, 0, 1], [127, 0, 0, 3], [127, 0, 1, 127], [127, 0, 1, 128], [127, 0, 2, 1]];
            let plain = plain.into_iter().filter(|_| database.is_some()).map(|it| (Transport::Plain, it));
            for (transport, address) in plain.chain([(Transport::Tls, [127, 0, 0, 1])]) {
                let address = IpAddr::from(address);
                let check = server.check(login, Client { transport, address, name: None }, &catalog);
                // Neither too little nor too much: the weakest attempt that must succeed, and the strongest that must fail.
                let attempts: &[(&str, bool)] = match check {
                    Check::Trust => &[("", true)],
                    Check::Reject => &[("secret", false)],
                    _ => &[("", false), ("secret", true)],
                };
                for (password, expected) in attempts {
                    let is_in = if transport == Transport::Tls {
                        psql_logs_in(&postgres, login, password)
                    } else {
                        logs_in(port, login, address, password).await
                    };
                    assert_eq!(is_in, *expected, "{login:?} from {address}, {transport:?}: {check}");
                }
                seen.insert(check);
            }
        }
    }
    assert_eq!(seen, [Check::Reject, Check::Scram, Check::Md5, Check::Password, Check::Trust].into());

    postgres.sh(
        "echo 'ssl = off' >>data/postgresql.auto.conf; pg_ctl -D data -l log -w restart; echo x >>data/pg_hba.conf",
    );
    let access = Access::read(&remote, &postgres.psql()).await.unwrap();
    let invalid: Vec<usize> = (0..access.rules.len()).filter(|at| access.rules[*at].is_invalid()).collect();
    assert_eq!((access.ssl, invalid), (false, vec![access.rules.len() - 1]), "the server starts with `hostssl`");
}
