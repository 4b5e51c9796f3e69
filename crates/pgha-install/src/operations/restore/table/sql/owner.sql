-- Routines that run statements with the privileges of a table's owner.

CREATE FUNCTION pgha_restore.owner(rel regclass) RETURNS regrole LANGUAGE sql AS $$
    SELECT relowner::regrole FROM pg_class WHERE oid = rel
$$;

-- The table in a FROM clause: with its partitions, but without its inheritance children.
CREATE FUNCTION pgha_restore.scan(rel regclass) RETURNS text LANGUAGE sql AS $$
    SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || rel::text FROM pg_class WHERE oid = rel
$$;

CREATE PROCEDURE pgha_restore.as_owner(rel regclass, statements text) LANGUAGE sql AS $$
    CALL pgha_restore.as_role(pgha_restore.owner(rel), rel::text, statements)
$$;

-- The same for statements that compute stored values. Functions of generated columns, indexes and partition keys are often
-- declared immutable although they depend on the database's settings. The staged text parses alike under all of these.
CREATE PROCEDURE pgha_restore.as_application(rel regclass, statements text) LANGUAGE sql AS $$
    CALL pgha_restore.as_owner(rel, 'RESET search_path; RESET TimeZone; RESET DateStyle; RESET IntervalStyle; '
        'RESET extra_float_digits; RESET bytea_output; ' || statements)
$$;
