-- Replaces the rows of the live tables with the staged ones, and prints a line for each.

-- What would disturb the load despite session_replication_role, with the lock that turning it off takes.
CREATE VIEW pgha_restore.obstacle (part, mode, disable, enable) AS
SELECT part, mode, format('ALTER TABLE ONLY %s DISABLE %s %I', part, kind, name),
    format('ALTER TABLE ONLY %s ENABLE %s %s %I', part, CASE enabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, kind, name)
FROM pgha_restore.part JOIN (
    SELECT tgrelid, 'TRIGGER', tgname, tgenabled, 'EXCLUSIVE' FROM pg_trigger
    UNION ALL SELECT ev_class, 'RULE', rulename, ev_enabled, 'ACCESS EXCLUSIVE' FROM pg_rewrite
) hook (rel, kind, name, enabled, mode) ON rel = part AND enabled IN ('A', 'R')
UNION SELECT oid::regclass, 'ACCESS EXCLUSIVE', format('ALTER TABLE ONLY %s NO FORCE ROW LEVEL SECURITY', oid::regclass),
    format('ALTER TABLE ONLY %s FORCE ROW LEVEL SECURITY', oid::regclass)
FROM pg_class WHERE relforcerowsecurity AND oid IN (
    SELECT live FROM pgha_restore.target
    UNION SELECT unnest(ARRAY[child, parent]) FROM pgha_restore.foreign_key
    UNION SELECT child::regclass FROM pgha_restore.dropped_key)
-- A NOT VALID check tolerates old rows, but not their insertion. A partition that has validated it would forget that.
UNION SELECT part, 'ACCESS EXCLUSIVE', format('ALTER TABLE %s DROP CONSTRAINT %I', part, conname),
    format('CALL pgha_restore.as_owner(%L, %L)', part, format('ALTER TABLE %s ADD CONSTRAINT %I %s; COMMENT ON CONSTRAINT %2$I ON %1$s IS %4$L',
        part, conname, pg_get_constraintdef(c.oid), obj_description(c.oid, 'pg_constraint')))
FROM pgha_restore.part JOIN pg_constraint c ON conrelid = part
WHERE contype = 'c' AND NOT convalidated AND coninhcount = 0
    AND NOT EXISTS (SELECT FROM pg_constraint WHERE conname = c.conname AND coninhcount > 0 AND convalidated);

-- Deferrable unique and exclusion constraints are enforced by triggers, which do not fire. REINDEX checks them.
CREATE VIEW pgha_restore.deferrable_index AS
SELECT part, indexrelid::regclass AS name, relkind FROM pgha_restore.part JOIN pg_index ON indrelid = part
JOIN pg_class c ON c.oid = indexrelid WHERE NOT indimmediate;

-- Each table gets its strongest lock at once: an upgrade deadlocks with a transaction that reads and then writes.
-- EXCLUSIVE admits readers. It also holds up the foreign key checks of other tables, so those need no lock.
CREATE VIEW pgha_restore.needed_lock AS
SELECT rel, min(mode) AS mode FROM (
    SELECT name::regclass, 'EXCLUSIVE' FROM pgha_restore.source
    UNION SELECT child::regclass, 'EXCLUSIVE' FROM pgha_restore.dropped_key
    UNION SELECT part, mode FROM pgha_restore.obstacle
    UNION SELECT part, 'ACCESS EXCLUSIVE' FROM pgha_restore.deferrable_index
) needed (rel, mode) GROUP BY rel;

-- Applications lock the tables in an order of their own. Before a wait can count as a deadlock, this releases all
-- locks and starts again with the table that it was waiting for. The last attempt waits as long as it may.
CREATE PROCEDURE pgha_restore.lock() LANGUAGE plpgsql AS $$
DECLARE
    attempts CONSTANT int := 10;
    timeout CONSTANT text := current_setting('lock_timeout');
    brief CONSTANT text := (SELECT least(setting::int / 2 + 1, 500) FROM pg_settings WHERE name = 'deadlock_timeout');
    contended regclass[] := '{}';
    is_brief bool;
    it record;
