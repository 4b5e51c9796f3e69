-- Prints the statements that populate the materialized views. One reads more relations than each that it depends on.
WITH RECURSIVE reads (view, rel) AS (
    SELECT oid, oid FROM pg_class WHERE relkind = 'm'
    UNION SELECT view, refobjid FROM reads JOIN pg_rewrite r ON ev_class = rel AND ev_type = '1'
        JOIN pg_depend ON (classid, objid, refclassid) = (r.tableoid, r.oid, 'pg_class'::regclass))
SELECT format('CALL pgha_restore.run_owned(%L);', 'REFRESH MATERIALIZED VIEW ' || view::regclass)
FROM reads JOIN pg_class ON oid = rel
GROUP BY view HAVING bool_and(relispopulated) ORDER BY count(*), view;
