//! What cannot be upgraded is refused by name, and clients notice nothing.

use anyhow::{Result, ensure};
use pgha_lab::cluster::BALANCER;

use super::clients::Clients;
use super::setup::{UPGRADE, begin_at_old, superuser};
use crate::site::Site;
use crate::sites::layout::query;
use crate::steps::{refused, run};

const ACCEPT: &str = "--accept parameter:lock_timeout";

/// What creates the obstacle, the name in the refusal, and what removes it. `pg_upgrade --check` misses the view.
const OBSTACLES: [[&str; 3]; 3] = [
    [
        "CREATE COLLATION changed (provider = icu, locale = 'de');
        CREATE TABLE words (word text COLLATE changed) PARTITION BY RANGE (word);
        CREATE TABLE a_to_l PARTITION OF words FOR VALUES FROM (MINVALUE) TO ('m');
        INSERT INTO words VALUES (chr(228));
        UPDATE pg_collation SET colliculocale = 'sv' WHERE collname = 'changed'",
        "a_to_l",
        "DROP TABLE words; DROP COLLATION changed",
    ],
    [
        "SELECT pg_create_logical_replication_slot('unread', 'test_decoding')",
        "unread",
        "SELECT pg_drop_replication_slot('unread')",
    ],
    [
        "CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter",
        "checkpoints_timed",
        "DROP VIEW checkpoints",
    ],
];

pub(crate) fn unconvertible(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let (clients, server) = (Clients::start(site)?, superuser(site, BALANCER)?);
    let started = || query(&server, "SELECT pg_postmaster_start_time()");
    let before = started()?;
    refused(site, "lab.toml --yes", "--major")?;
    run(site, &UPGRADE.replace("--yes", "--plan"))?;
    // `pg_upgrade` would drop this setting. The obstacles are found only once that is accepted.
    query(&server, "ALTER ROLE ALL SET lock_timeout = '1h'")?;
    refused(site, UPGRADE, ACCEPT)?;
    for [create, name, remove] in OBSTACLES {
        query(&server, create)?;
        let refusal = refused(site, &format!("{UPGRADE} {ACCEPT}"), name);
        query(&server, remove)?;
        refusal?;
    }
    refused(site, &format!("{UPGRADE} --rehearse --database app --query SELECT(no_such_column)"), "no_such_column")?;
    let rehearsal = run(site, &format!("{UPGRADE} --rehearse"))?;
    query(&server, "ALTER ROLE ALL RESET lock_timeout")?;
    ensure!(rehearsal.contains("1 difference in behavior would stop"), "not listed alone:\n{rehearsal}");
    ensure!(started()? == before, "the primary was restarted");
    Ok(format!("write gap {:.2?}; {}", clients.lap()?, clients.finish(false)?))
}
