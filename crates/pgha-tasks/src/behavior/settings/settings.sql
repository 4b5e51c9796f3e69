-- One JSON document: `Rows` in mod.rs.
WITH files AS (
    SELECT lower(name) AS name, setting, sourcefile, seqno FROM pg_file_settings WHERE name IS NOT NULL AND setting IS NOT NULL
)
SELECT jsonb_build_object(
    -- Only the files show the parameters that no loaded library defines.
    'settings', (SELECT coalesce(jsonb_object_agg(name, jsonb_build_object('value', setting, 'is_set', true) ORDER BY seqno), '{}')
            FROM files WHERE name LIKE '%.%')
        || (SELECT jsonb_object_agg(lower(name), jsonb_build_object('value', coalesce(reset_val, ''), 'is_set', source <> 'default',
            'default', coalesce(boot_val, ''), 'category', category, 'vartype', vartype, 'unit', unit)) FROM pg_settings),
    'shadowed', ARRAY(SELECT lower(name) FROM pg_settings
        WHERE source NOT IN ('default', 'environment variable', 'configuration file', 'command line', 'override')),
    'included', (SELECT coalesce(jsonb_object_agg(name, setting ORDER BY seqno), '{}') FROM files
        WHERE sourcefile !~ '/(postgresql([.]auto)?|pgha[.][a-z]+)[.]conf$'),
    'altered', (SELECT coalesce(jsonb_object_agg(name, setting ORDER BY seqno), '{}') FROM files
        WHERE sourcefile LIKE '%/postgresql.auto.conf'),
    'overrides', ARRAY(SELECT jsonb_build_object('name', lower(option_name), 'role', rolname, 'database', datname)
        FROM pg_db_role_setting LEFT JOIN pg_roles AS r ON r.oid = setrole LEFT JOIN pg_database AS d ON d.oid = setdatabase,
            pg_options_to_table(setconfig)),
    'roles', ARRAY(SELECT rolname FROM pg_roles WHERE rolcanlogin ORDER BY 1),
    'databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1),
    'synchronous_consumers', ARRAY(SELECT DISTINCT r.application_name FROM pg_stat_replication AS r JOIN pg_stat_activity USING (pid)
        WHERE sync_state <> 'async' AND (datid IS NOT NULL OR replay_lsn IS NULL))
);
