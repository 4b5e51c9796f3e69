-- Managed by pgha-install: changes made here are undone by its next run.
-- Returns the statements that set who may log in to the database with the OID $1. pgha's library runs them in CREATE DATABASE.
WITH RECURSIVE inventory (name, stays_public, keeps_users, named, implied, standing) AS (VALUES
@DATABASES@
), created AS (
    -- The row without a name is for all other databases.
    SELECT datname, datdba, inventory.* FROM pg_database, inventory
    WHERE oid = $1 AND (name = datname OR name IS NULL) ORDER BY name LIMIT 1
), holders AS (
    SELECT r.oid FROM pg_roles r, created
    WHERE rolname = ANY (named) OR NOT stays_public AND (
        r.oid = datdba OR rolname = ANY (standing)
        -- The template or dump has brought objects or privileges of this role.
        OR (keeps_users OR rolname = @POOLER@) AND NOT rolsuper
            AND r.oid IN (SELECT refobjid FROM pg_shdepend WHERE dbid = $1 AND refclassid = 'pg_authid'::regclass))
), entitled AS (
    SELECT r.oid FROM pg_roles r, created WHERE NOT stays_public AND (r.oid IN (TABLE holders) OR rolname = ANY (implied))
    UNION
    SELECT member FROM pg_auth_members m JOIN entitled e ON e.oid = roleid
    WHERE NOT to_jsonb(m) @> '{"inherit_option": false, "set_option": false}'
), grantees AS (
    SELECT rolname FROM pg_roles r
    WHERE r.oid IN (TABLE holders) OR r.oid IN (TABLE entitled) AND rolcanlogin AND NOT rolsuper
        AND NOT EXISTS (SELECT FROM holders h WHERE pg_has_role(r.oid, h.oid, 'USAGE'))
)
SELECT concat(
    (SELECT string_agg(format('GRANT CONNECT ON DATABASE %I TO %I;', datname, rolname), ' ' ORDER BY rolname) FROM grantees),
    CASE WHEN NOT stays_public THEN format('REVOKE CONNECT ON DATABASE %I FROM PUBLIC;', datname) END)
FROM created
