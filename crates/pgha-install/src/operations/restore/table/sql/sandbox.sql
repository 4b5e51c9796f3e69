-- Runs statements with the privileges of one role. An error message starts with their subject.

CREATE FUNCTION pgha_restore.run(subject text, statements text) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    detail text;
    hint text;
BEGIN
    EXECUTE statements;
    RETURN true;
EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, hint = PG_EXCEPTION_HINT;
    RAISE '%: %', subject, concat_ws(E'\n', SQLERRM, nullif(detail, ''), nullif(hint, '')) USING ERRCODE = SQLSTATE;
END $$;

CREATE FUNCTION pgha_restore.fail(message text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE '%', message;
END $$;

GRANT USAGE ON SCHEMA pgha_restore TO PUBLIC;
GRANT EXECUTE ON FUNCTION pgha_restore.run, pgha_restore.fail TO PUBLIC;

-- Constraints, indexes and generated columns call functions that the owner controls, and these could undo a SET ROLE.
-- A refresh is a security-restricted operation: it cannot change its role, and its settings end with it.
CREATE PROCEDURE pgha_restore.as_role(runner regrole, subject text, statements text) LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('CREATE MATERIALIZED VIEW pgha_restore.sandbox AS SELECT pgha_restore.run(%L, %L) WITH NO DATA', subject, statements);
    EXECUTE format('ALTER MATERIALIZED VIEW pgha_restore.sandbox OWNER TO %s', runner);
    REFRESH MATERIALIZED VIEW pgha_restore.sandbox;
    DROP MATERIALIZED VIEW pgha_restore.sandbox;
END $$;
