-- Makes the stored generated columns ordinary ones if `kind` is empty, and generated again if it is `s`.
-- A dump then carries their values. Only their expressions depend internally on a column.
UPDATE pg_attribute SET attgenerated = :'kind' FROM pg_depend
WHERE (classid, refclassid, deptype) = ('pg_attrdef'::regclass, 'pg_class'::regclass, 'i')
    AND (attrelid, attnum) = (refobjid, refobjsubid) AND attgenerated IN ('', 's');
