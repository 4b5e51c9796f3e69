-- A superuser loads the dump, so no owner's code may run until it ends. The definitions fold constants and the rows are checked,
-- which the source has done already. So that code is suspended in the catalogs, and these tables keep the originals.
CREATE SCHEMA pgha_restore;
CREATE TABLE pgha_restore.functions AS
    SELECT oid, prolang, prosrc, prosqlbody, provolatile, proconfig, proacl FROM pg_proc WITH NO DATA;
CREATE TABLE pgha_restore.checks AS SELECT oid, conbin FROM pg_constraint WITH NO DATA;
CREATE TABLE pgha_restore.triggers AS SELECT oid, tgenabled FROM pg_trigger WITH NO DATA;
CREATE TABLE pgha_restore.event_triggers AS SELECT oid, evtenabled FROM pg_event_trigger WITH NO DATA;
ALTER TABLE pgha_restore.checks ADD PRIMARY KEY (oid);
-- A publication FOR ALL TABLES forbids updates without a replica identity.
ALTER TABLE pgha_restore.functions ADD PRIMARY KEY (oid);
CREATE DOMAIN pgha_restore.anything AS int CHECK (true);

CREATE FUNCTION pgha_restore.refusal(function regprocedure) RETURNS text LANGUAGE sql AS $$
    SELECT format('RAISE USING MESSAGE = %L;', format(
        'loading needs the function %s, which would run as a superuser; dump the database from a side copy (--copy HOST)', function))
$$;

