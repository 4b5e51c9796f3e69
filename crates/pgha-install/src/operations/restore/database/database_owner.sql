-- A database whose owner reaches the schema public only as pg_database_owner, and whose privileges have two grantors.
REVOKE ALL ON SCHEMA public FROM PUBLIC;
CREATE TABLE lent AS SELECT 1 AS n;
GRANT SELECT ON lent TO app WITH GRANT OPTION;
SET ROLE app;
GRANT SELECT ON lent TO other;
CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM public.lent); END';
CREATE MATERIALIZED VIEW m AS SELECT one();
CREATE TABLE t AS SELECT 1 AS n;
CREATE INDEX shifted ON t ((n + one()));
REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC, app;
GRANT CREATE ON DATABASE shop TO other WITH GRANT OPTION;
ALTER DATABASE shop IS_TEMPLATE true CONNECTION LIMIT 7;
ALTER DATABASE shop SET search_path = 'a "b''\', public;
ALTER ROLE app IN DATABASE shop SET work_mem = '7MB';
SET ROLE other;
GRANT CREATE ON DATABASE shop TO PUBLIC;
