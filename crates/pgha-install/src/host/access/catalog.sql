-- One `Catalog`, for the regular expressions in the setting pgha.patterns.
WITH RECURSIVE memberships (member, roleid) AS (
    SELECT member, roleid FROM pg_auth_members
    UNION
    SELECT memberships.member, above.roleid FROM memberships JOIN pg_auth_members AS above ON above.member = memberships.roleid
), groups AS (
    SELECT member, array_agg(rolname) AS names FROM memberships JOIN pg_authid ON oid = roleid GROUP BY member
), databases AS (
    SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2
)
SELECT jsonb_build_object(
    'roles', ARRAY(SELECT jsonb_build_object('name', rolname, 'groups', coalesce(names, '{}'),
            'password', CASE WHEN rolpassword IS NULL THEN 'missing' WHEN rolpassword LIKE 'md5%' THEN 'md5' ELSE 'scram' END,
            'is_superuser', rolsuper, 'replicates', rolsuper OR rolreplication)
        FROM pg_authid LEFT JOIN groups ON member = oid WHERE rolcanlogin ORDER BY rolname),
    'databases', ARRAY(TABLE databases),
    'patterns', (SELECT coalesce(jsonb_object_agg(pattern, ARRAY(
            SELECT name FROM (SELECT rolname FROM pg_authid UNION TABLE databases) AS known (name)
            WHERE name::text COLLATE "C" ~ pattern)), '{}')
        FROM jsonb_array_elements_text(current_setting('pgha.patterns')::jsonb) AS pattern));
