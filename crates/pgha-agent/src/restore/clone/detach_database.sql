-- Runs in each database of a clone. Every row of output is a sentence for the operator.

-- No coordinator knows the clone, so these would hold their locks forever.
SELECT format('rolled back the prepared transaction %L in %I', gid, database)
FROM pg_prepared_xacts WHERE database = current_database();
SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE database = current_database() \gexec

SELECT $$UPDATE cron.job SET active = false WHERE active
         RETURNING format('deactivated the pg_cron job %s in %I', jobid, current_database())$$
FROM pg_extension WHERE extname = 'pg_cron' \gexec

-- Its workers would take the source's slots, and dropping a subscription would drop them.
SELECT $$UPDATE pglogical.node_interface SET if_dsn = 'host=/nonexistent'$$,
       $$UPDATE pglogical.subscription SET sub_enabled = false
         RETURNING format('disabled the pglogical subscription %I in %I', sub_name, current_database())$$
FROM pg_extension WHERE extname = 'pglogical' \gexec

SELECT format('the foreign server %I in %I is unchanged from the source; check where it leads', srvname, current_database())
FROM pg_foreign_server ORDER BY srvname;
