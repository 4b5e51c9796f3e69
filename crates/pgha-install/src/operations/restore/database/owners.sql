-- Objects whose owners could not have created them, and others that need their owners' code.
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * $1';
ALTER FUNCTION twice OWNER TO app;
CREATE DOMAIN even AS int CHECK (twice(VALUE / 2) = VALUE);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE mood AS ENUM ('calm');

CREATE FUNCTION quiet(word text DEFAULT 'a') RETURNS mood LEAKPROOF SET log_statement = none LANGUAGE sql AS $$SELECT 'calm'::public.mood$$;
ALTER FUNCTION quiet OWNER TO app;
CREATE AGGREGATE gather(anynonarray) (SFUNC = array_agg_transfn, STYPE = internal, FINALFUNC = array_agg_finalfn, FINALFUNC_EXTRA);
ALTER AGGREGATE gather(anynonarray) OWNER TO app;

CREATE TABLE events (id positive PRIMARY KEY CHECK (id < 99), n even) PARTITION BY RANGE (id);
CREATE TABLE "first events" PARTITION OF events FOR VALUES FROM (1) TO (10);
CREATE TABLE default_events PARTITION OF events DEFAULT;
CREATE TABLE base (id int PRIMARY KEY, code char(3) DEFAULT 'a', bits bit(2), bytes bytea, n even);
CREATE TABLE heir () INHERITS (base);
CREATE STATISTICS pairs ON id, code FROM base;
ALTER TABLE events ADD FOREIGN KEY (n) REFERENCES base;
INSERT INTO base VALUES (2, 'ab', '10', '\x00ff', 2);
INSERT INTO events VALUES (1, 2), (11, 2);
ALTER TABLE events OWNER TO app;
ALTER TABLE base OWNER TO app;
ALTER TABLE "first events" OWNER TO other;
ALTER TABLE heir OWNER TO other;
ALTER STATISTICS pairs OWNER TO other;

CREATE FUNCTION private(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
REVOKE ALL ON FUNCTION private FROM PUBLIC;
CREATE TABLE child (id int REFERENCES base CHECK (private(id) > 0));
CREATE INDEX ON child (private(id));
INSERT INTO child VALUES (2);
GRANT REFERENCES (id) ON base TO other;
ALTER TABLE child OWNER TO other;

CREATE SCHEMA closed;
CREATE TABLE closed.log (id int);
CREATE TABLE mixed (n even CHECK ('closed.log'::regclass IS NOT NULL), sum int GENERATED ALWAYS AS (twice(n)) STORED);
CREATE TABLE mixed_heir (list even[] DEFAULT '{2}') INHERITS (mixed);
CREATE POLICY logged ON mixed USING ('{2}'::even[] <> '{}' AND EXISTS (SELECT FROM closed.log));
CREATE RULE logged AS ON DELETE TO mixed WHERE '{2}'::even[] <> '{}' DO INSERT INTO closed.log VALUES (1);
INSERT INTO mixed VALUES (2);
INSERT INTO mixed_heir VALUES (4);
ALTER TABLE mixed ADD CHECK (n > 8) NOT VALID;
ALTER TABLE mixed OWNER TO app;
ALTER TABLE mixed_heir OWNER TO other;

CREATE FUNCTION inlined(int) RETURNS int LANGUAGE sql AS 'SELECT $1 + 1';
CREATE UNIQUE INDEX ON child (inlined(id));
CREATE DOMAIN required AS int NOT NULL;
CREATE FUNCTION lowest() RETURNS required IMMUTABLE LANGUAGE sql RETURN 0;
CREATE INDEX ON child (id) WHERE id > lowest();
CREATE TABLE shards (n int) PARTITION BY LIST ((n % twice(1)));
CREATE TABLE odd PARTITION OF shards FOR VALUES IN (1);
CREATE INDEX ON shards (twice(n));
INSERT INTO shards VALUES (3);
ALTER TABLE shards OWNER TO app;
ALTER TABLE odd OWNER TO other;

CREATE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT btint4cmp($1, $2)';
CREATE OPERATOR CLASS compared FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 compare(int, int);
CREATE TYPE span AS RANGE (SUBTYPE = int, SUBTYPE_OPCLASS = compared);
CREATE TABLE spans AS SELECT span(1, 2);

CREATE MATERIALIZED VIEW source AS SELECT id FROM child;
CREATE VIEW middle AS TABLE source;
CREATE MATERIALIZED VIEW derived AS TABLE middle;
CREATE MATERIALIZED VIEW unpopulated AS TABLE derived WITH NO DATA;

ALTER DATABASE shop SET lc_monetary = 'POSIX';
ALTER DATABASE shop SET lock_timeout = '10min';
CREATE MATERIALIZED VIEW settings AS SELECT current_setting('lc_monetary') AS money, current_setting('lock_timeout') AS wait;

CREATE PUBLICATION everything FOR ALL TABLES;

SELECT lo_from_bytea(7, 'private');
SELECT 'ALTER DEFAULT PRIVILEGES GRANT SELECT ON LARGE OBJECTS TO other' WHERE current_setting('server_version_num')::int >= 180000 \gexec
