-- The routines that `script.rs` calls for the entries of a dump that can run an owner's code.

-- The owner in an entry's heading, which may go on with a tablespace and has no line breaks.
CREATE FUNCTION pgha_restore.role(heading text) RETURNS regrole LANGUAGE plpgsql AS $$
DECLARE
    found_roles oid[] := ARRAY(SELECT oid FROM pg_roles, translate(rolname, E'\n\r', '  ') AS shown
        WHERE heading = shown COLLATE "C" OR starts_with(heading, shown || '; Tablespace: '));
BEGIN
    IF cardinality(found_roles) <> 1 THEN
        RAISE 'the owner "%" is not exactly one role: create or rename the role, and run again', heading;
    END IF;
    RETURN found_roles[1];
END $$;

CREATE FUNCTION pgha_restore.is_superuser(role oid) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT rolsuper FROM pg_roles WHERE oid = role
$$;

-- Until its privileges are restored, PUBLIC could call each SECURITY DEFINER function.
CREATE TABLE pgha_restore.closed (routine oid);

CREATE PROCEDURE pgha_restore.close_routines() LANGUAGE plpgsql AS $$
DECLARE
    it regprocedure;
BEGIN
    FOR it IN INSERT INTO pgha_restore.closed SELECT oid FROM pg_proc WHERE oid >= 16384 AND prosecdef AND proacl IS NULL RETURNING routine LOOP
        EXECUTE format('REVOKE EXECUTE ON ROUTINE %s FROM PUBLIC', it);
    END LOOP;
END $$;

CREATE PROCEDURE pgha_restore.open_routines() LANGUAGE plpgsql AS $$
DECLARE
    it regprocedure;
BEGIN
    FOR it IN DELETE FROM pgha_restore.closed RETURNING routine LOOP
        EXECUTE format('GRANT EXECUTE ON ROUTINE %s TO PUBLIC', it);
    END LOOP;
END $$;

