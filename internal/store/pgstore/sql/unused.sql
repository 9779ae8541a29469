-- A fence keeps old writers out, also where its Goal was set aside, and the quarantine holds rows that are nowhere else.
DO $$
DECLARE
    candidates bigint;
    fenced bigint;
    aside bigint;
BEGIN
    IF to_regclass('loopx_control_plane.loopx_migrate_fences') IS NULL THEN
        RETURN;
    END IF;
    SELECT count(*) FILTER (WHERE f.state = 'candidate'), count(*) FILTER (WHERE f.state NOT IN ('open', 'candidate'))
        INTO candidates, fenced FROM loopx_control_plane.loopx_migrate_fences AS f;
    SELECT count(*) INTO aside FROM loopx_control_plane.loopx_migrate_quarantine AS q WHERE q.restored_at IS NULL;
    IF candidates + fenced + aside > 0 THEN
        RAISE EXCEPTION 'loopx_migrate_in_use:it would remove %', concat_ws(' and ',
            'the fences that keep writers out of Goals that have left or are frozen (' || nullif(fenced, 0) || ')',
            'the fences of copies that await promotion (' || nullif(candidates, 0) || ')',
            'the histories that rollbacks and aborts have quarantined (' || nullif(aside, 0) || ')')
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
END $$;
