-- Evaluates index expressions as the table's owner, who may be unable to. Such a table must not cost the others their restore.
\set ON_ERROR_STOP off
SELECT format('CALL pgha_restore.run_owned(%L)', 'ANALYZE ' || oid::regclass)
FROM pg_class WHERE relkind IN ('r', 'm', 'p') AND NOT relispartition AND NOT relisshared \gexec
\set ON_ERROR_STOP on
UPDATE pg_proc p SET proacl = f.proacl FROM pgha_restore.functions f WHERE p.oid = f.oid AND f.proacl IS NOT NULL;
-- The event triggers return after the last statement that would fire them.
SELECT 'DROP SCHEMA pgha_restore CASCADE',
    string_agg(format('UPDATE pg_event_trigger SET evtenabled = %L WHERE oid = %s', evtenabled, oid), ';')
FROM pgha_restore.event_triggers \gexec
