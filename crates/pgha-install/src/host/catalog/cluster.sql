-- The roles and databases, as `Catalog`. Columns that not every version has are read through to_jsonb.
WITH settings AS (
    SELECT setdatabase, setrole,
           jsonb_object_agg(lower(split_part(entry, '=', 1) COLLATE "C"), substr(entry, strpos(entry, '=') + 1)) AS by_name
    FROM pg_db_role_setting, unnest(setconfig) entry
    GROUP BY 1, 2
), memberships AS (
    -- Since 16, each grantor has its own row, and the one of the bootstrap superuser is the one that pgha changes. A row with
    -- neither option only lets the creator of a role administer it.
    SELECT DISTINCT ON (member, roleid) member, roleid, options -> 'inherit_option' AS inherits,
        min(pg_get_userbyid(grantor)) FILTER (WHERE grantor <> 10 AND options @> '{"inherit_option": true}')
            OVER (PARTITION BY member, roleid) AS inherits_through
    FROM pg_auth_members m, to_jsonb(m) options
    WHERE NOT options @> '{"inherit_option": false, "set_option": false}'
    ORDER BY member, roleid, grantor <> 10
), groups AS (
    SELECT member, jsonb_object_agg(
        pg_get_userbyid(roleid), jsonb_build_object('inherits', inherits, 'inherits_through', inherits_through)) AS by_name
    FROM memberships GROUP BY member
)
SELECT jsonb_build_object(
    'has_membership_options', current_setting('server_version_num')::int >= 160000,
    'roles', (
        SELECT jsonb_object_agg(rolname, jsonb_build_object(
            'attributes', jsonb_build_object(
                'login', rolcanlogin, 'superuser', rolsuper, 'createdb', rolcreatedb, 'createrole', rolcreaterole,
                'inherit', rolinherit, 'replication', rolreplication, 'bypassrls', rolbypassrls),
            'verifier', rolpassword,
            'connection_limit', rolconnlimit,
            'valid_until', CASE WHEN isfinite(rolvaliduntil) THEN floor(extract(epoch FROM rolvaliduntil))::bigint
                                WHEN rolvaliduntil = '-infinity' THEN 0 END,
            'member_of', coalesce(g.by_name, '{}'),
            'settings', coalesce(s.by_name, '{}')))
        FROM pg_authid r
        LEFT JOIN groups g ON g.member = r.oid
        LEFT JOIN settings s ON (s.setdatabase, s.setrole) = (0, r.oid)),
    'databases', (
        SELECT jsonb_object_agg(datname, jsonb_build_object(
            'owner', pg_get_userbyid(datdba),
            'encoding', pg_encoding_to_char(encoding),
            'collate', datcollate,
            'ctype', datctype,
            'icu_locale', CASE datlocprovider WHEN 'i' THEN coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') END,
            'connection_limit', datconnlimit,
            'allows_connections', datallowconn,
            'connecting', ARRAY(SELECT pg_get_userbyid(grantee) FROM aclexplode(datacl)
                                WHERE privilege_type = 'CONNECT' AND grantee <> 0),
            'is_public', is_public,
            'users', ARRAY(SELECT rolname FROM pg_authid WHERE is_public AND NOT rolsuper AND (
                oid IN (SELECT refobjid FROM pg_shdepend WHERE dbid = d.oid AND refclassid = 'pg_authid'::regclass)
                OR rolreplication AND d.oid IN (SELECT datoid FROM pg_replication_slots))),
            'connected', ARRAY(SELECT DISTINCT usename FROM pg_stat_activity WHERE datid = d.oid AND usename IS NOT NULL),
            'settings', coalesce(s.by_name, '{}')))
        FROM pg_database d
        CROSS JOIN LATERAL (SELECT datacl IS NULL OR datacl @> makeaclitem(0, datdba, 'CONNECT', false)) AS access (is_public)
        LEFT JOIN settings s ON (s.setdatabase, s.setrole) = (d.oid, 0)),
    'available_extensions', ARRAY(SELECT name FROM pg_available_extensions()));
