//! Installs the sources as their manuals describe: Debian's own cluster, or Patroni with a ZooKeeper server.

use std::path::Path;

use anyhow::Result;
use pgha_lab::Host;
use pgha_lab::peer::Programs;
use pgha_lab::peer::provision::{fill, packages, put};
use pgha_lab::release::{self, Debian};

use super::case::Scene;
use super::health::{Side, await_side, get, save_contents};
use super::slot;
use crate::behavior::write_synonyms;
use crate::sites::health::wait;

/// pgbench's scale for 200 MB.
pub(super) const SCALE: u32 = 13;
const CACHE: &str = "/var/cache/pgha-test";

/// Also removes the server of an earlier run.
const EMPTY: &str = "set -e; systemctl stop patroni || true
    if [ -d /etc/postgresql/15/main ]; then pg_dropcluster --stop @VERSION@ main; fi
    rm -rf /var/lib/postgresql/15/patroni /srv/cold
    install --directory --owner=postgres --group=postgres /var/lib/postgresql/15
    install --directory --owner=postgres --group=postgres --mode=700 /srv/cold";
const DEBIAN: &str = r#"set -e; pg_createcluster @VERSION@ main; cd /etc/postgresql/15/main
    pg_conftool set listen_addresses '*'
    pg_conftool set wal_level logical
    pg_conftool set wal_log_hints on
    pg_conftool set max_connections 120
    pg_conftool set password_encryption md5
    pg_conftool set shared_preload_libraries pgaudit
    echo "temp_buffers = '9MB'" > conf.d/tuning.conf
    sed -i -e '1i host postgres postgres 127.0.0.1/32 trust' -e '1i host postgres reports all reject' pg_hba.conf
    echo "SHOP_REGION = 'eu west'" >> environment
    echo 'host all all 10.77.0.0/24 md5' >> pg_hba.conf
    echo 'host replication replicator 10.77.0.0/24 md5' >> pg_hba.conf
    systemctl daemon-reload"#;
/// What an old point-in-time recovery has left. The source becomes a standby at the cutover, and must stay one.
const RECOVERED: &str = "set -e; pg_conftool set recovery_target_time '2020-01-01 00:00+00'
    pg_conftool set recovery_target_action promote
    systemctl restart postgresql@15-main";
const STANDBY: &str = "set -e; rm -r /var/lib/postgresql/15/main
    runuser -u postgres -- pg_basebackup --dbname='host=@PRIMARY@ dbname=postgres user=replicator password=replicator-secret' \
        --pgdata=/var/lib/postgresql/15/main --write-recovery-conf --create-slot --slot=standby --checkpoint=fast --no-sync
    systemctl start postgresql@15-main";
const ZOOKEEPER: &str = "[Service]
StateDirectory=dcs
ExecStart=/usr/bin/java -Xmx64m -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false \
    -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
    org.apache.zookeeper.server.ZooKeeperServerMain 2181 /var/lib/dcs
[Install]
WantedBy=multi-user.target
";
const DECLARE_SLOT: &str = r#"curl --silent --show-error --fail --request PATCH http://127.0.0.1:8008/config \
    --data '{"slots": {"cdc": {"type": "logical", "database": "shop", "plugin": "test_decoding"}}}'"#;

pub(crate) fn install(scene: &Scene<'_>) -> Result<String> {
    install_packages(scene)?;
    let (first, others) = (scene.case.sources[0], &scene.case.sources[1..]);
    if let Some(dcs) = scene.case.dcs {
        let dcs = scene.host(dcs)?;
        put(&dcs, "/etc/systemd/system/dcs.service", ZOOKEEPER, ("root", "0644"))?;
        dcs.run("systemctl daemon-reload; systemctl stop dcs; rm -rf /var/lib/dcs; systemctl enable --now dcs")?;
        start_patroni(&scene.host(first)?, &dcs)?;
        wait("Patroni's bootstrap", || get(scene, first, "/primary"))?;
        fill_database(scene, first)?;
        scene.host(first)?.run(DECLARE_SLOT)?;
        for name in others {
            start_patroni(&scene.host(name)?, &dcs)?;
            wait("Patroni's synchronous standby", || get(scene, name, "/sync"))?;
        }
    } else {
        start_debian(scene, first)?;
        if !scene.case.is_in_place() {
            scene.host(first)?.run(&adapt(RECOVERED))?;
        }
        scene.sql(first, "CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'replicator-secret'")?;
        fill_database(scene, first)?;
        let standby = fill(STANDBY, &[("PRIMARY", &scene.host(first)?.address().to_string())]);
        for name in others {
            scene.host(name)?.run(&adapt(&format!("{DEBIAN}\n{standby}")))?;
        }
        slot::create(scene)?;
    }
    save_contents(scene, await_side(scene, Side::Source)?)?;
    Ok(format!("{} under {}", size(scene, first)?, scene.case.unit()))
}