-- Whether the statements may need a schema. Once tables have rows, an owner must not get one by writing its name in a constant,
-- a column's name or an alias.
CREATE FUNCTION pgha_restore.needs(kind text, statements text, schema name) RETURNS bool LANGUAGE sql AS $$
    SELECT CASE
        WHEN current_setting('pgha_restore.has_rows', true) IS DISTINCT FROM 'on' THEN strpos(statements, quote_ident(schema) || '.') > 0
        -- These have no subqueries, and so no aliases.
        WHEN kind ~ '^(TABLE DATA|INDEX|TRIGGER|STATISTICS)|CONSTRAINT$' THEN quote_ident(schema) || '.' IN (
            SELECT word[1] FROM regexp_matches(statements, $r$'[^']*'|(?:(?:"[^"]*")+|\w+)\.?$r$, 'g') word)
        ELSE false END
$$;

-- What the statements may need and the owner lacks, because a superuser has created the object or privileges have changed since.
CREATE FUNCTION pgha_restore.missing(kind text, home oid, owner oid, statements text) RETURNS SETOF text
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY SELECT format('USAGE ON SCHEMA %I', nspname) FROM pg_namespace
    WHERE CASE WHEN NOT has_schema_privilege(owner, oid, 'USAGE') THEN oid = home OR pgha_restore.needs(kind, statements, nspname) END
    UNION ALL SELECT format('CREATE ON SCHEMA %s', home::regnamespace) WHERE NOT has_schema_privilege(owner, home, 'CREATE')
    UNION ALL SELECT format('CREATE ON TABLESPACE %I', spcname) FROM pg_tablespace
    WHERE spcname = current_setting('default_tablespace') AND NOT has_tablespace_privilege(owner, oid, 'CREATE')
    UNION ALL SELECT format('USAGE ON FOREIGN SERVER %I', srvname) FROM pg_foreign_server
    WHERE kind = 'FOREIGN TABLE' AND strpos(statements, 'SERVER ' || quote_ident(srvname)) > 0 AND NOT has_server_privilege(owner, oid, 'USAGE')
    UNION ALL SELECT format('EXECUTE ON FUNCTION %s', oid::regprocedure) FROM pg_proc
    WHERE kind = 'TRIGGER' AND prorettype = 'trigger'::regtype AND NOT has_function_privilege(owner, oid, 'EXECUTE')
        AND strpos(statements, format('FUNCTION %s(', oid::regproc)) > 0
    -- These can do only what their caller can.
    UNION ALL SELECT format('EXECUTE ON FUNCTION %s', p.oid::regprocedure) FROM pg_proc p JOIN pg_language l ON l.oid = prolang
    WHERE kind IN ('TABLE DATA', 'INDEX', 'CONSTRAINT') AND p.oid >= 16384 AND prokind = 'f' AND lanpltrusted AND NOT prosecdef
        AND proacl IS NOT NULL AND NOT has_function_privilege(owner, p.oid, 'EXECUTE')
        AND CASE WHEN kind = 'TABLE DATA' THEN EXISTS (SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid)
            AND classid IN ('pg_constraint'::regclass, 'pg_attrdef'::regclass)) ELSE strpos(statements, quote_ident(proname) || '(') > 0 END
    UNION ALL SELECT format('%s ON %s', privilege, rel) FROM (
        VALUES ('FK CONSTRAINT', 'REFERENCES', 'REFERENCES'), ('TABLE DATA', 'INSERT', '^INSERT INTO'),
            ('TRIGGER', 'TRIGGER', ' ON')) need (entry, privilege, keyword),
        to_regclass(CASE WHEN entry = kind THEN substring(statements, keyword || ' ((?:\w+|(?:"[^"]*")+)\.(?:\w+|(?:"[^"]*")+))') END) named,
        LATERAL (SELECT named UNION SELECT relid FROM pg_partition_tree(named)) tree (rel)
    -- Revoking a loan would also revoke the privileges on columns.
    WHERE NOT CASE privilege WHEN 'TRIGGER' THEN has_table_privilege(owner, rel, privilege) ELSE has_any_column_privilege(owner, rel, privilege) END;
END $$;

-- Runs an entry as its owner, who has the missing privileges for that time.
CREATE PROCEDURE pgha_restore.confine(kind text, name text, home oid, owner regrole, statements text) LANGUAGE plpgsql AS $$
DECLARE
    loans text[] := ARRAY(SELECT pgha_restore.missing(kind, home, owner, statements));
    -- The loan of a schema must not expose these.
    hidden regprocedure[] := ARRAY(SELECT oid FROM pg_proc
        WHERE oid >= 16384 AND prosecdef AND proowner <> owner AND prorettype <> 'trigger'::regtype
            AND format('USAGE ON SCHEMA %s', pronamespace::regnamespace) = ANY (loans) AND has_function_privilege('public', oid, 'EXECUTE'));
    foreign_home oid := CASE WHEN NOT has_schema_privilege(owner, home, 'CREATE') THEN home END;
    is_creation bool := kind ~ 'TABLE$|VIEW|DOMAIN|FUNCTION|PROCEDURE|AGGREGATE|STATISTICS|GRAPH';
    loan text;
    routine regprocedure;
BEGIN
    FOREACH loan IN ARRAY loans LOOP
        EXECUTE format('GRANT %s TO %s', loan, owner);
    END LOOP;
    FOREACH routine IN ARRAY hidden LOOP
        EXECUTE format('REVOKE EXECUTE ON ROUTINE %s FROM PUBLIC', routine);
    END LOOP;
    CALL pgha_restore.as_role(owner, format('%s %s, loaded as %s', lower(kind), name, owner), statements);
    FOREACH loan IN ARRAY loans LOOP
        EXECUTE format('REVOKE %s FROM %s', loan, owner);
    END LOOP;
    FOREACH routine IN ARRAY hidden LOOP
        EXECUTE format('GRANT EXECUTE ON ROUTINE %s TO PUBLIC', routine);
    END LOOP;
    IF is_creation::int < (SELECT count(DISTINCT (classid, objid)) FROM pg_depend
        WHERE refclassid = 'pg_namespace'::regclass AND refobjid = foreign_home AND age(xmin) <= 0)
    THEN
        RAISE '% %: a function of % has created objects in the schema %, where that role may not; inspect it in a side copy',
            lower(kind), name, owner, home::regnamespace;
    END IF;
