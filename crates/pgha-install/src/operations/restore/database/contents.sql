-- What the current database needs from the server that it is loaded into.
-- The names of roles and tablespaces need not be in its encoding.
SET client_encoding = SQL_ASCII;
SELECT json_build_object(
    'access', json_build_object(
        'owner', pg_get_userbyid(datdba), 'connection_limit', datconnlimit, 'is_template', datistemplate,
        'grants', CASE WHEN datacl IS NOT NULL THEN ARRAY(
            SELECT json_build_object('grantor', pg_get_userbyid(grantor), 'grantee', pg_get_userbyid(nullif(grantee, 0)),
                'privilege', privilege_type, 'is_grantable', is_grantable)
            FROM aclexplode(datacl) WITH ORDINALITY ORDER BY ordinality) END),
    'roles', ARRAY(
        SELECT rolname FROM pg_roles r
        WHERE r.oid IN (SELECT setrole FROM pg_db_role_setting WHERE setdatabase = d.oid)
            OR r.oid IN (SELECT refobjid FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass
                AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid))),
    'extensions', ARRAY(SELECT extname FROM pg_extension),
    'subscriptions', ARRAY(SELECT subname FROM pg_subscription WHERE subdbid = d.oid),
    'tablespaces', (
        SELECT json_object_agg(spcname, bytes) FROM (
            SELECT spcname, coalesce(sum(pg_relation_size(c.oid)), 0) AS bytes
            FROM pg_class c JOIN pg_tablespace t ON t.oid = coalesce(nullif(reltablespace, 0), dattablespace)
            WHERE NOT relisshared GROUP BY 1) used))
FROM pg_database d WHERE datname = current_database();
