-- Of a batch of relations from OID $1 on, the tables with a counter that has reached half of its threshold for autovacuum
-- (`relation_needs_vacanalyze`, autovacuum.c). It locks none of them.
WITH batch AS MATERIALIZED (
    SELECT oid, relkind, relpersistence, reltoastrelid, reloptions, reltuples FROM pg_class WHERE oid >= $1 ORDER BY oid LIMIT 10000
),
counted AS MATERIALIZED (
    SELECT batch.oid AS main, id, reloptions, reltuples, pg_stat_get_dead_tuples(id) AS dead,
           pg_stat_get_ins_since_vacuum(id) AS inserted,
           CASE WHEN id = batch.oid AND id <> 'pg_statistic'::regclass THEN pg_stat_get_mod_since_analyze(id) ELSE 0 END AS modified
      FROM batch, LATERAL (VALUES (oid), (reltoastrelid)) AS part (id)
     WHERE relkind IN ('r', 'm') AND relpersistence <> 't' AND id <> 0
),
-- A TOAST table without options of its own has those of its table.
configured AS MATERIALIZED (
    SELECT main, id, dead, inserted, modified, greatest(coalesce(toast.reltuples, counted.reltuples), 0) AS tuples,
           CASE WHEN coalesce(toast.reloptions, counted.reloptions) IS NOT NULL THEN (
               SELECT jsonb_object_agg(option_name, option_value) FROM pg_options_to_table(coalesce(toast.reloptions, counted.reloptions))
           ) END AS own
      FROM counted LEFT JOIN LATERAL (SELECT reloptions, reltuples FROM pg_class WHERE oid = id AND id <> main OFFSET 0) AS toast ON true
     WHERE dead + inserted + modified > 0
),
thresholds AS MATERIALIZED (
    SELECT *, coalesce((own ->> 'autovacuum_enabled')::bool, true) AS is_enabled,
           least({vacuum_threshold} + {vacuum_scale_factor} * tuples, nullif({vacuum_max_threshold}, -1)) AS max_dead,
           nullif({vacuum_insert_threshold}, -1) + {vacuum_insert_scale_factor} * tuples AS max_inserted,
           {analyze_threshold} + {analyze_scale_factor} * tuples AS max_modified
      FROM configured
),
near AS (
    SELECT main::bigint AS table, id <> main AS is_toast, is_enabled,
           CASE WHEN dead * 2 > max_dead THEN dead ELSE 0 END AS dead,
           CASE WHEN inserted * 2 > max_inserted THEN inserted ELSE 0 END AS inserted,
           CASE WHEN modified * 2 > max_modified THEN modified ELSE 0 END AS modified,
           dead > max_dead OR (inserted > max_inserted) IS TRUE OR modified > max_modified AS is_due,
           CASE WHEN dead > greatest(2 * max_dead, 10000) THEN json_build_object(
               'vacuums', pg_stat_get_vacuum_count(id) + pg_stat_get_autovacuum_count(id),
               -- A name in no encoding could make the whole query fail.
               'name', CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN main::text ELSE main::regclass::text END) END AS bloated
      FROM thresholds WHERE dead * 2 > max_dead OR inserted * 2 > max_inserted OR modified * 2 > max_modified
)
SELECT json_build_object('era', $2, 'tables', ARRAY(SELECT near FROM near),
                         'next', (SELECT max(oid)::bigint + 1 FROM batch HAVING count(*) = 10000))