-- The stub is immutable, because an index accepts a volatile SQL function whose inlined body is.
-- It returns NULL, except where a domain forbids that or it would fold a partition key to a constant.
-- It refuses a call by another function, whose result may be stored: a comparison decides whether a range is empty.
CREATE PROCEDURE pgha_restore.suspend_function(function oid) LANGUAGE sql AS $$
    WITH saved AS (
        INSERT INTO pgha_restore.functions SELECT oid, prolang, prosrc, prosqlbody, provolatile, proconfig FROM pg_proc
        WHERE oid = function AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal')) RETURNING oid)
    UPDATE pg_proc p SET prolang = (SELECT oid FROM pg_language WHERE lanname = 'plpgsql'),
        prosqlbody = NULL, provolatile = 'i', proconfig = NULL, prosrc = format(
            'DECLARE stack text; BEGIN GET DIAGNOSTICS stack = PG_CONTEXT; IF stack ~ ''\n(SQL|PL/[^ ]+) function'' THEN %s END IF; %s END',
            pgha_restore.refusal(p.oid), CASE
            WHEN proargmodes && '{o,b,t}' OR prorettype IN ('void'::regtype, 'event_trigger'::regtype) THEN ''
            ELSE format('RETURN CASE WHEN %L OR current_query() ~ ''PARTITION BY'' THEN %L END;', typnotnull, CASE
                WHEN typcategory IN ('B', 'N', 'S', 'T') THEN '1' WHEN typcategory = 'D' THEN '2000-01-01 00:00' END) END)
    FROM saved, pg_type t WHERE p.oid = saved.oid AND t.oid = prorettype
$$;

CREATE PROCEDURE pgha_restore.resume_functions(functions oid[]) LANGUAGE sql AS $$
    UPDATE pg_proc p SET (prolang, prosrc, prosqlbody, provolatile, proconfig) = (f.prolang, f.prosrc, f.prosqlbody, f.provolatile, f.proconfig)
    FROM pgha_restore.functions f WHERE p.oid = f.oid AND f.oid = ANY (functions)
$$;

-- A check needs no function of its owner to do harm: `query_to_xml` runs any query. The domain 0 stands for all tables.
CREATE PROCEDURE pgha_restore.suspend_checks(domain oid) LANGUAGE sql AS $$
    WITH saved AS (
        INSERT INTO pgha_restore.checks SELECT oid, conbin FROM pg_constraint WHERE contypid = domain AND contype = 'c'
        ON CONFLICT DO NOTHING RETURNING oid)
    UPDATE pg_constraint SET conbin = (SELECT conbin FROM pg_constraint WHERE contypid = 'pgha_restore.anything'::regtype)
    WHERE oid IN (TABLE saved)
$$;

-- The session's replication role does not stop these.
CREATE PROCEDURE pgha_restore.suspend_event_triggers() LANGUAGE sql AS $$
    WITH saved AS (
        INSERT INTO pgha_restore.event_triggers SELECT oid, evtenabled FROM pg_event_trigger
        WHERE evtenabled IN ('A', 'R') AND evtname NOT IN ('pgha_restore', 'pgha_restore_lend', 'pgha_restore_reclaim') RETURNING oid)
    UPDATE pg_event_trigger SET evtenabled = 'O' WHERE oid IN (TABLE saved)
$$;

CREATE FUNCTION pgha_restore.suspend_definition() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    it record;
BEGIN
    FOR it IN SELECT object_type, objid FROM pg_event_trigger_ddl_commands() WHERE NOT in_extension LOOP
        IF it.object_type = 'function' THEN
            CALL pgha_restore.suspend_function(it.objid);
        ELSIF it.object_type = 'type' THEN
            CALL pgha_restore.suspend_checks(it.objid);
        END IF;
    END LOOP;
    -- A dump creates its extensions before any function or table, and its own event triggers last.
    IF TG_TAG = 'CREATE EXTENSION' THEN
        CALL pgha_restore.suspend_event_triggers();
    END IF;
    -- Ranges and partition bounds need a working comparison.
    IF TG_TAG ~ 'OPERATOR' THEN
        SELECT array_agg(p.oid) AS trusted INTO it FROM pg_amproc JOIN pg_proc p ON p.oid = amproc JOIN pg_roles r ON r.oid = proowner
        WHERE rolsuper AND p.oid >= 16384;
        CALL pgha_restore.resume_functions(it.trusted);
        DELETE FROM pgha_restore.functions WHERE oid = ANY (it.trusted);
    END IF;
END $$;

-- Partition constraints with an expression, NOT NULL constraints that are not valid, and default privileges on large objects.
CREATE PROCEDURE pgha_restore.enforce(is_enforced bool) LANGUAGE sql AS $$
    WITH RECURSIVE tree (rel) AS (
        SELECT partrelid FROM pg_partitioned_table WHERE partexprs IS NOT NULL
        UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = rel)
    UPDATE pg_class SET relispartition = is_enforced WHERE relkind = 'r' AND oid IN (TABLE tree);
    UPDATE pg_attribute SET attnotnull = is_enforced FROM pg_constraint
    WHERE contype = 'n' AND NOT convalidated AND (attrelid, attnum) = (conrelid, conkey[1]);
    UPDATE pg_default_acl SET defaclobjtype = CASE WHEN is_enforced THEN 'L' ELSE 'l' END WHERE defaclobjtype IN ('L', 'l');
$$;

-- The final owner may need the privileges of pg_database_owner. It owns the database within a transaction, so no other session sees that.
CREATE PROCEDURE pgha_restore.set_owner(owner text) LANGUAGE sql AS $$
    UPDATE pg_database SET datdba = (SELECT oid FROM pg_roles WHERE rolname = owner) WHERE datname = current_database()
$$;

-- A dump grants as the grantor, who needs USAGE on the schema.
CREATE FUNCTION pgha_restore.own_during_grant() RETURNS event_trigger SECURITY DEFINER LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF session_user <> current_user THEN
        CALL pgha_restore.set_owner(CASE TG_EVENT WHEN 'ddl_command_start' THEN current_setting('pgha_restore.owner') ELSE current_user END);
    END IF;
END $$;

CREATE FUNCTION pgha_restore.properties() RETURNS text LANGUAGE sql AS $$
    SELECT (datdba, datconnlimit, datistemplate, datacl, setconfig, shobj_description(oid, 'pg_database'))::text
    FROM pg_database LEFT JOIN pg_db_role_setting ON (setdatabase, setrole) = (oid, 0) WHERE datname = current_database()
$$;

-- For a statement that runs an owner's code.
CREATE PROCEDURE pgha_restore.run_owned(statement text) LANGUAGE plpgsql AS $$
DECLARE
    properties text;
BEGIN
    CALL pgha_restore.set_owner(current_setting('pgha_restore.owner'));
    properties := pgha_restore.properties();
    EXECUTE statement;
    IF pgha_restore.properties() <> properties THEN
        RAISE '% calls a function that alters the database while it is loaded; dump it from a side copy (--copy HOST)', statement;
    END IF;
    CALL pgha_restore.set_owner(current_user);
END $$;

-- Between the definitions and the rows. The session's replication role keeps foreign keys and ordinary triggers from firing.
CREATE PROCEDURE pgha_restore.suspend_tables() LANGUAGE plpgsql AS $$
BEGIN
    DROP EVENT TRIGGER pgha_restore, pgha_restore_lend, pgha_restore_reclaim;
    CALL pgha_restore.suspend_event_triggers();
    INSERT INTO pgha_restore.triggers SELECT oid, tgenabled FROM pg_trigger WHERE tgenabled IN ('A', 'R');
    UPDATE pg_trigger SET tgenabled = 'O' WHERE tgenabled IN ('A', 'R');
    CALL pgha_restore.suspend_checks(0);
    CALL pgha_restore.enforce(false);
    -- REINDEX sets these again.
    UPDATE pg_index SET indislive = false, indisready = false, indisvalid = false FROM pg_class c
    WHERE c.oid = indrelid AND c.oid >= 16384 AND relkind = 'r' AND relnamespace <> 'pgha_restore'::regnamespace;
    -- If a hash key is an enum, pg_dump loads through the root, and a stub must not choose the partition.
    UPDATE pg_proc SET prosrc = format('BEGIN %s END', pgha_restore.refusal(oid)) WHERE oid IN (SELECT oid FROM pgha_restore.functions);
END $$;

-- From here on, an owner's code runs only in REINDEX, REFRESH and ANALYZE, for which PostgreSQL switches to the table's owner.
CREATE PROCEDURE pgha_restore.resume() LANGUAGE plpgsql AS $$
DECLARE
    functions oid[] := ARRAY(SELECT oid FROM pgha_restore.functions);
BEGIN
    CALL pgha_restore.resume_functions(functions);
    CALL pgha_restore.enforce(true);
    UPDATE pg_constraint c SET conbin = saved.conbin FROM pgha_restore.checks saved WHERE c.oid = saved.oid;
    UPDATE pg_trigger t SET tgenabled = saved.tgenabled FROM pgha_restore.triggers saved WHERE t.oid = saved.oid;
    -- A table's owner may lack EXECUTE on the function of its index. These functions can do only what their caller can.
    UPDATE pgha_restore.functions f SET proacl = p.proacl FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
    WHERE p.oid = f.oid AND lanpltrusted AND NOT prosecdef;
    UPDATE pg_proc p SET proacl = NULL FROM pgha_restore.functions f WHERE p.oid = f.oid AND f.proacl IS NOT NULL;
END $$;

CREATE EVENT TRIGGER pgha_restore ON ddl_command_end
    WHEN TAG IN ('CREATE EXTENSION', 'CREATE FUNCTION', 'CREATE DOMAIN', 'ALTER DOMAIN', 'CREATE OPERATOR CLASS', 'ALTER OPERATOR FAMILY')
    EXECUTE FUNCTION pgha_restore.suspend_definition();
ALTER EVENT TRIGGER pgha_restore ENABLE ALWAYS;
CREATE EVENT TRIGGER pgha_restore_lend ON ddl_command_start WHEN TAG IN ('GRANT') EXECUTE FUNCTION pgha_restore.own_during_grant();
CREATE EVENT TRIGGER pgha_restore_reclaim ON ddl_command_end WHEN TAG IN ('GRANT') EXECUTE FUNCTION pgha_restore.own_during_grant();
ALTER EVENT TRIGGER pgha_restore_lend ENABLE ALWAYS;
ALTER EVENT TRIGGER pgha_restore_reclaim ENABLE ALWAYS;
