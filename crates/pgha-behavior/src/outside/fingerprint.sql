WITH characters AS (
    SELECT code, chr(code) AS c
    FROM generate_series(1, CASE
        WHEN getdatabaseencoding() = 'UTF8' THEN 65533
        WHEN pg_encoding_max_length(pg_char_to_encoding(getdatabaseencoding())) = 1 THEN 255
        ELSE 127 END) AS code
    -- Surrogates and private use.
    WHERE code NOT BETWEEN x'D800'::int AND x'F8FF'::int
), strings AS (
    SELECT c AS s FROM characters
    UNION ALL SELECT a.c || b.c FROM characters a, characters b WHERE a.code < 128 AND b.code < 128
    UNION ALL SELECT edge || c || edge FROM characters, unnest('{a,B,1}'::text[]) AS edge WHERE code < 2048
)
SELECT (SELECT md5(string_agg(s, ' ' ORDER BY s COLLATE :collation, s COLLATE "C")) FROM strings) AS "order",
    (SELECT md5(string_agg(lower(c COLLATE :collation) || upper(c COLLATE :collation), ' ' ORDER BY code))
        FROM characters
        -- The case pairs that Unicode 16 added would set Debian 13 apart for every database. amcheck finds rows with them.
        WHERE to_hex(code) <> ALL ('{19b,264,1c89,1c8a,a7cb,a7cc,a7cd,a7da,a7db,a7dc}')) AS "case"
