-- The script of an extension that records DDL in a table whose rows are dumped, and calls a function that an owner can overload.
CREATE TABLE ddl_log (tag text);
SELECT pg_extension_config_dump('ddl_log', '');
CREATE FUNCTION log_ddl() RETURNS event_trigger SECURITY DEFINER SET search_path = public LANGUAGE plpgsql AS $$
BEGIN
    IF TG_TAG <> 'CREATE EXTENSION' THEN EXECUTE 'INSERT INTO ddl_log VALUES (lower($1))' USING TG_TAG::varchar; END IF;
END $$;
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION log_ddl();
ALTER EVENT TRIGGER audit ENABLE ALWAYS;
