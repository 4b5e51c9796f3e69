//! Whether the finished cluster does what it is for: asked on its hosts, as those ask who use it.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::join_all;

use crate::credentials::secrets::Secrets;
use crate::host::remote::Remote;
use crate::inventory::model::{Cluster, Host};
use crate::output::event::Failure;
use crate::roles::units;
use crate::ssh::quote;

impl Remote<'_> {
    /// Asks through a balancer, as an application would, whether the server behind it is a standby. `false`: nobody could be asked,
    /// because there is no database, or its owner may not log in.
    pub(crate) async fn ask_balancer(
        &self,
        balancer: &Host,
        port: u16,
        cluster: &Cluster,
        secrets: &Secrets,
        standby: bool,
    ) -> Result<bool, Failure> {
        let step = format!("connect through {} port {port}", balancer.name);
        let Some(database) = cluster.databases.first() else {
            return Ok(false);
        };
        let target = format!(
            "host={} port={port} user={} dbname={} connect_timeout=3",
            balancer.cluster_address, database.owner, database.name
        );
        let want = if standby { "t" } else { "f" };
        // The balancer's checks may be a second behind the members.
        let script = format!(
            "IFS= read -r PGPASSWORD; export PGPASSWORD; for i in 1 2 3 4 5 6 7 8 9 10; do \
             said=$(psql -XAtq -c 'select pg_is_in_recovery()' {} 2>&1) && [ \"$said\" = {want} ] && exit 0; sleep 0.5; \
             done; echo \"$said\"; exit 1",
            quote(&target)
        );
        let input = format!("{}\n", secrets.of_role(&database.owner));
        let output = self.run(&step, &script, input.as_bytes(), Duration::from_secs(90)).await?;
        match (output.ok(), output.stdout.trim()) {
            (true, _) => Ok(true),
            (false, "t") => Err(self.failure(step, "a standby answered instead of the primary")),
            (false, said) if said.contains("is not permitted to log in") => Ok(false),
            (false, "f") => Err(self.failure(
                step,
                "the primary answered instead of a standby: do all standbys lag by more than haproxy.max_read_lag?",
            )),
            (false, said) => Err(self.failure(step, said)),
        }
    }

    /// Looks at the balancer's statistics page; this host is the balancer.
    pub(crate) async fn ask_statistics(&self, cluster: &Cluster, secrets: &Secrets, tls: bool) -> Result<(), Failure> {
        let step = "open the statistics page";
        let scheme = if tls { "--cacert /etc/haproxy/pgha-ca.crt https" } else { "http" };
        let script = format!("curl -sSf -m 5 -o /dev/null -K - {scheme}://127.0.0.1:{}/", cluster.haproxy.stats_port);
        let password = secrets.get("haproxy_stats_password").replace('\\', "\\\\").replace('"', "\\\"");
        let input = format!("user = \"admin:{password}\"\n");
        let output = self.run(step, &script, input.as_bytes(), Duration::from_secs(20)).await?;
        if output.ok() { Ok(()) } else { Err(self.failure(step, output.complaint())) }
    }

    /// Lets pgBackRest check the whole way of a segment into the repository; this host holds the repository.
    pub(crate) async fn check_repository(&self, cluster: &Cluster) -> Result<(), Failure> {
        let step = "check the archive";
        let script = format!(
            "runuser -u postgres -- pgbackrest --config=/etc/pgbackrest/pgbackrest.conf --stanza={} check",
            cluster.name
        );
        let output = self.run(step, &script, &[], Duration::from_secs(150)).await?;
        if output.ok() {
            return Ok(());
        }
        let cause = format!("{}{}", output.complaint(), self.journal(units::PGBACKREST).await);
        Err(self.failure(step, cause))
    }

    /// Whether `others` see what this host writes to the archive's directory.
    pub(crate) async fn check_shared(&self, archive: &Path, others: &[&Remote<'_>]) -> Result<(), Failure> {
        let step = "check the archive";
        // A name that nobody has looked for: NFS remembers for a while what was not there.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mark = archive.join(format!(".pgha-install.{}.{}", std::process::id(), since.as_nanos()));
        let mark = quote(&mark.to_string_lossy());
        let patience = Duration::from_secs(30);
        let written = self.run(step, &format!("runuser -u postgres -- touch {mark}"), &[], patience).await?;
        if !written.ok() {
            return Err(self.failure(step, written.complaint()));
        }
        // As postgres: to a server that squashes root, root is nobody.
        let look = format!(
            "for i in 1 2 3 4 5 6 7 8 9 10; do runuser -u postgres -- test -e {mark} && exit 0; sleep 0.5; done; exit 1"
        );
        let seen = join_all(others.iter().map(|other| other.run(step, &look, &[], patience))).await;
        let removed = self.run(step, &format!("runuser -u postgres -- rm -f {mark}"), &[], patience).await;
        for (other, seen) in others.iter().zip(seen) {
            if !seen?.ok() {
                let cause = format!(
                    "{} cannot see the file that {} wrote to {}: mount the same shared directory on all database hosts, and run again",
                    other.name(),
                    self.name(),
                    archive.display()
                );
                return Err(other.failure(step, cause));
            }
        }
        removed.map(drop)
    }

    /// Asks the primary's archiver; with `push` it is first given something to do. This host is the primary.
    pub(crate) async fn check_archiver(&self, cluster: &Cluster, push: bool) -> Result<u64, Failure> {
        let step = "check the archive";
        let ask = format!("runuser -u postgres -- psql -XAtq -h /var/run/postgresql -p {} -d postgres", cluster.port);
        let switch = if push {
            format!(
                "{ask} -c \"select pg_create_restore_point('pgha-install')\" -c 'select pg_switch_wal()' >/dev/null; "
            )
        } else {
            String::new()
        };
        // The last attempt counts: a failure before it was made good.
        let script = format!(
            "{switch}for i in $(seq 60); do said=$({ask} -c \"select archived_count, \
             coalesce(last_failed_time > coalesce(last_archived_time, '-infinity'), false) from pg_stat_archiver\"); \
             case $said in 0\\|*|*\\|t|'') sleep 0.5 ;; *) echo \"$said\"; exit 0 ;; esac; done; echo \"$said\"; exit 1"
        );
        let output = self.run(step, &script, &[], Duration::from_secs(90)).await?;
        let count = output.stdout.split('|').next().and_then(|count| count.trim().parse().ok()).unwrap_or(0);
        if output.ok() {
            Ok(count)
        } else {
            let cause = format!(
                "the last WAL segment was not archived ({count} archived before it){}",
                self.journal(units::POSTGRES).await
            );
            Err(self.failure(step, cause))
        }
    }
}
