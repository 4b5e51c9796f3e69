-- What stops a database now, as one JSON value: a walsender, which serves at max_connections, has only the simple protocol.
WITH RECURSIVE sessions AS MATERIALIZED (
    SELECT pid, leader_pid, datid, usesysid, application_name, backend_type, state, state_change, xact_start, query_start,
           wait_event, wait_event_type IS NOT DISTINCT FROM 'Lock' AS waits, backend_xid, backend_xmin
      FROM pg_stat_get_activity(NULL) WHERE pid <> pg_backend_pid()
),
-- CREATE INDEX CONCURRENTLY waits for older transactions by design, and blocks no application.
waiters AS (SELECT * FROM sessions WHERE waits AND wait_event <> 'virtualxid'),
-- pg_blocking_pids stops the lock manager, so only the oldest waiter for each type of lock is followed, along one path.
chain (pid, waiter, waits, depth) AS (
    (SELECT DISTINCT ON (wait_event) pid, 0, true, 0 FROM waiters ORDER BY wait_event, query_start)
    UNION ALL
    SELECT blocker.pid, chain.pid, blocker.waits, depth + 1
      FROM chain, LATERAL (
           SELECT pid, waits IS TRUE AS waits FROM unnest(pg_blocking_pids(chain.pid)) AS pid LEFT JOIN sessions USING (pid)
            ORDER BY 2, xact_start NULLS LAST, pid LIMIT 1) AS blocker
     WHERE chain.waits AND depth < 8
),
-- A prepared transaction blocks as process 0. Its locks are read only then.
locks AS MATERIALIZED (
    SELECT (locktype, database, relation, page, tuple, transactionid, classid, objid, objsubid)::text AS object, *
      FROM pg_lock_status() WHERE pid IS NULL OR NOT granted
),
prepared_roots AS (
    SELECT (SELECT own.transactionid FROM locks AS wanted JOIN locks AS held USING (object)
              JOIN locks AS own ON own.virtualtransaction = held.virtualtransaction AND own.locktype = 'transactionid'
              JOIN pg_prepared_xact() AS prepared ON transaction = own.transactionid
             WHERE wanted.pid = waiter AND held.pid IS NULL AND own.pid IS NULL
             ORDER BY held.mode IN ('AccessShareLock', 'RowShareLock'), held.mode = 'RowExclusiveLock', prepared LIMIT 1) AS xid
      FROM chain WHERE pid = 0
),
-- `horizon` is the oldest transaction ID that vacuum must keep for it. Snapshots inherit it from that transaction, its `origin`.
holders AS NOT MATERIALIZED (
    SELECT CASE backend_type WHEN 'walsender' THEN 'walsender' WHEN 'startup' THEN 'replay' ELSE 'session' END AS kind,
           pid::text AS id, datid, usesysid, xact_start AS began,
           coalesce(nullif(application_name, ''), nullif(backend_type, 'client backend')) AS application,
           state LIKE 'idle in%' AND state_change < now() - interval '5 s' AS is_idle,
           -- Outside a transaction a lock is advisory, and may be meant to last. A commit that waits for a standby is not to blame.
           pid IN (SELECT pid FROM chain WHERE NOT waits) AND wait_event IS DISTINCT FROM 'SyncRep'
               AND (xact_start IS NOT NULL OR backend_type = 'startup') AS blocks,
           CASE WHEN leader_pid IS NULL AND backend_type <> 'autovacuum worker'
                 AND pid NOT IN (SELECT pid FROM pg_stat_get_progress_info('VACUUM'))
                 -- On a standby, only a snapshot that is older than the primary's transactions matters.
                 AND (NOT pg_is_in_recovery() OR current_setting('hot_standby_feedback')::bool
                      AND age(backend_xmin) > (SELECT age(pg_snapshot_xmin(pg_current_snapshot())::xid)))
                THEN greatest(age(backend_xid), age(backend_xmin)) END AS horizon,
           backend_xid AS origin
      FROM sessions
    UNION ALL
    SELECT 'prepared', gid, dbid, ownerid, prepared, NULL, false, transaction IN (SELECT xid FROM prepared_roots),
           age(transaction), transaction
      FROM pg_prepared_xact()
    UNION ALL
    -- A standby reports the catalog_xmin of its copies of logical slots, which only follow the originals.
    SELECT slot_type, slot_name, datoid, NULL, NULL, NULL, NOT active, false,
           greatest(age(xmin), CASE WHEN slot_type = 'logical' OR NOT active OR bool_and(slot_type = 'physical') OVER ()
                                    THEN age(catalog_xmin) END), NULL
      FROM pg_get_replication_slots() WHERE NOT pg_is_in_recovery() AND wal_status IS DISTINCT FROM 'lost'
),
worst AS (
    (SELECT 'blocker' AS harm, * FROM holders WHERE EXISTS (SELECT FROM waiters) AND blocks ORDER BY began NULLS LAST LIMIT 1)
    UNION ALL
    (SELECT 'oldest', * FROM holders WHERE horizon > 0
      ORDER BY horizon DESC, horizon = age(origin) IS TRUE DESC, began NULLS LAST, kind DESC, id LIMIT 1)
),
xids AS (SELECT datname, age(datfrozenxid) FROM pg_database WHERE datconnlimit <> -2 ORDER BY 2 DESC, oid DESC LIMIT 1),
multixacts AS (SELECT datname, mxid_age(datminmxid) FROM pg_database WHERE datconnlimit <> -2 ORDER BY 2 DESC, oid DESC LIMIT 1),
-- Autovacuum is forced at `forced`. A file holds 52,352 multixact members, whose offsets have 64 bits from PostgreSQL 19 on.
counters (counter, database, used, forced) AS (
    SELECT 'transaction IDs', datname, age / 2 ^ 31, current_setting('autovacuum_freeze_max_age')::int / 2 ^ 31 FROM xids
    UNION ALL
    SELECT 'multixact IDs', datname, mxid_age / 2 ^ 31, current_setting('autovacuum_multixact_freeze_max_age')::int / 2 ^ 31
      FROM multixacts
    UNION ALL
    SELECT 'multixact members', datname, (SELECT count(*) FROM pg_ls_dir('pg_multixact/members')) * 52352 / 2 ^ 32, 0.65
      FROM multixacts WHERE current_setting('server_version_num')::int < 190000
)
SELECT json_build_object(
    'waiting', (SELECT count(*) FROM waiters),
    'next_xid', age('3'::xid),
    'freeze_age', current_setting('autovacuum_freeze_max_age')::int,
    'disabled', (SELECT min(name) FROM unnest('{autovacuum,track_counts}'::text[]) AS name
                  WHERE NOT current_setting(name)::bool AND NOT pg_is_in_recovery()),
    'counters', ARRAY(SELECT json_build_object('counter', counter, 'database', database, 'percent', floor(100 * greatest(used, 0))::int,
                                               'is_near', used >= least(greatest(forced + 0.1, 0.5), 0.9))
                        FROM counters WHERE NOT pg_is_in_recovery()),
    'holders', (SELECT coalesce(json_object_agg(harm, json_build_object(
                       'kind', kind, 'id', id, 'began', date_trunc('second', began), 'is_idle', is_idle IS TRUE,
                       'age', coalesce(horizon, 0), 'application', application, 'role', pg_get_userbyid(usesysid),
                       'database', (SELECT datname FROM pg_database WHERE oid = datid))), '{}') FROM worst))
