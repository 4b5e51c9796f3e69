-- Objects with an OID below 16384 come from initdb.
WITH RECURSIVE functions AS (
    SELECT p.*, lanname FROM pg_proc AS p JOIN pg_language AS l ON l.oid = prolang WHERE p.oid >= 16384
), modules (language, name, statement) AS (
    SELECT lanname, name[1], 'import ' || name[1]
    FROM functions, regexp_matches(prosrc, '(?:^|[;:])[ \t]*(?:from[ \t]+([\w.]+)[ \t]+import|import[ \t]+([\w., \t]+))', 'gn') AS line,
        regexp_matches(coalesce(line[1], line[2]), '(?:^|,)\s*([a-zA-Z_][\w.]*)', 'g') AS name
    WHERE lanname = 'plpython3u'
    UNION
    SELECT lanname, name[1], 'require ' || name[1]
    FROM functions, regexp_matches(prosrc, '(?:^|[;{])\s*(?:use|require)\s+([a-zA-Z]\w*(?:::\w+)*)', 'gn') AS name
    WHERE lanname = 'plperlu'
), configurations (oid) AS (
    SELECT oid FROM pg_ts_config
    WHERE oid >= 16384 OR cfgname = split_part(current_setting('default_text_search_config'), '.', -1)
    UNION SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_ts_config'::regclass AND objid >= 16384
    UNION SELECT oid FROM pg_ts_config WHERE cfgname IN (
        SELECT word[1] FROM functions, regexp_matches(prosrc, $$to_ts\w+\s*\(\s*'(?:\w+\.)?(\w+)'$$, 'gi') AS word)
), chains (root, depth, oid) AS (
    -- The dictionaries in use, and those that they name, as a thesaurus does. A built-in one may have other stop words.
    SELECT oid, 0, oid FROM pg_ts_dict
    WHERE oid >= 16384 OR oid IN (SELECT mapdict FROM pg_ts_config_map WHERE mapcfg IN (SELECT oid FROM configurations))
        OR substring(dictinitoption FROM $$stopwords = '(\w+)$$) || '_stem' <> dictname
    UNION ALL
    SELECT root, depth + 1, (SELECT sub.oid FROM pg_ts_dict AS sub JOIN pg_namespace AS n ON n.oid = sub.dictnamespace
        WHERE path IN (ARRAY[sub.dictname::text], ARRAY[nspname::text, sub.dictname::text]) ORDER BY 1 LIMIT 1)
    FROM chains JOIN pg_ts_dict USING (oid), substring(dictinitoption FROM $$\mdictionary = '([^']+)'$$) AS name,
        parse_ident(name, false) AS path
    WHERE name IS NOT NULL AND depth < 4
), dictionaries AS (
    SELECT concat_ws('.', current_database(), nspname, r.dictname) AS subject, depth, d.dictinitoption AS options,
        concat(
            (SELECT string_agg(format('CREATE FUNCTION %s%s(%s) RETURNS internal LANGUAGE %I AS %s; ', role, depth,
                    oidvectortypes(proargtypes), lanname, concat_ws(', ', quote_literal(probin), quote_literal(prosrc))), '' ORDER BY role)
                FROM (VALUES ('init', tmplinit::oid), ('lexize', tmpllexize::oid)) AS roles (role, oid)
                    JOIN pg_proc USING (oid) JOIN pg_language AS l ON l.oid = prolang),
            format('CREATE TEXT SEARCH TEMPLATE t%s (lexize = lexize%1$s', depth),
            CASE WHEN tmplinit::oid <> 0 THEN ', init = init' || depth END,
            format('); CREATE TEXT SEARCH DICTIONARY d%s (template = t%1$s', depth),
            ', ' || regexp_replace(d.dictinitoption, $$\mdictionary = '[^']+'$$, format('dictionary = %L', 'd' || depth + 1)),
            '); ') AS definition
    FROM chains JOIN pg_ts_dict AS d USING (oid) JOIN pg_ts_template AS t ON t.oid = d.dicttemplate
        JOIN pg_ts_dict AS r ON r.oid = root JOIN pg_namespace AS n ON n.oid = r.dictnamespace
), collations AS (
    -- initdb imports every locale of the host. Only those count that an object uses, or that a user has created.
    SELECT collprovider, collcollate, collctype, coalesce(j ->> 'colllocale', j ->> 'colliculocale') AS locale,
        j ->> 'collicurules' AS rules
    FROM pg_collation AS c, to_jsonb(c) AS j
    WHERE (oid >= 16384 AND collnamespace <> 'pg_catalog'::regnamespace
            OR oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)
            OR collname IN (SELECT word[1] FROM functions, regexp_matches(prosrc, 'collate\s+(?:\w+\.)?"([^"]+)"', 'gi') AS word))
        AND (collprovider = 'i' OR collprovider = 'c' AND NOT ARRAY[collcollate, collctype]::text[] <@ '{C,POSIX}')
), trees (tree) AS (
    SELECT adbin::text FROM pg_attrdef UNION ALL SELECT conbin::text FROM pg_constraint
    UNION ALL SELECT concat(indexprs, indpred) FROM pg_index UNION ALL SELECT partexprs::text FROM pg_partitioned_table
    UNION ALL SELECT concat(polqual, polwithcheck) FROM pg_policy UNION ALL SELECT tgqual::text FROM pg_trigger
    UNION ALL SELECT ev_action::text FROM pg_rewrite WHERE oid >= 16384 UNION ALL SELECT prosqlbody::text FROM functions
), literals (text) AS (
    -- Those near a conversion of time. Deparsing an expression would lock its table, so this decodes the bytes of its constants.
    SELECT (SELECT string_agg(chr(byte::int), '' ORDER BY n) FROM string_to_table(bytes[1], ' ') WITH ORDINALITY AS b (byte, n))
    FROM trees, regexp_matches(tree, ':consttype (?:25|1043) [^[}]*\[ (?:\S+ ){4}([1-9]\d*(?: [1-9]\d*)*) \]', 'g') AS bytes
    WHERE tree ~ (SELECT ':funcid (' || string_agg(oid::text, '|') || ') ' FROM pg_proc
        WHERE proname IN ('timezone', 'make_timestamptz') OR proname LIKE 'date\_%' AND pronargs = 3)
    UNION
    SELECT literal[1] FROM functions, regexp_matches(prosrc, $$[' ]([\w/+-]+)(?=')$$, 'g') AS literal
    WHERE prosrc ~* 'time\s*zone|timestamptz'
    UNION
    SELECT option_value FROM functions, pg_options_to_table(proconfig) WHERE option_name ILIKE 'timezone'
), servers AS (
    SELECT current_database() || '.' || srvname AS subject,
        fdwvalidator::regproc::text ~ '(postgres|postgresql|dblink)_fdw_validator$' AS is_libpq,
        (SELECT coalesce(jsonb_object_agg(option_name, option_value), '{}')
            FROM pg_options_to_table(fdwoptions || srvoptions || umoptions)) AS options,
        m.oid IS NOT NULL AND row_number() OVER (PARTITION BY s.oid ORDER BY m.oid) <= 10 AS logs_in,
        -- Any user may set the files in a mapping of another wrapper.
        rolsuper AND (fdwname = 'postgres_fdw' OR coalesce(umoptions::text, '') !~ 'ssl') AS is_trusted
    FROM pg_foreign_server AS s JOIN pg_foreign_data_wrapper AS w ON w.oid = srvfdw
        JOIN pg_roles AS r ON r.oid = srvowner LEFT JOIN pg_user_mapping AS m ON umserver = s.oid
), scripts (kind, subject, script) AS (
    SELECT 'library', regexp_replace(probin, '^\$libdir/|\.so$', '', 'g'), format('LOAD %L; DO %L', probin, format($$
        DECLARE symbol text;
        BEGIN FOREACH symbol IN ARRAY %2$L::text[] LOOP BEGIN
            EXECUTE format('CREATE OR REPLACE FUNCTION f() RETURNS void LANGUAGE c AS %%L, %%L', %1$L, symbol);
            INSERT INTO facts VALUES ('function ' || symbol, '');
        EXCEPTION WHEN undefined_function THEN NULL; END; END LOOP; END$$, probin, array_agg(DISTINCT prosrc)))
    FROM functions WHERE lanname = 'c' GROUP BY probin
    UNION
    SELECT 'extension', extname, format('DO %L', format($$BEGIN PERFORM FROM pg_available_extensions WHERE name = %L;
        IF NOT FOUND THEN RAISE undefined_file USING MESSAGE = 'it has no control file'; END IF;
        INSERT INTO facts SELECT 'version ' || %2$L, '' FROM pg_available_extensions WHERE name = %1$L
            AND (default_version = %2$L OR %2$L IN (SELECT source FROM pg_extension_update_paths(%1$L))); END$$, extname, extversion))
    FROM pg_extension WHERE oid >= 16384
    UNION
    SELECT 'module', language || '.' || name, format('CREATE EXTENSION %I; DO %L LANGUAGE %1$I', language, statement) FROM modules
    UNION
    SELECT 'dictionary', subject, string_agg(definition, '' ORDER BY depth DESC) || $$SELECT ts_lexize('d0', 'word')$$
    FROM dictionaries GROUP BY subject
    UNION
    SELECT 'collation', collcollate, format('SET lc_time = %L; SET lc_time = %L', collcollate, collctype)
    FROM collations WHERE collprovider = 'c'
), found (kind, subject, target) AS (
    SELECT kind, subject, jsonb_build_object('probe', jsonb_build_object('Script', script)) FROM scripts
    UNION
    SELECT 'dictionary', subject, jsonb_build_object('dictionary', option[2])
    FROM dictionaries, regexp_matches(options, $$(\w+) = '?(\w+)$$, 'g') AS option WHERE option[1] NOT IN ('language', 'dictionary')
    UNION
    SELECT 'collation', coalesce(locale, collcollate), jsonb_build_object('collation', CASE collprovider
        WHEN 'c' THEN format('lc_collate = %L, lc_ctype = %L', collcollate, collctype)
        ELSE concat(format('provider = icu, locale = %L', locale), ', rules = ' || quote_literal(rules)) END)
    FROM collations
    UNION
    SELECT 'timezone', name, jsonb_build_object('timezone', name) FROM pg_timezone_names
    WHERE EXISTS (SELECT FROM literals) AND lower(name) IN (SELECT lower(text) FROM literals)
    UNION
    SELECT 'foreign_server', subject, jsonb_build_object(CASE WHEN is_libpq THEN 'connection' ELSE 'foreign' END,
        jsonb_build_object('options', options, 'is_used', logs_in, 'is_trusted', is_trusted))
    FROM servers
    UNION
    -- Its connection strings are not in the catalogs.
    SELECT 'extension', extname, '{"connection": {"options": {}, "is_used": false, "is_trusted": true}}'
    FROM pg_extension WHERE extname = 'dblink'
    UNION
    SELECT 'foreign_table', concat_ws('.', current_database(), nspname, relname),
        jsonb_build_object('foreign', jsonb_build_object('options', jsonb_build_object(option_name, option_value), 'is_trusted', false))
    FROM pg_foreign_table JOIN pg_class AS c ON c.oid = ftrelid JOIN pg_namespace AS n ON n.oid = relnamespace,
        pg_options_to_table(ftoptions)
    WHERE option_name = 'program' OR option_value LIKE '/%'
)
SELECT to_json(found) FROM found;