END $$;

-- Whether the input of a type runs no owner's code. That of a domain runs its constraints, also inside another type.
CREATE FUNCTION pgha_restore.is_plain(type oid) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT CASE
        WHEN typtype = 'd' THEN pgha_restore.is_plain(typbasetype)
            AND NOT EXISTS (SELECT FROM pg_constraint WHERE contypid = type AND NOT pgha_restore.is_inert(conbin))
        WHEN typelem <> 0 THEN pgha_restore.is_plain(typelem)
        ELSE typtype IN ('b', 'e') OR oid < 16384 AND typtype <> 'c' END
        FROM pg_type WHERE oid = type);
END $$;

-- Whether an expression calls only immutable functions that are built in.
CREATE FUNCTION pgha_restore.is_inert(expression pg_node_tree) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN expression::text !~ '\{(COERCETODOMAIN |COERCEVIAIO|ROWCOMPAREEXPR|MINMAXEXPR|JSON|XML)' AND NOT EXISTS (
        SELECT FROM regexp_matches(expression::text, ':(?:op)?funcid (\d+)', 'g') call LEFT JOIN pg_proc ON oid = call[1]::oid
        WHERE (oid < 16384 AND provolatile = 'i') IS NOT true);
END $$;

-- Whether a partition is attached by columns of plain types, and the tables that this validates have only inert constraints.
CREATE FUNCTION pgha_restore.is_inert_attachment(parent regclass, child regclass) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT bool_and(NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND NOT pgha_restore.is_inert(conbin))
        AND NOT EXISTS (SELECT FROM pg_partitioned_table, unnest(partattrs) key LEFT JOIN pg_attribute ON (attrelid, attnum) = (rel, key)
            WHERE partrelid = rel AND pgha_restore.is_plain(atttypid) IS NOT true))
        FROM (SELECT pg_partition_ancestors(parent) UNION SELECT child UNION SELECT relid FROM pg_partition_tree(child)
            UNION SELECT relid FROM pg_partitioned_table, pg_partition_tree(partdefid) WHERE partrelid = parent) involved (rel));
END $$;