/// Gives a script or file the hosts' version of PostgreSQL.
fn adapt(text: &str) -> String {
    let release = release::current();
    fill(&release.adapt(text), &[("VERSION", &release.postgres().to_string())])
}

/// Leaves the source's hosts without a database.
pub(super) fn install_packages(scene: &Scene<'_>) -> Result<()> {
    let case = scene.case;
    Ok(scene.controller.lab.in_parallel(|host| {
        let is_dcs = case.dcs == Some(host.name());
        if !is_dcs && !case.sources.contains(&host.name()) {
            return Ok(());
        }
        // The image omits this directory, which the packages' scripts need.
        host.run("mkdir --parents /usr/share/man/man1")?;
        if is_dcs {
            return packages(host, &["libzookeeper-java", "libslf4j-java", "default-jre-headless"]);
        }
        packages(host, &[&adapt("postgresql-15"), &adapt("postgresql-15-pgaudit")])?;
        host.run(&adapt(EMPTY)).map(drop)
    })?)
}

pub(super) fn start_debian(scene: &Scene<'_>, name: &str) -> Result<()> {
    scene.host(name)?.run(&adapt(&format!("{DEBIAN}\nsystemctl start postgresql@15-main")))?;
    scene.sql(name, "ALTER ROLE postgres PASSWORD 'postgres-secret'").map(drop)
}

/// Installs Debian testing's Patroni, or elsewhere the one from `PyPI`. Returns the command for `patronictl`.
pub(super) fn install_patroni(host: &Host) -> Result<&'static str> {
    if release::current() == Debian::Testing {
        packages(host, &["patroni", "python3-kazoo"])?;
        return Ok("patronictl");
    }
    if !host.exec("test -d /opt/patroni")?.success() {
        packages(host, &["python3"])?;
        Programs::ensure(Path::new(CACHE))?.copy(host)?;
    }
    Ok("/opt/patroni/bin/python3 /opt/patroni/bin/patronictl")
}

fn start_patroni(host: &Host, dcs: &Host) -> Result<()> {
    install_patroni(host)?;
    let (address, dcs) = (host.address().to_string(), dcs.address().to_string());
    let values = [("NAME", host.name()), ("ADDRESS", address.as_str()), ("DCS", dcs.as_str())];
    let path = if release::current() == Debian::Testing {
        "/etc/patroni/config.yml"
    } else {
        let unit = include_str!("../../../src/peer/patroni.service").replace(" pgha-zookeeper.service", "");
        put(host, "/etc/systemd/system/patroni.service", &unit, ("root", "0644"))?;
        "/etc/patroni.yml"
    };
    put(host, path, &fill(&adapt(include_str!("fixtures/patroni.yml")), &values), ("postgres", "0600"))?;
    host.run("systemctl daemon-reload && systemctl enable --now patroni")?;
    Ok(())
}

fn fill_database(scene: &Scene<'_>, primary: &str) -> Result<()> {
    for name in scene.case.sources {
        write_synonyms(&scene.host(name)?, &release::current().bin_dir())?;
    }
    scene.sql(primary, include_str!("fixtures/shop.sql"))?;
    resize(scene, primary, SCALE)
}

/// Recreates pgbench's tables, in a database that the consumer does not decode.
pub(super) fn resize(scene: &Scene<'_>, primary: &str, scale: u32) -> Result<()> {
    let pgbench = format!("{}/pgbench --initialize --quiet --scale={scale} postgres", release::current().bin_dir());
    scene.host(primary)?.run(&format!("timeout 900 runuser -u postgres -- {pgbench}"))?;
    Ok(())
}

pub(super) fn size(scene: &Scene<'_>, primary: &str) -> Result<String> {
    scene.sql(primary, "SELECT pg_size_pretty(sum(pg_database_size(oid))) FROM pg_database")
}
