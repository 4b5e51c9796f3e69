-- Follows in_use.sql. Prints the fingerprint of each collation.
SELECT format($query$
    SELECT jsonb_build_object('database', current_database(), 'collation', %1$L, 'indexes', %2$L::text[]) || to_jsonb(f)
    FROM (:fingerprint) AS f
    $query$, name, ARRAY(SELECT name FROM indexes WHERE collid = collations.oid ORDER BY indexrelid))
FROM collations ORDER BY oid
\gexec
