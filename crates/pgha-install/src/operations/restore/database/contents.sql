-- What the current database needs from the server that it is loaded into.
-- The names of roles and tablespaces need not be in its encoding.
SET client_encoding = SQL_ASCII;
SELECT json_build_object(
    'connection_limit', datconnlimit,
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
