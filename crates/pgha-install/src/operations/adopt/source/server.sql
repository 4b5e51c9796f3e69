-- One JSON document: `Postgres` in model.rs. to_jsonb() reads the columns that only some versions have.
-- PostgreSQL runs without a readable pg_ident.conf. A NUL stands for that.
DO $$BEGIN
    PERFORM set_config('pgha.ident', encode(pg_read_binary_file(current_setting('ident_file'), 0, 1e7::bigint, true), 'base64'), false);
EXCEPTION WHEN insufficient_privilege OR io_error OR wrong_object_type THEN
    PERFORM set_config('pgha.ident', 'AA==', false);
END$$;
WITH parameters AS (
    SELECT DISTINCT ON (lower(name)) lower(name) AS name, value FROM (
        -- Only the files show the parameters of unloaded modules, and those that this session overrides.
        SELECT name, setting, 2 FROM pg_file_settings WHERE applied
        UNION ALL
        SELECT name, current_setting(name), CASE source WHEN 'command line' THEN 1 ELSE 3 END
        FROM pg_settings WHERE source IN ('command line', 'configuration file')
    ) AS found (name, value, rank) ORDER BY lower(name), rank
)
SELECT jsonb_build_object(
    'started', extract(epoch FROM pg_postmaster_start_time())::text,
    'in_recovery', pg_is_in_recovery(),
    'upstream', (SELECT sender_host FROM pg_stat_wal_receiver),
    'bytes', (SELECT sum(pg_database_size(oid))::bigint FROM pg_database),
    'settings', (SELECT jsonb_object_agg(name, setting) FROM pg_settings WHERE name IN (
        'config_file', 'hba_file', 'listen_addresses', 'ssl', 'wal_level', 'wal_log_hints', 'data_checksums',
        'full_page_writes', 'archive_mode', 'synchronous_standby_names', 'primary_slot_name', 'recovery_min_apply_delay',
        'max_connections', 'max_wal_senders', 'max_replication_slots', 'max_worker_processes', 'password_encryption',
        'max_prepared_transactions', 'max_locks_per_transaction', 'unix_socket_directories')),
    -- A value that may be a secret stays on the host.
    'parameters', (SELECT coalesce(jsonb_object_agg(name, CASE
        WHEN name !~ '_command$|conninfo|\..*(pass|pwd|secret|key|token|salt|credential|auth|dsn|url|uri$)'
            AND value !~* 'password\s*=|://.*@' THEN value END), '{}') FROM parameters),
    'unapplied', ARRAY(SELECT DISTINCT coalesce(name, concat(sourcefile, ':', sourceline))
        FROM pg_file_settings WHERE error IS NOT NULL),
    'ident', current_setting('pgha.ident'),
    'bootstrap_superuser', (SELECT rolname FROM pg_authid WHERE oid = 10),
    'md5_roles', ARRAY(SELECT rolname FROM pg_authid WHERE rolpassword LIKE 'md5%' ORDER BY 1),
    'databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1),
    'locales', ARRAY(SELECT unnest(ARRAY[datcollate, datctype]::text[]) FROM pg_database
        UNION SELECT split_part(entry, '=', 2) FROM pg_db_role_setting, unnest(setconfig) AS entry WHERE entry ~ '^lc_'
        UNION SELECT value FROM parameters WHERE name IN ('lc_monetary', 'lc_numeric', 'lc_time')
            OR name = 'lc_messages' AND value !~* '^en'),
    'tablespaces', ARRAY(SELECT path FROM pg_tablespace, pg_tablespace_location(oid) AS path WHERE path LIKE '/%' ORDER BY 1),
    'slots', ARRAY(SELECT jsonb_build_object('name', slot_name, 'database', database, 'plugin', plugin, 'active', active)
        FROM pg_replication_slots WHERE NOT temporary ORDER BY slot_name),
    'senders', ARRAY(SELECT jsonb_build_object('user', coalesce(usename, ''), 'address', host(client_addr),
            'is_standby', replay_lsn IS NOT NULL AND pid IN (SELECT pid FROM pg_stat_activity WHERE datid IS NULL))
        FROM pg_stat_replication ORDER BY client_addr),
    'subscriptions', ARRAY(SELECT subname FROM pg_subscription ORDER BY 1)
);
