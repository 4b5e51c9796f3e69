-- The sessions that are not idle, and the lock queues.
WITH activity AS MATERIALIZED (SELECT * FROM pg_stat_activity WHERE pid <> pg_backend_pid()),
-- pg_blocking_pids stops the lock manager and reads a whole queue. What blocks the first waiter for a mode blocks the others, too.
queues AS MATERIALIZED (
    SELECT waiters, pg_blocking_pids(waiters[1]) AS blockers
      FROM (SELECT array_agg(pid ORDER BY waitstart) AS waiters
              FROM pg_locks
             WHERE NOT granted AND EXISTS (SELECT FROM activity WHERE wait_event_type = 'Lock')
             GROUP BY locktype, database, relation, page, tuple, virtualxid, transactionid::text, classid, objid, objsubid, mode
           ) AS modes),
sessions AS (
    SELECT pid, usename AS "user", datname AS database, coalesce(application_name, '') AS application,
           CASE family(client_addr) WHEN 4 THEN host(client_addr) ELSE '[' || host(client_addr) || ']' END
               || ':' || client_port AS client,
           coalesce(state, backend_type, '') AS state,
           CASE WHEN state = 'active' OR state IS NULL THEN wait_event_type || ':' || wait_event END AS wait,
           abs(extract(epoch FROM clock_timestamp() - xact_start) * 1000)::bigint AS transaction_ms,
           abs(extract(epoch FROM clock_timestamp() - state_change) * 1000)::bigint AS state_ms,
           coalesce(query, '') AS query
      FROM activity
     WHERE pid IN (SELECT unnest(waiters || blockers) FROM queues)
        OR state <> 'idle' AND backend_type <> 'walsender'
           -- Any client can choose its application_name.
           AND (client_port = -1 AND application_name LIKE 'pgha%' AND usename IN (current_user, 'pgha_exporter')) IS NOT TRUE
     ORDER BY coalesce(xact_start, state_change) NULLS FIRST, pid)
SELECT json_build_object(
    'activity', json_build_object(
        'is_primary', NOT pg_is_in_recovery(),
        'connections', (SELECT count(*) FROM activity WHERE backend_type = 'client backend'),
        'max_connections', current_setting('max_connections')::int,
        'sessions', ARRAY(SELECT sessions FROM sessions), 'statements', '[]'::json, 'warnings', '[]'::json),
    'queues', ARRAY(SELECT queues FROM queues),
    'schema', (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_stat_statements'))
