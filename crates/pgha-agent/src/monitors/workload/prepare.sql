-- Gives the session the limits of autovacuum for table $1, or for its TOAST table if $2. There is no row if autovacuum would skip it.
WITH target AS (
    SELECT part.oid, (SELECT jsonb_object_agg(option_name, option_value)
                        FROM pg_options_to_table(coalesce(part.reloptions, main.reloptions))) AS own
      FROM pg_class AS main JOIN pg_class AS part ON part.oid = CASE WHEN $2 THEN main.reltoastrelid ELSE main.oid END
     WHERE main.oid = $1 AND main.relkind IN ('r', 'm') AND main.relpersistence = 'p'
)
SELECT pg_backend_pid() AS pid,
       -- From PostgreSQL 18 on, the commands would also process inheritance children.
       CASE WHEN current_setting('server_version_num')::int >= 180000 THEN 'ONLY ' ELSE '' END || oid::regclass AS name,
       NOT $2 AND oid <> 'pg_statistic'::regclass AS can_analyze,
       greatest(pg_stat_get_last_vacuum_time(oid), pg_stat_get_last_autovacuum_time(oid), 'epoch') > to_timestamp($3) AS is_vacuumed,
       greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid), 'epoch') > to_timestamp($3) AS is_analyzed,
       (SELECT count(set_config(name, value, false)) FROM (
            SELECT name, coalesce(own ->> option, nullif(current_setting(option, true), '-1'), current_setting(name)) AS value
              FROM (VALUES ('vacuum_cost_delay', 'autovacuum_vacuum_cost_delay'), ('vacuum_cost_limit', 'autovacuum_vacuum_cost_limit'),
                           ('vacuum_freeze_min_age', 'autovacuum_freeze_min_age'), ('vacuum_freeze_table_age', 'autovacuum_freeze_table_age'),
                           ('maintenance_work_mem', 'autovacuum_work_mem')) AS pair (name, option)
            UNION ALL
            -- The command ends if the agent does, since nothing would cancel it for a waiting session.
            VALUES ('client_connection_check_interval', '1s'), ('lock_timeout', '100ms'), ('statement_timeout', '0'),
                   -- A major upgrade ends all sessions that could write, except those named pgha.
                   ('application_name', 'pgha maintenance')) AS setting)
  FROM target WHERE coalesce((own ->> 'autovacuum_enabled')::bool, true) AND current_setting('autovacuum')::bool