BEGIN
    FOR attempt IN 1..attempts LOOP
        is_brief := false;
        BEGIN
            FOR it IN SELECT * FROM pgha_restore.needed_lock ORDER BY array_position(contended, rel), rel LOOP
                PERFORM set_config('lock_timeout', CASE WHEN is_brief THEN brief ELSE timeout END, true);
                EXECUTE format('LOCK %s IN %s MODE', pgha_restore.scan(it.rel), it.mode);
                is_brief := attempt < attempts;
            END LOOP;
            PERFORM set_config('lock_timeout', timeout, true);
            RETURN;
        EXCEPTION WHEN lock_not_available THEN
            EXIT WHEN NOT is_brief;
            contended := it.rel || contended;
        END;
    END LOOP;
    RAISE '% is still locked after % (by %); run again when these transactions have ended', it.rel, timeout, (
        SELECT string_agg(DISTINCT coalesce('PID ' || pid, 'a prepared transaction'), ', ') FROM pg_locks
        WHERE granted AND pid IS DISTINCT FROM pg_backend_pid()
            AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
            AND (relation = it.rel OR relation IN (SELECT relid FROM pg_partition_tree(it.rel))));
END $$;

-- Turns the obstacles off, and returns the statements that turn them on again.
CREATE FUNCTION pgha_restore.suspend() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    it record;
BEGIN
    FOR it IN TABLE pgha_restore.obstacle LOOP
        EXECUTE it.disable;
        RETURN NEXT it.enable;
    END LOOP;
    -- The owner of an append-only table may have revoked its own privileges.
    FOR it IN
        SELECT live, role, privilege FROM pgha_restore.target, unnest('{SELECT,INSERT,DELETE}'::text[]) privilege
        WHERE NOT has_table_privilege(role, live, privilege)
            -- REVOKE would also remove the grants on columns.
            AND CASE privilege WHEN 'DELETE' THEN true ELSE NOT has_any_column_privilege(role, live, privilege) END
    LOOP
        EXECUTE format('GRANT %s ON %s TO %s', it.privilege, it.live, it.role);
        RETURN NEXT format('REVOKE %s ON %s FROM %s', it.privilege, it.live, it.role);
    END LOOP;
END $$;

CREATE PROCEDURE pgha_restore.check_foreign_key(key_id oid) LANGUAGE plpgsql AS $$
DECLARE
    k pg_constraint := (SELECT c FROM pg_constraint c WHERE oid = key_id);
    list record;
BEGIN
    SELECT string_agg(quote_ident(p.attname), ', ') AS parent, string_agg(format('c.%I', c.attname), ', ') AS child,
        string_agg(format('p.%I OPERATOR(%s.%s) c.%I %s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
            'COLLATE ' || nullif(p.attcollation, 0)::regcollation), ' AND ') AS matches
    INTO list FROM unnest(k.conkey, k.confkey, k.conpfeqop) AS pair (child, parent, equality)
    JOIN pg_attribute c ON (c.attrelid, c.attnum) = (k.conrelid, child)
    JOIN pg_attribute p ON (p.attrelid, p.attnum) = (k.confrelid, parent)
    JOIN pg_operator o ON o.oid = equality;
    -- The owner of the referencing table need not be allowed to read the referenced one.
    EXECUTE format('CREATE VIEW pgha_restore.keys AS SELECT %s FROM %s; ALTER VIEW pgha_restore.keys OWNER TO %s; '
        'GRANT SELECT ON pgha_restore.keys TO %s',
        list.parent, pgha_restore.scan(k.confrelid), pgha_restore.owner(k.confrelid), pgha_restore.owner(k.conrelid));
    CALL pgha_restore.as_owner(k.conrelid, format(
        'RESET search_path; SELECT pgha_restore.fail(pg_catalog.format(%L, %L, %L, count(*), min(ROW(%4$s)::text))) FROM %5$s c '
        'WHERE pg_catalog.num_nonnulls(%4$s) >= %6$s AND NOT EXISTS (SELECT FROM pgha_restore.keys p WHERE %7$s) HAVING count(*) > 0',
        'foreign key %I would be violated: %s lacks the keys of %s row(s), such as %s; restore both tables, or omit --replace',
        k.conname, k.confrelid::regclass, list.child, pgha_restore.scan(k.conrelid),
        CASE k.confmatchtype WHEN 'f' THEN 1 ELSE cardinality(k.conkey) END, list.matches));
    DROP VIEW pgha_restore.keys;
END $$;

CREATE PROCEDURE pgha_restore.check_large_objects() LANGUAGE plpgsql AS $$
DECLARE
    it record;
    missing text;
