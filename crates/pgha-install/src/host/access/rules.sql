-- A row for each `Reported`. to_jsonb() reads the columns that only some versions have.
WITH rules AS (
    SELECT r.type, r.database, r.user_name, r.address, r.netmask, r.auth_method, r.line_number,
        (to_jsonb(r) ->> 'rule_number')::int AS number,
        coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')) AS file
    FROM pg_hba_file_rules AS r
), files AS MATERIALIZED (
    -- Comments need not be valid UTF-8. The escapes double each backslash.
    SELECT file, string_to_array(encode(pg_read_binary_file(file), 'escape'), E'\n') AS lines
    FROM (SELECT DISTINCT file FROM rules) AS named
)
SELECT jsonb_strip_nulls(jsonb_build_object(
    'place', concat(file, ':', line_number), 'kind', type, 'databases', database, 'users', user_name,
    'address', address, 'netmask', netmask, 'method', auth_method, 'is_included', file <> current_setting('hba_file'),
    -- Comments and the values of secret options stay on the host, and so does an invalid line.
    'text', (SELECT convert_from(decode(string_agg(
            coalesce(substring(translate(token[1], '"', '') FROM '^(?:ldapbindpasswd|radiussecrets)='), token[1]),
            ' ' ORDER BY n), 'escape'), 'UTF8')
        FROM regexp_matches(line, '(?:"[^"]*(?:"|$)|[^\s",#])+,?|#.*', 'g') WITH ORDINALITY AS t (token, n)
        WHERE token[1] !~ '^#' AND type IS NOT NULL)))
FROM rules JOIN files USING (file),
    -- A backslash at its end continues a line.
    regexp_replace(substring(array_to_string(lines[line_number:line_number + 100], E'\n') FROM '^(?:[^\n]*\\\\\r?\n)*[^\n]*'),
        '\\\\\r?\n', '', 'g') AS line
-- The lines with which an adoption admits the new hosts are pgha's own.
WHERE line !~ ' # pgha adopt\s*$'
ORDER BY number, line_number;
