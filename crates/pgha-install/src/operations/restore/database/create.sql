-- Prints the statements that create the current database for superusers only, with its locale, comment, labels and settings.
-- `pg_restore --create` would open it to clients and give it to its owner.
SELECT concat_ws(E'\n',
    -- By these settings, pgha's library recognizes a dump, and leaves the default privileges.
    $$SET check_function_bodies = off; SET search_path = '';$$,
    format('CREATE DATABASE %I TEMPLATE template0 CONNECTION LIMIT 0 TABLESPACE %I ENCODING %L LC_COLLATE %L LC_CTYPE %L',
        datname, spcname, pg_encoding_to_char(encoding), datcollate, datctype),
    'LOCALE_PROVIDER ' || provider,
    -- These columns depend on the version.
    provider || '_LOCALE ' || quote_literal(coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale')),
    'ICU_RULES ' || quote_literal(to_jsonb(d) ->> 'daticurules'),
    format(E';\n\\connect %I\nSET client_encoding = SQL_ASCII;', datname),
    format('COMMENT ON DATABASE %I IS %L;', datname, shobj_description(d.oid, 'pg_database')),
    (SELECT string_agg(format('SECURITY LABEL FOR %I ON DATABASE %I IS %L;', l.provider, datname, label), E'\n')
        FROM pg_shseclabel l WHERE (classoid, objoid) = (d.tableoid, d.oid)),
    -- ALTER DATABASE would need to know which parameters are lists.
    (SELECT string_agg(format('INSERT INTO pg_db_role_setting SELECT oid, %L::regrole, %L FROM pg_database WHERE datname = %L;',
        setrole::regrole, setconfig, datname), E'\n') FROM pg_db_role_setting WHERE setdatabase = d.oid))
FROM pg_database d JOIN pg_tablespace t ON t.oid = dattablespace,
    LATERAL (SELECT CASE datlocprovider WHEN 'b' THEN 'builtin' WHEN 'c' THEN 'libc' WHEN 'i' THEN 'icu' END) locale (provider)
WHERE datname = current_database();
