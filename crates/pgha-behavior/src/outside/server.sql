WITH settings (name, value) AS (
    -- Only the files show what this session overrides.
    SELECT lower(name), setting FROM pg_file_settings WHERE applied
    UNION SELECT lower(name), reset_val FROM pg_settings WHERE source NOT IN ('default', 'client')
    UNION SELECT lower(option_name), option_value FROM pg_db_role_setting, pg_options_to_table(setconfig)
), libraries (name, position, file) AS (
    SELECT name, position, coalesce(item[1], item[2])
    FROM (SELECT * FROM settings WHERE name IN ('session_preload_libraries', 'local_preload_libraries')
            UNION SELECT name, setting FROM pg_settings WHERE name = 'shared_preload_libraries') AS lists,
        regexp_matches(value, '"([^"]*)"|([^,\s]+)', 'g') WITH ORDINALITY AS items (item, position)
    WHERE coalesce(item[1], item[2]) <> ''
    UNION SELECT 'plugin', 0, plugin::text FROM pg_replication_slots WHERE plugin IS NOT NULL
), parameters (subject, position, name, item) AS (
    SELECT name, 0, name, setting FROM pg_settings
    WHERE name IN ('dynamic_library_path', 'extension_control_path') AND source <> 'default'
    UNION ALL
    SELECT regexp_replace(file, '^\$libdir/|\.so$', '', 'g'), position, name, '"' || file || '"'
    FROM libraries WHERE name = 'shared_preload_libraries'
), databases AS (
    -- The columns of ICU depend on the version.
    SELECT datcollate, datctype, datlocprovider, coalesce(j ->> 'datlocale', j ->> 'daticulocale') AS locale,
        j ->> 'daticurules' AS rules
    FROM pg_database AS d, to_jsonb(d) AS j WHERE datconnlimit <> -2
), scripts (kind, subject, script) AS (
    SELECT 'library', regexp_replace(file, '^\$libdir/|\.so$', '', 'g'), format('LOAD %L',
        CASE WHEN name = 'local_preload_libraries' AND file !~ '/' THEN '$libdir/plugins/' || file ELSE file END)
    -- Any user can set this parameter, so the server loads only what is in that directory.
    FROM libraries WHERE name <> 'shared_preload_libraries'
        AND (name <> 'local_preload_libraries' OR file ~ '^(\$libdir/plugins/)?[^/]+$')
    UNION
    -- Unlike a collation, this works whatever the locale's encoding.
    SELECT 'locale', name, format('SET lc_time = %L', name)
    FROM databases, unnest(ARRAY[datcollate, datctype]) AS name WHERE name NOT IN ('C', 'POSIX')
    UNION
    SELECT 'format', value, format($$SET %I = %L; INSERT INTO facts VALUES (%L, %s)$$, name, value, fact, sample)
    FROM settings JOIN (VALUES
        ('lc_monetary', 'format of money', '(-1234567.891)::money'),
        ('lc_numeric', 'format of numbers', $$to_char(-1234567.8, 'S9G999G999D9')$$),
        ('lc_time', 'name of a month or a day', $$(SELECT string_agg(to_char(date '2001-01-01' + 31 * n,
            'TMMonth TMMon TMDay TMDy'), '' ORDER BY n) FROM generate_series(0, 11) AS n)$$)
    ) AS formats (name, fact, sample) USING (name) WHERE value NOT IN ('', 'C', 'POSIX')
    UNION
    SELECT 'abbreviations', value, format('SET timezone_abbreviations = %L', value)
    FROM settings WHERE name = 'timezone_abbreviations'
), found (kind, subject, target) AS (
    SELECT kind, subject, jsonb_build_object('probe', jsonb_build_object('Script', script)) FROM scripts
    UNION
    SELECT 'library', subject, jsonb_build_object('probe', jsonb_build_object('Parameter',
        jsonb_build_object('position', position, 'name', name, 'item', item))) FROM parameters
    UNION
    SELECT 'timezone', value, jsonb_build_object('timezone', value) FROM settings WHERE name IN ('timezone', 'log_timezone')
    UNION
    SELECT 'abbreviations', value, jsonb_build_object('abbreviations', value)
    FROM (SELECT value FROM settings WHERE name = 'timezone_abbreviations'
        UNION SELECT current_setting('timezone_abbreviations')) AS sets
    UNION
    SELECT 'locale', datcollate, jsonb_build_object('collation', format('lc_collate = %L, lc_ctype = %L', datcollate, datctype))
    FROM databases WHERE datlocprovider = 'c' AND NOT ARRAY[datcollate, datctype]::text[] <@ '{C,POSIX}'
    UNION
    SELECT 'locale', locale, jsonb_build_object('collation',
        concat(format('provider = icu, locale = %L', locale), ', rules = ' || quote_literal(rules)))
    FROM databases WHERE datlocprovider = 'i'
    UNION
    SELECT 'subscription', datname || '.' || subname, jsonb_build_object('conninfo',
        jsonb_build_object('text', subconninfo, 'is_used', subenabled, 'is_trusted', rolsuper))
    FROM pg_subscription JOIN pg_database AS d ON d.oid = subdbid JOIN pg_roles AS r ON r.oid = subowner
    WHERE subconninfo IS NOT NULL
)
SELECT to_json(found) FROM found;