BEGIN
    FOR it IN
        SELECT live, staging, m.name, m.number
        FROM pgha_restore.target t, pgha_restore.column_map(t.id, live) m, pgha_restore.old_column c
        WHERE (c.id, c.number) = (t.id, m.number) AND is_large_object
    LOOP
        EXECUTE format('SELECT min(c%1$s) FROM %2$s WHERE c%1$s <> ''0'' '
            'AND NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = c%1$s::oid)', it.number, it.staging) INTO missing;
        IF missing IS NOT NULL THEN
            RAISE '%: column % refers to large object %, which is gone; import it from the side copy, or omit --replace',
                it.live, it.name, missing;
        END IF;
    END LOOP;
END $$;

-- A sequence never moves back, because its later values may be in use elsewhere.
CREATE PROCEDURE pgha_restore.advance_sequences() LANGUAGE plpgsql AS $$
DECLARE
    it record;
BEGIN
    FOR it IN
        SELECT seqrelid::regclass AS name, seqincrement, c.last_value
        FROM pgha_restore.target t, pgha_restore.column_map(t.id, live) m, pgha_restore.old_column c, pg_sequence
        WHERE (c.id, c.number) = (t.id, m.number) AND c.last_value BETWEEN seqmin AND seqmax AND (was_dropped OR NOT seqcycle)
            AND seqrelid = ANY (pg_get_serial_sequence(t.name, m.name)::regclass::oid || ARRAY(
                SELECT refobjid FROM pg_attribute JOIN pg_attrdef d ON (adrelid, adnum) = (attrelid, attnum)
                JOIN pg_depend ON (classid, objid) = ('pg_attrdef'::regclass, d.oid)
                WHERE attrelid = live AND attname = m.name))
    LOOP
        CONTINUE WHEN (pg_sequence_last_value(it.name)::numeric - it.last_value) * it.seqincrement >= 0;
        -- This blocks nextval, and makes setval part of the transaction.
        EXECUTE format('ALTER SEQUENCE %s INCREMENT %s', it.name, it.seqincrement);
        EXECUTE format('SELECT setval($1, $2) FROM %s WHERE (last_value::numeric - $2) * $3 <= 0', it.name)
        USING it.name, it.last_value, it.seqincrement;
    END LOOP;
END $$;

CREATE FUNCTION pgha_restore.replace() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    it record;
    resume text[];
BEGIN
    CALL pgha_restore.check_large_objects();
    CALL pgha_restore.lock();
    -- The tables may have changed during the transfer.
    PERFORM pgha_restore.fail(why) FROM pgha_restore.refusals(true) why;
    resume := ARRAY(SELECT pgha_restore.suspend());
    -- TRUNCATE would refuse incoming foreign keys, block readers, and show an empty table to older snapshots.
    FOR it IN SELECT live FROM pgha_restore.target WHERE NOT was_dropped LOOP
        CALL pgha_restore.as_owner(it.live, 'RESET search_path; DELETE FROM ' || pgha_restore.scan(it.live));
    END LOOP;
    FOR it IN SELECT id, staging, live FROM pgha_restore.target ORDER BY name LOOP
        RETURN NEXT pgha_restore.load(it.id, it.staging, it.live);
    END LOOP;
    FOR it IN SELECT * FROM pgha_restore.deferrable_index WHERE relkind = 'i' LOOP
        CALL pgha_restore.as_owner(it.part, format('RESET search_path; REINDEX INDEX %s', it.name));
    END LOOP;
    FOR it IN SELECT oid FROM pgha_restore.foreign_key WHERE convalidated ORDER BY conname LOOP
        CALL pgha_restore.check_foreign_key(it.oid);
    END LOOP;
    FOR it IN TABLE pgha_restore.dropped_key LOOP
        CALL pgha_restore.as_owner(it.child, format('RESET search_path; ALTER TABLE %s ADD CONSTRAINT %I %s', it.child, it.name, it.definition));
    END LOOP;
    EXECUTE array_to_string(resume, ';');
    CALL pgha_restore.advance_sequences();
    FOR it IN SELECT name FROM pgha_restore.stale_view ORDER BY depth LOOP
        CALL pgha_restore.as_owner(it.name, format(
            'RESET search_path; RESET TimeZone; RESET DateStyle; RESET IntervalStyle; RESET lc_monetary; '
            'RESET extra_float_digits; RESET bytea_output; REFRESH MATERIALIZED VIEW %s', it.name));
    END LOOP;
END $$;

SELECT pgha_restore.replace();
