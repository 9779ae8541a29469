-- Takes every object named loopx_migrate_* out of LoopX's schema. LoopX's tables, their rows and the rights
-- on them stay. Triggers and policies go before their functions, and functions before the tables whose rows they take.
-- What somebody else built on one of them stops it.
DO $$
DECLARE
    statement text;
BEGIN
    FOR statement IN
        SELECT format('DROP TRIGGER %I ON %s', t.tgname, t.tgrelid::regclass)
            FROM pg_catalog.pg_trigger AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.tgrelid
            WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND NOT t.tgisinternal AND t.tgparentid = 0 AND starts_with(t.tgname::text, 'loopx_migrate_')
            ORDER BY c.relname <> 'authority_heads', c.relname, t.tgname
    LOOP
        EXECUTE statement;
    END LOOP;
    FOR statement IN
        SELECT format('DROP POLICY %I ON %s', p.polname, p.polrelid::regclass)
            FROM pg_catalog.pg_policy AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.polrelid
            WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND starts_with(p.polname::text, 'loopx_migrate_')
            ORDER BY c.relname, p.polname
    LOOP
        EXECUTE statement;
    END LOOP;
    FOR statement IN
        SELECT format('DROP FUNCTION %s', p.oid::regprocedure) FROM pg_catalog.pg_proc AS p
            WHERE p.pronamespace = to_regnamespace('loopx_control_plane') AND starts_with(p.proname::text, 'loopx_migrate_') ORDER BY p.proname
    LOOP
        EXECUTE statement;
    END LOOP;
    FOR statement IN
        SELECT format('DROP TABLE %s', c.oid::regclass) FROM pg_catalog.pg_class AS c
            WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind = 'r' AND starts_with(c.relname::text, 'loopx_migrate_') ORDER BY c.relname
    LOOP
        EXECUTE statement;
    END LOOP;
END $$;
