-- The session's replication role does not stop these event triggers.
DO $$
DECLARE
    always oid[] := ARRAY(SELECT oid FROM pg_event_trigger WHERE evtenabled = 'A');
    replica oid[] := ARRAY(SELECT oid FROM pg_event_trigger WHERE evtenabled = 'R');
BEGIN
    UPDATE pg_event_trigger SET evtenabled = 'O' WHERE oid = ANY (always || replica);
    DROP EXTENSION pg_cron CASCADE;
    UPDATE pg_event_trigger SET evtenabled = CASE WHEN oid = ANY (always) THEN 'A' ELSE 'R' END WHERE oid = ANY (always || replica);
END $$;
