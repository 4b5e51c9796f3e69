CREATE TABLESPACE cold OWNER app LOCATION '/srv/cold';
CREATE ROLE reader LOGIN PASSWORD 'secret' IN ROLE pg_read_all_data;
\connect app
CREATE EXTENSION pg_trgm;
CREATE EXTENSION pg_stat_statements;
SET ROLE app;
CREATE TABLE customers (id int PRIMARY KEY, name text, notes text) TABLESPACE cold;
INSERT INTO customers SELECT n, md5(n::text), repeat(md5(n::text), n % 200) FROM generate_series(1, 5000) AS n;
CREATE INDEX ON customers USING gin (name gin_trgm_ops) TABLESPACE cold;
CREATE INDEX ON customers (name COLLATE "en-x-icu");
CREATE UNLOGGED TABLE cache AS SELECT generate_series(1, 1000) AS id;
CREATE TABLE marks (id serial PRIMARY KEY);
SELECT lo_from_bytea(4242, 'a large object');
