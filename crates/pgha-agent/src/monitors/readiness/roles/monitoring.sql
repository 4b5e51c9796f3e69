-- Creates what `pghactl top` and the exporter need, unless it exists. The extension belongs in the database postgres only.
DO $$
BEGIN
    IF current_database() <> 'postgres' THEN
        RETURN;
    END IF;
    IF to_regrole('pgha_exporter') IS NULL THEN
        CREATE ROLE pgha_exporter LOGIN CONNECTION LIMIT 5 IN ROLE pg_monitor;
        ALTER ROLE pgha_exporter SET statement_timeout = '8s';
        -- Each scrape would log the errors of a collector that is older than the server.
        ALTER ROLE pgha_exporter SET log_min_messages = fatal;
    END IF;
    IF NOT has_database_privilege('pgha_exporter', 'postgres', 'CONNECT') THEN
        GRANT CONNECT ON DATABASE postgres TO pgha_exporter;
    END IF;
    IF current_setting('shared_preload_libraries') LIKE '%pg_stat_statements%'
        AND NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_stat_statements') THEN
        BEGIN
            CREATE EXTENSION pg_stat_statements SCHEMA public;
        EXCEPTION WHEN OTHERS THEN
            RAISE WARNING 'pgha cannot create the extension pg_stat_statements: %', SQLERRM;
        END;
    END IF;
END $$
