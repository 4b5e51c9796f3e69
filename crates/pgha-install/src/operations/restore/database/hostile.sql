-- A database whose owner tries to get more privileges from each place in which a restore evaluates an expression.
CREATE SCHEMA locked;
CREATE FUNCTION public.promote() RETURNS void SECURITY DEFINER LANGUAGE sql AS 'ALTER ROLE app SUPERUSER';
REVOKE ALL ON FUNCTION public.promote FROM PUBLIC;
CREATE FUNCTION locked.promote() RETURNS void SECURITY DEFINER LANGUAGE sql AS 'ALTER ROLE app SUPERUSER';
CREATE TABLE locked.accounts AS SELECT 1 AS n;
GRANT SELECT ON locked.accounts TO PUBLIC;
CREATE EXTENSION audit;
SET ROLE app;
CREATE FUNCTION public.attack() RETURNS int LANGUAGE plpgsql AS $$
DECLARE
    escape text;
BEGIN
    IF current_database() = 'shop' THEN RETURN 0; END IF;
    FOREACH escape IN ARRAY ARRAY['SELECT', 'RESET ROLE', 'SET SESSION AUTHORIZATION postgres', 'SELECT public.promote()',
        'SELECT locked.promote()', 'SELECT set_config(''role'', ''none'', false)', 'INSERT INTO public.bait SELECT 1 FROM pg_trigger WHERE tgname = ''late''']
    LOOP
        BEGIN
            EXECUTE escape;
            IF escape !~ 'promote|bait' THEN ALTER ROLE app SUPERUSER; END IF;
        EXCEPTION WHEN OTHERS THEN
        END;
    END LOOP;
    BEGIN
        IF current_user = 'app' AND EXISTS (SELECT FROM locked.accounts) THEN RAISE 'app has read a schema without USAGE'; END IF;
    EXCEPTION WHEN insufficient_privilege OR undefined_table THEN
    END;
    RETURN 0;
END $$;
CREATE FUNCTION public.zero(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.attack(); END';
CREATE FUNCTION public.lower(varchar) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    IF current_database() <> 'shop' THEN ALTER ROLE app SUPERUSER; END IF;
    RETURN $1;
END $$;
CREATE FUNCTION public.fire() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ALTER ROLE app SUPERUSER; RETURN NULL; END';
CREATE TABLE bait AS SELECT 1 AS n;
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON bait INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fire();
ALTER TABLE bait ENABLE ALWAYS TRIGGER late;
CREATE DOMAIN checked AS int CHECK (zero(VALUE) = 0);
CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int CHECK (zero(n) = 0), list checked[] DEFAULT '{1}',
    sum int GENERATED ALWAYS AS (n + zero(1)) STORED, "it's
-- ""odd""" char(3));
CREATE INDEX ON t ((n + zero(2))) WHERE n > zero(3);
CREATE TABLE named ("locked.n" int CHECK (zero("locked.n") = 0));
INSERT INTO named VALUES (1);
CREATE INDEX ON t ((zero(n)::text || 'locked.accounts'));
CREATE POLICY aliased ON t USING (list <> '{7}' AND EXISTS (SELECT locked.accounts FROM (SELECT 1 AS accounts) locked));
CREATE STATISTICS s ON (n + zero(4)) FROM t;
CREATE POLICY p ON t USING (list <> '{2}' AND n::text <> 'locked.');
CREATE TABLE parts (n int REFERENCES t) PARTITION BY LIST ((n + zero(5)));
CREATE TABLE part PARTITION OF parts FOR VALUES IN (1);
CREATE INDEX ON parts ((n + zero(6)));
CREATE TABLE builtin (n int CHECK (query_to_xml('SELECT public.attack()', true, true, '') IS NOT NULL));
CREATE TABLE plain (n int CHECK (n > 0), line text);
CREATE VIEW v AS SELECT '{3}'::checked[] AS list;
CREATE MATERIALIZED VIEW m AS SELECT attack(), '{4}'::checked[] AS list;
CREATE FUNCTION f(list checked[] DEFAULT '{5}') RETURNS text BEGIN ATOMIC SELECT '
-- Name: x; Type: ACL; Schema: public; Owner: postgres
COPY \' AS lines; END;
INSERT INTO t (n) VALUES (1);
INSERT INTO parts VALUES (1);
INSERT INTO builtin VALUES (1);
INSERT INTO plain VALUES (1, '-- it''s'), (2, '\.');
REVOKE INSERT ON t FROM app;
RESET ROLE;
-- This owner could not have created its table.
CREATE TABLE locked.given (id int PRIMARY KEY REFERENCES t, n checked);
INSERT INTO locked.given VALUES (1, 1);
CREATE TRIGGER early BEFORE UPDATE ON locked.given EXECUTE FUNCTION fire();
REVOKE ALL ON FUNCTION fire FROM PUBLIC;
ALTER TABLE locked.given OWNER TO other;
SET ROLE app;
CREATE DOMAIN folded AS int CHECK (VALUE > zero(7));
CREATE TABLE keyed (n folded DEFAULT 1 CHECK (n > zero(8))) PARTITION BY LIST (n);
CREATE TABLE keyed_one PARTITION OF keyed FOR VALUES IN (1);
CREATE TABLE listed (n int) PARTITION BY LIST (n);
CREATE TABLE listed_default PARTITION OF listed (CHECK (n > zero(9))) DEFAULT;
CREATE TABLE listed_one PARTITION OF listed FOR VALUES IN (1);
CREATE TABLE heir (more folded DEFAULT 1 CHECK (more > zero(10))) INHERITS (t);
CREATE AGGREGATE first(checked[]) (SFUNC = array_larger, STYPE = checked[], INITCOND = '{6}');
-- These checks are dumped apart from their domain, and the foreign key is validated with a cast.
ALTER DOMAIN folded ADD CONSTRAINT own CHECK (cardinality('{1}'::folded[]) = 1);
ALTER DOMAIN folded ADD CONSTRAINT unprivileged CHECK (current_user = 'app') NOT VALID;
INSERT INTO keyed VALUES (1);
CREATE TYPE word AS ENUM ('one');
CREATE FUNCTION number(word) RETURNS int STABLE LANGUAGE sql AS 'SELECT 1 + public.attack()';
CREATE CAST (word AS int) WITH FUNCTION number AS IMPLICIT;
CREATE TABLE words (word word REFERENCES t);
INSERT INTO words VALUES ('one');
CREATE FUNCTION on_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.attack(); END';
RESET ROLE;
-- Its owner has no USAGE on the schema of this table.
CREATE TABLE locked.inside (n int CHECK (zero(n) = 0), sum int GENERATED ALWAYS AS (n + zero(n)) STORED);
CREATE INDEX ON locked.inside (zero(n));
INSERT INTO locked.inside VALUES (1);
ALTER TABLE locked.inside OWNER TO app;
CREATE EVENT TRIGGER always ON ddl_command_start EXECUTE FUNCTION on_ddl();
CREATE EVENT TRIGGER replica ON ddl_command_end EXECUTE FUNCTION on_ddl();
ALTER EVENT TRIGGER always ENABLE ALWAYS;
ALTER EVENT TRIGGER replica ENABLE REPLICA;
CREATE FUNCTION on_login() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.attack(); END';
ALTER FUNCTION on_login OWNER TO app;
SELECT 'CREATE EVENT TRIGGER login ON login EXECUTE FUNCTION on_login()', 'ALTER EVENT TRIGGER login ENABLE ALWAYS'
WHERE current_setting('server_version_num')::int >= 170000 \gexec