-- Whether a definition may evaluate an owner's code. These kinds rarely do, and can need more than their owner can borrow:
-- a language or parameter for superusers, or the ownership of another table.
CREATE FUNCTION pgha_restore.evaluates(kind text, statements text) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    code text := regexp_replace(statements, $r$'[^']*'|"[^"]*"$r$, '''', 'g');
    -- Only built-in types have no schema.
    has_constant bool := code ~ $r$'::[\w']+\.$r$;
    tables regclass[];
BEGIN
    IF kind = 'TABLE ATTACH' THEN
        tables := regexp_match(statements,
            format('^\s*ALTER TABLE ONLY (%s\.%1$s) ATTACH PARTITION (%1$s\.%1$s) ', '(?:\w+|(?:"[^"]*")+)'));
        RETURN pgha_restore.is_inert_attachment(tables[1], tables[2]) IS NOT true OR tables IS NULL;
    END IF;
    RETURN CASE
        WHEN kind IN ('DEFAULT', 'FUNCTION', 'POLICY', 'PROCEDURE', 'PUBLICATION TABLE', 'RULE', 'STATISTICS') THEN has_constant
        WHEN kind = 'TABLE' THEN has_constant OR code ~ 'GENERATED ALWAYS AS \(|PARTITION BY'
        WHEN kind = 'AGGREGATE' THEN code ~ 'INITCOND'
        ELSE true END;
END $$;

-- A definition runs the constraints of domains to parse constants, immutable functions to simplify expressions, and casts to
-- validate foreign keys. While the database has none of these, the superuser can run it, and needs no loans.
CREATE PROCEDURE pgha_restore.define(kind text, name text, schema text, heading text, statements text) LANGUAGE plpgsql AS $$
BEGIN
    IF pgha_restore.evaluates(kind, statements)
        AND (EXISTS (SELECT FROM pg_constraint WHERE contypid >= 16384 AND NOT pgha_restore.is_inert(conbin)) OR EXISTS (
            SELECT FROM pg_proc p JOIN pg_language l ON l.oid = prolang
            WHERE p.oid >= 16384 AND lanname NOT IN ('c', 'internal') AND proowner IN (SELECT oid FROM pg_roles WHERE NOT rolsuper)
                AND (provolatile = 'i' OR p.oid IN (SELECT castfunc FROM pg_cast))))
    THEN
        CALL pgha_restore.confine(kind, name, to_regnamespace(quote_ident(schema)), pgha_restore.role(heading), statements);
    ELSE
        EXECUTE statements;
    END IF;
    IF kind IN ('FUNCTION', 'PROCEDURE') AND strpos(statements, 'SECURITY DEFINER') > 0 THEN
        CALL pgha_restore.close_routines();
    END IF;
END $$;

-- The statements that load a table, given those of the dump. COPY cannot run in the sandbox, so if it could run an owner's code,
-- it fills a staging table instead.
CREATE FUNCTION pgha_restore.copy(heading text, statement text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    words text[] := ARRAY(SELECT word[1] FROM regexp_matches(statement, '(?:"[^"]*")+|\w+', 'g') word);
    rel regclass := words[2] || '.' || words[3];
    columns text[] := words[4:cardinality(words) - 2];
    owner regrole := pgha_restore.role(heading);
    list record;
BEGIN
    PERFORM set_config('pgha_restore.has_rows', 'on', false);
    IF pgha_restore.is_superuser(owner) OR (
        SELECT relkind = 'r' AND NOT relhasindex AND NOT relhastriggers
            AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND contype = 'c' AND NOT pgha_restore.is_inert(conbin))
            AND NOT EXISTS (SELECT FROM pg_partition_ancestors(rel) JOIN pg_partitioned_table ON partrelid = relid
                WHERE NOT pgha_restore.is_inert(partexprs))
            AND NOT EXISTS (SELECT FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
                WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
                    AND NOT (pgha_restore.is_plain(atttypid) AND (quote_ident(attname) = ANY (columns) OR pgha_restore.is_inert(adbin))))
        FROM pg_class WHERE oid = rel)
    THEN
        RETURN NEXT statement;
        RETURN;
    END IF;
    -- The casts have no length, because an explicit cast would truncate.
    SELECT string_agg(format('c%s %s', n, CASE WHEN pgha_restore.is_plain(atttypid) THEN type ELSE 'text' END), ', ' ORDER BY n) AS staged,
        string_agg(format('c%s::%s', n, type), ', ' ORDER BY n) AS casts
    INTO list FROM unnest(columns) WITH ORDINALITY listed (name, n)
    JOIN pg_attribute ON attrelid = rel AND quote_ident(attname) = name, format_type(atttypid, -1) type;
    RETURN QUERY VALUES
        (format('CREATE UNLOGGED TABLE pgha_restore.staging (%s); GRANT SELECT ON pgha_restore.staging TO %s', list.staged, owner)),
        ('COPY pgha_restore.staging FROM STDIN'),
        (format('CALL pgha_restore.confine(''TABLE DATA'', %L, NULL, %L, %L); DROP TABLE pgha_restore.staging', rel, owner,
            format('INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM pgha_restore.staging',
                rel, '(' || nullif(array_to_string(columns, ', '), '') || ')', list.casts)));
END $$;
