-- Objects of loopx-migrate beside LoopX's: seals, fences, quarantine. All names
-- begin with loopx_migrate_. Functions run as their owner with a fixed search_path.

CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_fences (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    state text DEFAULT 'open' NOT NULL,
    fence_id text DEFAULT '' NOT NULL,
    changed_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    CONSTRAINT loopx_migrate_fences_pkey PRIMARY KEY (tenant_id, goal_id),
    CONSTRAINT loopx_migrate_fences_state_check CHECK (
        state IN ('open', 'fenced', 'candidate') AND (state = 'open') = (fence_id = ''))
);
-- Who leads a Goal here: one runtime root, by its id and by a name for people. Each change raises
-- the epoch and names the step that made it, as that root had written it down before.
ALTER TABLE loopx_control_plane.loopx_migrate_fences
    ADD COLUMN IF NOT EXISTS lead text DEFAULT '' NOT NULL,
    ADD COLUMN IF NOT EXISTS lead_name text DEFAULT '' NOT NULL,
    ADD COLUMN IF NOT EXISTS epoch bigint DEFAULT 0 NOT NULL,
    ADD COLUMN IF NOT EXISTS step text DEFAULT '' NOT NULL;

-- Where this database lies, and which identities it had before it was given its present one. A copy that
-- was restored from a dump says the same and lies elsewhere.
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_home (
    singleton boolean DEFAULT true NOT NULL PRIMARY KEY CHECK (singleton),
    place text NOT NULL
);
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_identities (
    store_identity text NOT NULL PRIMARY KEY,
    rotated_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL
);

CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_seals (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    cursor bigint NOT NULL,
    provider_revision bigint NOT NULL,
    operation_id text NOT NULL,
    committed_at timestamp with time zone NOT NULL,
    projection_sha256 bytea NOT NULL,
    events_sha256 bytea[] NOT NULL,
    receipts_sha256 bytea[] NOT NULL,
    head_updated_at timestamp with time zone,
    made_by text NOT NULL,
    seal bytea NOT NULL,
    CONSTRAINT loopx_migrate_seals_pkey PRIMARY KEY (tenant_id, goal_id, cursor)
);

CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine (
    quarantine_id text NOT NULL,
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    fence_id text NOT NULL,
    state text NOT NULL,
    moved_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    restored_at timestamp with time zone,
    CONSTRAINT loopx_migrate_quarantine_pkey PRIMARY KEY (quarantine_id)
);
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine_heads
    (quarantine_id text NOT NULL, LIKE loopx_control_plane.authority_heads, PRIMARY KEY (quarantine_id));
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine_commits
    (quarantine_id text NOT NULL, LIKE loopx_control_plane.authority_commits, PRIMARY KEY (quarantine_id, cursor));
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine_events
    (quarantine_id text NOT NULL, LIKE loopx_control_plane.authority_events, PRIMARY KEY (quarantine_id, cursor, event_index));
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine_receipts
    (quarantine_id text NOT NULL, LIKE loopx_control_plane.authority_receipts, PRIMARY KEY (quarantine_id, cursor, receipt_index));
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_quarantine_seals
    (quarantine_id text NOT NULL, LIKE loopx_control_plane.loopx_migrate_seals, PRIMARY KEY (quarantine_id, cursor));

-- Row-level security here is enabled but not forced: the owner's trigger functions
-- must see the fence of a row whatever tenant the session has set, or an unset tenant
-- would look like an open fence.
DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['fences', 'seals', 'quarantine', 'quarantine_heads', 'quarantine_commits',
                                'quarantine_events', 'quarantine_receipts', 'quarantine_seals'] LOOP
        name := 'loopx_migrate_' || name;
        EXECUTE format('ALTER TABLE loopx_control_plane.%I ENABLE ROW LEVEL SECURITY', name);
        EXECUTE format('DROP POLICY IF EXISTS %I ON loopx_control_plane.%I', name || '_tenant_scope', name);
        EXECUTE format('CREATE POLICY %I ON loopx_control_plane.%I
            USING (tenant_id = current_setting(''loopx.tenant_id'', TRUE))
            WITH CHECK (tenant_id = current_setting(''loopx.tenant_id'', TRUE))', name || '_tenant_scope', name);
        PERFORM loopx_control_plane.loopx_migrate_hold(name);
    END LOOP;
END $$;

-- The fence. It runs after the row is written, and so after the foreign key's check has
-- locked the head row: every writer, and whoever engages a fence, locks head before fence.
-- FOR SHARE waits for a fence that is being engaged; under REPEATABLE READ the updated row
-- is then a serialization failure, under READ COMMITTED it is read as it is now.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_gate()
RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    tenant text;
    goal text;
    now_state text;
    now_id text;
BEGIN
    FOR round IN 1..2 LOOP
        IF TG_OP = 'INSERT' OR TG_OP = 'UPDATE' AND round = 1 THEN
            tenant := NEW.tenant_id;
            goal := NEW.goal_id;
        ELSE
            tenant := OLD.tenant_id;
            goal := OLD.goal_id;
        END IF;
        SELECT f.state, f.fence_id INTO now_state, now_id FROM loopx_control_plane.loopx_migrate_fences AS f
            WHERE f.tenant_id = tenant AND f.goal_id = goal FOR SHARE;
        IF NOT FOUND THEN
            INSERT INTO loopx_control_plane.loopx_migrate_fences (tenant_id, goal_id) VALUES (tenant, goal)
                ON CONFLICT ON CONSTRAINT loopx_migrate_fences_pkey DO NOTHING;
            SELECT f.state, f.fence_id INTO STRICT now_state, now_id FROM loopx_control_plane.loopx_migrate_fences AS f
                WHERE f.tenant_id = tenant AND f.goal_id = goal FOR SHARE;
        END IF;
        IF now_state <> 'open' AND (now_id IS DISTINCT FROM current_setting('loopx_migrate.pass', TRUE)
            OR NOT has_function_privilege(session_user, 'loopx_control_plane.loopx_migrate_turn(text, text, text, text, text, text, bigint, text)', 'EXECUTE')) THEN
            RAISE EXCEPTION 'loopx_migrate_fence:%', now_id USING ERRCODE = 'object_not_in_prerequisite_state';
        END IF;
        -- A row that moves from one Goal to another must pass both fences.
        EXIT WHEN TG_OP <> 'UPDATE' OR OLD.tenant_id = NEW.tenant_id AND OLD.goal_id = NEW.goal_id;
    END LOOP;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_gate_all()
RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    fence text;
BEGIN
    SELECT f.fence_id INTO fence FROM loopx_control_plane.loopx_migrate_fences AS f
        WHERE f.state <> 'open' ORDER BY f.fence_id LIMIT 1;
    IF FOUND THEN
        RAISE EXCEPTION 'loopx_migrate_fence:%', fence USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    RETURN NULL;
END $$;

-- A seal is SHA-256 over
--   previous seal (32) | cursor | provider_revision (8 each) | SHA-256 of operation_id | committed_at (8) |
--   SHA-256 of projection::text, or of delta::text and projection_digest where a row has these | number of events (4) | SHA-256 of each | number of receipts (4) |
--   SHA-256 of each | head_updated_at (8, only where the head moved to this cursor)
-- in PostgreSQL's binary forms. Before the first stands SHA-256 over
--   'loopx_migrate_seal_v1' | SHA-256 of tenant_id | SHA-256 of goal_id.
-- A seal that exists is never replaced.
-- One plan serves a session: to plan for each commit would take longer than to seal it. The tables may be
-- empty when it is made, and a plan that reads them whole would be cheap then.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_seal_rows(
    tenant text, goal text, after bigint, through bigint, moved_at timestamp with time zone, maker text)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
    row record;
    previous bytea;
    next bigint := after + 1;
    made loopx_control_plane.loopx_migrate_seals[];
BEGIN
    SELECT s.seal INTO previous FROM loopx_control_plane.loopx_migrate_seals AS s
        WHERE s.tenant_id = tenant AND s.goal_id = goal AND s.cursor = after;
    IF NOT FOUND AND after > 0 THEN
        RETURN; -- a row before has no seal yet: the chain goes on when that one is adopted
    ELSIF NOT FOUND THEN
        previous := sha256(convert_to('loopx_migrate_seal_v1', 'UTF8')
            || sha256(convert_to(tenant, 'UTF8')) || sha256(convert_to(goal, 'UTF8')));
    END IF;
    FOR row IN
        SELECT c.cursor, c.provider_revision, c.operation_id, c.committed_at, c.digest AS projection,
            e.digests AS events, r.digests AS receipts, c.moved, s.seal AS stands,
            int8send(c.cursor) || int8send(c.provider_revision) || sha256(convert_to(c.operation_id, 'UTF8'))
                || timestamptz_send(c.committed_at) || c.digest || int4send(cardinality(e.digests)) || e.joined
                || int4send(cardinality(r.digests)) || r.joined || coalesce(timestamptz_send(c.moved), '') AS sealed
        FROM (SELECT c.cursor, c.provider_revision, c.operation_id, c.committed_at, CASE WHEN c.cursor = through THEN moved_at END AS moved,
                sha256(convert_to(CASE WHEN c.projection IS NOT NULL THEN c.projection::text
                    ELSE coalesce(nullif(to_jsonb(c) -> 'delta', 'null')::text, '') || coalesce(to_jsonb(c) ->> 'projection_digest', '') END, 'UTF8')) AS digest
            FROM loopx_control_plane.authority_commits AS c
            WHERE c.tenant_id = tenant AND c.goal_id = goal AND c.cursor > after AND c.cursor <= through
            ORDER BY c.cursor OFFSET 0) AS c -- OFFSET 0: the digest is computed once a row
        CROSS JOIN LATERAL (SELECT coalesce(array_agg(d.digest), '{}') AS digests, coalesce(string_agg(d.digest, ''), '') AS joined
            FROM (SELECT sha256(convert_to(e.event::text, 'UTF8')) AS digest FROM loopx_control_plane.authority_events AS e
                WHERE e.tenant_id = tenant AND e.goal_id = goal AND e.cursor = c.cursor ORDER BY e.event_index) AS d) AS e
        CROSS JOIN LATERAL (SELECT coalesce(array_agg(d.digest), '{}') AS digests, coalesce(string_agg(d.digest, ''), '') AS joined
            FROM (SELECT sha256(convert_to(r.receipt::text, 'UTF8')) AS digest FROM loopx_control_plane.authority_receipts AS r
                WHERE r.tenant_id = tenant AND r.goal_id = goal AND r.cursor = c.cursor ORDER BY r.receipt_index) AS d) AS r
        LEFT JOIN LATERAL (SELECT x.seal FROM loopx_control_plane.loopx_migrate_seals AS x
            WHERE x.tenant_id = tenant AND x.goal_id = goal AND x.cursor = c.cursor LIMIT 1) AS s ON TRUE
        ORDER BY c.cursor
    LOOP
        EXIT WHEN row.cursor <> next;
        next := next + 1;
        previous := coalesce(row.stands, sha256(previous || row.sealed));
        CONTINUE WHEN row.stands IS NOT NULL; -- a seal that exists is never replaced
        IF cardinality(made) = 1000 THEN
            INSERT INTO loopx_control_plane.loopx_migrate_seals SELECT (m).* FROM unnest(made) AS m;
            made := '{}';
        END IF;
        made := made || ROW(tenant, goal, row.cursor, row.provider_revision, row.operation_id, row.committed_at, row.projection,
            row.events, row.receipts, row.moved, maker, previous)::loopx_control_plane.loopx_migrate_seals;
    END LOOP;
    INSERT INTO loopx_control_plane.loopx_migrate_seals SELECT (m).* FROM unnest(made) AS m;
END $$;

CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_seal()
RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NEW.cursor > OLD.cursor THEN
        IF OLD.cursor = 0 AND NEW.cursor >= 100 THEN
            -- PostgreSQL checks the foreign key of each event and receipt with the index on operation ids, and so reads
            -- the whole Goal each time, until statistics tell it that a Goal has many rows.
            ANALYZE (SKIP_LOCKED) loopx_control_plane.authority_commits (tenant_id, goal_id, cursor, operation_id);
        END IF;
        BEGIN
            PERFORM loopx_control_plane.loopx_migrate_seal_rows(NEW.tenant_id, NEW.goal_id, OLD.cursor, NEW.cursor,
                NEW.updated_at, CASE WHEN coalesce(current_setting('loopx_migrate.pass', TRUE), '') = '' THEN 'commit' ELSE 'import' END);
        EXCEPTION
            WHEN serialization_failure OR deadlock_detected OR lock_not_available THEN RAISE;
            WHEN OTHERS THEN NULL; -- LoopX has a format that cannot be sealed: its agents go on, and an audit says which row has no seal
        END;
    END IF;
    RETURN NULL;
END $$;

-- Seals the rows that have no seal, as they stand, and returns the head's cursor. A seal that
-- exists is never replaced.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_adopt(tenant text, goal text)
RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    head record;
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_admit(tenant);
    PERFORM loopx_control_plane.loopx_migrate_at_home();
    SELECT h.cursor, h.updated_at INTO head FROM loopx_control_plane.authority_heads AS h
        WHERE h.tenant_id = tenant AND h.goal_id = goal FOR UPDATE;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    PERFORM loopx_control_plane.loopx_migrate_seal_rows(tenant, goal,
        (SELECT coalesce(max(s.cursor), 0) FROM loopx_control_plane.loopx_migrate_seals AS s WHERE s.tenant_id = tenant AND s.goal_id = goal),
        head.cursor, head.updated_at, 'adopted');
    RETURN head.cursor;
END $$;

-- Only the functions below change a fence row. Triggers make the row that says open.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_guard()
RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF current_setting('loopx_migrate.turning', TRUE) = 'yes' THEN
        RETURN coalesce(NEW, OLD);
    ELSIF TG_OP = 'INSERT' AND NEW.state = 'open' AND NEW.lead = '' THEN
        RETURN NEW;
    END IF;
    RAISE EXCEPTION 'loopx_migrate_lead:guarded:' USING ERRCODE = 'insufficient_privilege',
        HINT = 'loopx-migrate changes this row through its functions; an older release of it cannot.';
END $$;

-- The cluster and the database in it. A standby is the same place as its primary.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_place()
RETURNS text LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT c.system_identifier::text || '/' || d.oid::text FROM pg_control_system() AS c, pg_database AS d WHERE d.datname = current_database()
$$;

-- Refuses what would change who may write in a database that was restored from a dump beside the one it
-- was made of, until its identity is rotated.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_at_home()
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF loopx_control_plane.loopx_migrate_place() <> (SELECT h.place FROM loopx_control_plane.loopx_migrate_home AS h) THEN
        RAISE EXCEPTION 'loopx_migrate_lead:copy:' USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
END $$;

-- The fence row, locked behind the head row, for the root that leads the Goal. `known` is the last
-- change that the root's record knows, `doing` the step it had written down as the next one: with
-- any other the record was restored, or is a copy. After a claim there is no step, and any record will do. An open Goal that nobody leads is claimed
-- outright, by loopx_migrate_claim; an empty place, a candidate and a fenced Goal by whoever names their id.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_lead(tenant text, goal text, root text, known bigint, doing text)
RETURNS loopx_control_plane.loopx_migrate_fences LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    stands loopx_control_plane.loopx_migrate_fences;
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_admit(tenant);
    PERFORM loopx_control_plane.loopx_migrate_at_home();
    PERFORM 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal FOR UPDATE;
    INSERT INTO loopx_control_plane.loopx_migrate_fences (tenant_id, goal_id) VALUES (tenant, goal)
        ON CONFLICT ON CONSTRAINT loopx_migrate_fences_pkey DO NOTHING;
    SELECT f.* INTO STRICT stands FROM loopx_control_plane.loopx_migrate_fences AS f
        WHERE f.tenant_id = tenant AND f.goal_id = goal FOR UPDATE;
    IF stands.lead = root THEN
        IF root <> '' AND stands.epoch <> known AND stands.step NOT IN (doing, '') THEN
            RAISE EXCEPTION 'loopx_migrate_lead:outdated:%', stands.lead_name USING ERRCODE = 'object_not_in_prerequisite_state';
        END IF;
    ELSIF stands.lead <> '' THEN
        RAISE EXCEPTION 'loopx_migrate_lead:elsewhere:%', stands.lead_name USING ERRCODE = 'object_not_in_prerequisite_state';
    ELSIF stands.state = 'open' AND EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h
            WHERE h.tenant_id = tenant AND h.goal_id = goal AND h.cursor > 0) THEN
        RAISE EXCEPTION 'loopx_migrate_lead:nobody:' USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    RETURN stands;
END $$;

-- Writes the fence row, for the function that has looked. Every change of who may write passes here, and so
-- leaves its command in the trail.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_stand(stands loopx_control_plane.loopx_migrate_fences,
    becomes text, id text, root text, called text, known bigint, doing text)
RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    raised bigint := CASE WHEN root = '' THEN stands.epoch
        WHEN stands.lead = root AND stands.step = doing THEN stands.epoch
        ELSE greatest(stands.epoch, known) + 1 END;
BEGIN
    PERFORM set_config('loopx_migrate.turning', 'yes', TRUE);
    UPDATE loopx_control_plane.loopx_migrate_fences AS f SET state = becomes, fence_id = id, lead = root, lead_name = called,
            epoch = raised, step = doing, changed_at = transaction_timestamp()
        WHERE f.tenant_id = stands.tenant_id AND f.goal_id = stands.goal_id;
    PERFORM set_config('loopx_migrate.turning', '', TRUE);
    PERFORM loopx_control_plane.loopx_migrate_begun(stands.tenant_id, stands.goal_id, root, called);
    RETURN raised;
END $$;

-- Says who may write to a Goal from now on, and returns the epoch of that change.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_turn(tenant text, goal text, becomes text, id text,
    root text, called text, known bigint, doing text)
RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN loopx_control_plane.loopx_migrate_stand(
        loopx_control_plane.loopx_migrate_lead(tenant, goal, root, known, doing), becomes, id, root, called, known, doing);
END $$;

-- Makes a root lead a Goal that nobody leads, or that it leads with an older record, and returns the
-- epoch. With force it takes the lead from another root, whose step must be finished.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_take(tenant text, goal text, root text, called text, doing text, force boolean, mine text)
RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    stands loopx_control_plane.loopx_migrate_fences;
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_admit(tenant);
    PERFORM loopx_control_plane.loopx_migrate_at_home();
    PERFORM 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal FOR UPDATE;
    SELECT f.* INTO stands FROM loopx_control_plane.loopx_migrate_fences AS f
        WHERE f.tenant_id = tenant AND f.goal_id = goal FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'loopx_migrate_lead:nothing:' USING ERRCODE = 'no_data_found';
    END IF;
    -- A place that is fenced and empty was rolled back from: that step is finished. One that died under the
    -- fence of the caller's own migration is the caller's to end.
    IF stands.lead NOT IN ('', root) AND (NOT force OR stands.state <> 'open' AND stands.fence_id NOT IN (mine, mine || ':rollback') AND EXISTS (
            SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal)) THEN
        RAISE EXCEPTION 'loopx_migrate_lead:elsewhere:%', stands.lead_name USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    RETURN loopx_control_plane.loopx_migrate_stand(stands, stands.state, stands.fence_id, root, called, stands.epoch, doing);
END $$;

-- What every operator may do of it: a lead is never taken from another root.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_claim(tenant text, goal text, root text, called text, doing text)
RETURNS bigint LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT loopx_control_plane.loopx_migrate_take(tenant, goal, root, called, doing, FALSE, '')
$$;

-- These were called without the lead.
DROP FUNCTION IF EXISTS loopx_control_plane.loopx_migrate_set_aside(text, text, text);
DROP FUNCTION IF EXISTS loopx_control_plane.loopx_migrate_bring_back(text, text, text);

-- The tables that hold a Goal, in the order in which their rows may be written. The one of checkpoints
-- came with a later release of LoopX.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_tables()
RETURNS SETOF text LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT t.name FROM unnest(ARRAY['authority_heads', 'authority_checkpoints', 'authority_commits', 'authority_events',
            'authority_receipts', 'loopx_migrate_seals']) WITH ORDINALITY AS t (name, n)
        WHERE to_regclass('loopx_control_plane.' || t.name) IS NOT NULL ORDER BY t.n
$$;

-- The columns of a table by name: in a database that LoopX upgraded they stand in another order.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_columns(name text)
RETURNS text LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY a.attnum) FROM pg_attribute AS a
        WHERE a.attrelid = ('loopx_control_plane.' || name)::regclass AND a.attnum > 0 AND NOT a.attisdropped
$$;

-- Makes the quarantine hold whatever LoopX's tables hold now.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_fit()
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    name text;
    kept text;
    lacks record;
    reader oid;
BEGIN
    FOR name IN SELECT t FROM loopx_control_plane.loopx_migrate_tables() AS t LOOP
        kept := 'loopx_migrate_quarantine_' || split_part(name, '_', -1);
        IF to_regclass('loopx_control_plane.' || kept) IS NULL THEN
            EXECUTE format('CREATE TABLE loopx_control_plane.%I (quarantine_id text NOT NULL, LIKE loopx_control_plane.%I,
                PRIMARY KEY (quarantine_id, cursor))', kept, name);
            EXECUTE format('ALTER TABLE loopx_control_plane.%I ENABLE ROW LEVEL SECURITY', kept);
            EXECUTE format('CREATE POLICY %I ON loopx_control_plane.%I
                USING (tenant_id = current_setting(''loopx.tenant_id'', TRUE))
                WITH CHECK (tenant_id = current_setting(''loopx.tenant_id'', TRUE))', kept || '_tenant_scope', kept);
            PERFORM loopx_control_plane.loopx_migrate_hold(kept);
            FOR reader IN SELECT DISTINCT acl.grantee FROM pg_class AS c, aclexplode(c.relacl) AS acl
                    WHERE c.oid = 'loopx_control_plane.loopx_migrate_quarantine_commits'::regclass AND acl.grantee NOT IN (0, c.relowner) LOOP
                EXECUTE format('GRANT SELECT ON loopx_control_plane.%I TO %s', kept, reader::regrole);
            END LOOP;
        END IF;
        FOR lacks IN SELECT a.attname, format_type(a.atttypid, a.atttypmod) AS kind, k.attname IS NULL AS column_, a.attnotnull
                FROM pg_attribute AS a LEFT JOIN pg_attribute AS k ON k.attrelid = ('loopx_control_plane.' || kept)::regclass AND k.attname = a.attname
                WHERE a.attrelid = ('loopx_control_plane.' || name)::regclass AND a.attnum > 0 AND NOT a.attisdropped
                    AND (k.attname IS NULL OR k.attnotnull AND NOT a.attnotnull) LOOP
            IF lacks.column_ THEN
                EXECUTE format('ALTER TABLE loopx_control_plane.%I ADD COLUMN %I %s', kept, lacks.attname, lacks.kind);
            ELSE
                EXECUTE format('ALTER TABLE loopx_control_plane.%I ALTER COLUMN %I DROP NOT NULL', kept, lacks.attname);
            END IF;
        END LOOP;
    END LOOP;
END $$;

-- Moves a Goal that is fenced, or a candidate, under this fence id into quarantine and
-- returns where. Called again it returns the same. A candidate's place is open afterwards and
-- nobody's; a fenced Goal's stays fenced: whoever still writes there must go on failing.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_set_aside(tenant text, goal text, fence text,
    root text, called text, known bigint, doing text)
RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    standing loopx_control_plane.loopx_migrate_fences := loopx_control_plane.loopx_migrate_lead(tenant, goal, root, known, doing);
    id text := gen_random_uuid()::text;
    name text;
BEGIN
    IF NOT EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal) THEN
        RETURN (SELECT q.quarantine_id FROM loopx_control_plane.loopx_migrate_quarantine AS q
            WHERE q.tenant_id = tenant AND q.goal_id = goal AND q.fence_id = fence AND q.restored_at IS NULL
            ORDER BY q.moved_at DESC LIMIT 1);
    END IF;
    IF standing.fence_id <> fence OR fence = '' THEN
        RAISE EXCEPTION 'loopx_migrate_fence:%', standing.fence_id USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    INSERT INTO loopx_control_plane.loopx_migrate_quarantine (quarantine_id, tenant_id, goal_id, fence_id, state)
        VALUES (id, tenant, goal, fence, standing.state);
    PERFORM loopx_control_plane.loopx_migrate_fit();
    FOR name IN SELECT t FROM loopx_control_plane.loopx_migrate_tables() AS t LOOP
        EXECUTE format('INSERT INTO loopx_control_plane.%1$I (quarantine_id, %2$s)
            SELECT $1, %2$s FROM loopx_control_plane.%3$I AS t WHERE t.tenant_id = $2 AND t.goal_id = $3',
            'loopx_migrate_quarantine_' || split_part(name, '_', -1), loopx_control_plane.loopx_migrate_columns(name), name) USING id, tenant, goal;
    END LOOP;
    PERFORM set_config('loopx_migrate.pass', fence, TRUE);
    DELETE FROM loopx_control_plane.authority_heads AS t WHERE t.tenant_id = tenant AND t.goal_id = goal;
    PERFORM set_config('loopx_migrate.pass', '', TRUE);
    DELETE FROM loopx_control_plane.loopx_migrate_seals AS t WHERE t.tenant_id = tenant AND t.goal_id = goal;
    IF standing.state = 'candidate' THEN
        PERFORM loopx_control_plane.loopx_migrate_stand(standing, 'open', '', '', '', known, '');
    ELSE
        PERFORM loopx_control_plane.loopx_migrate_stand(standing, standing.state, fence, root, called, known, doing);
    END IF;
    RETURN id;
END $$;

-- Moves what was set aside back to its place, which must be empty, and leaves it fenced
-- (a candidate: candidate) under the id that it was set aside with.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_bring_back(tenant text, goal text, id text,
    root text, called text, known bigint, doing text)
RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    kept record;
    name text;
    moved text;
    columns text[];
    one record;
    was_added boolean;
    standing loopx_control_plane.loopx_migrate_fences := loopx_control_plane.loopx_migrate_lead(tenant, goal, root, known, doing);
BEGIN
    SELECT q.fence_id, q.state, q.restored_at INTO kept FROM loopx_control_plane.loopx_migrate_quarantine AS q
        WHERE q.tenant_id = tenant AND q.goal_id = goal AND q.quarantine_id = id FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'loopx_migrate_quarantine: nothing was set aside under that id' USING ERRCODE = 'no_data_found';
    END IF;
    IF kept.restored_at IS NOT NULL THEN
        RETURN kept.fence_id;
    END IF;
    IF standing.state <> 'open' AND standing.fence_id <> kept.fence_id THEN
        RAISE EXCEPTION 'loopx_migrate_fence:%', standing.fence_id USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    IF EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal) THEN
        RAISE EXCEPTION 'loopx_migrate_quarantine: the place is taken' USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    PERFORM loopx_control_plane.loopx_migrate_stand(standing, kept.state, kept.fence_id, root, called, known, doing);
    PERFORM set_config('loopx_migrate.pass', kept.fence_id, TRUE);
    PERFORM loopx_control_plane.loopx_migrate_fit();
    FOR name IN SELECT t FROM loopx_control_plane.loopx_migrate_tables() AS t LOOP
        moved := 'loopx_migrate_quarantine_' || split_part(name, '_', -1);
        -- The server computes generated columns again, and fills a required one that was added meanwhile.
        columns := '{}';
        FOR one IN SELECT a.attname, a.attnotnull AND NOT k.attnotnull AS may_be_new FROM pg_attribute AS a
                JOIN pg_attribute AS k ON k.attrelid = ('loopx_control_plane.' || moved)::regclass AND k.attname = a.attname
                WHERE a.attrelid = ('loopx_control_plane.' || name)::regclass AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '' LOOP
            IF one.may_be_new THEN
                EXECUTE format('SELECT bool_and(%I IS NULL) FROM loopx_control_plane.%I WHERE quarantine_id = $1', one.attname, moved)
                    INTO was_added USING id;
                CONTINUE WHEN was_added;
            END IF;
            columns := columns || quote_ident(one.attname);
        END LOOP;
        EXECUTE format('INSERT INTO loopx_control_plane.%1$I (%2$s) OVERRIDING SYSTEM VALUE
            SELECT %2$s FROM loopx_control_plane.%3$I WHERE quarantine_id = $1', name, array_to_string(columns, ', '), moved) USING id;
        EXECUTE format('DELETE FROM loopx_control_plane.%I WHERE quarantine_id = $1', moved) USING id;
    END LOOP;
    PERFORM set_config('loopx_migrate.pass', '', TRUE);
    UPDATE loopx_control_plane.loopx_migrate_quarantine AS q SET restored_at = transaction_timestamp() WHERE q.quarantine_id = id;
    RETURN kept.fence_id;
END $$;

-- ALWAYS: a session in replica mode is a writer like any other.
DO $$
DECLARE
    name text;
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_fit();
    FOR name IN SELECT t FROM loopx_control_plane.loopx_migrate_tables() AS t WHERE t LIKE 'authority%' LOOP
        PERFORM loopx_control_plane.loopx_migrate_hold(name);
        EXECUTE format('CREATE OR REPLACE TRIGGER loopx_migrate_gate AFTER INSERT OR UPDATE OR DELETE
            ON loopx_control_plane.%I FOR EACH ROW EXECUTE FUNCTION loopx_control_plane.loopx_migrate_gate()', name);
        EXECUTE format('ALTER TABLE loopx_control_plane.%I ENABLE ALWAYS TRIGGER loopx_migrate_gate', name);
        EXECUTE format('CREATE OR REPLACE TRIGGER loopx_migrate_gate_all BEFORE TRUNCATE
            ON loopx_control_plane.%I FOR EACH STATEMENT EXECUTE FUNCTION loopx_control_plane.loopx_migrate_gate_all()', name);
        EXECUTE format('ALTER TABLE loopx_control_plane.%I ENABLE ALWAYS TRIGGER loopx_migrate_gate_all', name);
    END LOOP;
END $$;
CREATE OR REPLACE TRIGGER loopx_migrate_guard BEFORE INSERT OR UPDATE OR DELETE ON loopx_control_plane.loopx_migrate_fences
    FOR EACH ROW EXECUTE FUNCTION loopx_control_plane.loopx_migrate_guard();
ALTER TABLE loopx_control_plane.loopx_migrate_fences ENABLE ALWAYS TRIGGER loopx_migrate_guard;
CREATE OR REPLACE TRIGGER loopx_migrate_seal AFTER UPDATE ON loopx_control_plane.authority_heads
    FOR EACH ROW EXECUTE FUNCTION loopx_control_plane.loopx_migrate_seal();
ALTER TABLE loopx_control_plane.authority_heads ENABLE ALWAYS TRIGGER loopx_migrate_seal;

REVOKE ALL ON FUNCTION
    loopx_control_plane.loopx_migrate_gate(),
    loopx_control_plane.loopx_migrate_gate_all(),
    loopx_control_plane.loopx_migrate_seal_rows(text, text, bigint, bigint, timestamp with time zone, text),
    loopx_control_plane.loopx_migrate_seal(),
    loopx_control_plane.loopx_migrate_adopt(text, text),
    loopx_control_plane.loopx_migrate_guard(),
    loopx_control_plane.loopx_migrate_place(),
    loopx_control_plane.loopx_migrate_at_home(),
    loopx_control_plane.loopx_migrate_tables(),
    loopx_control_plane.loopx_migrate_columns(text),
    loopx_control_plane.loopx_migrate_fit(),
    loopx_control_plane.loopx_migrate_lead(text, text, text, bigint, text),
    loopx_control_plane.loopx_migrate_stand(loopx_control_plane.loopx_migrate_fences, text, text, text, text, bigint, text),
    loopx_control_plane.loopx_migrate_turn(text, text, text, text, text, text, bigint, text),
    loopx_control_plane.loopx_migrate_take(text, text, text, text, text, boolean, text),
    loopx_control_plane.loopx_migrate_claim(text, text, text, text, text),
    loopx_control_plane.loopx_migrate_set_aside(text, text, text, text, text, bigint, text),
    loopx_control_plane.loopx_migrate_bring_back(text, text, text, text, text, bigint, text)
FROM PUBLIC;

-- From install on every Goal that is there has its fence row. The installer may be an
-- owner without BYPASSRLS, whom forced row-level security shows nothing: lift the force
-- for the length of this transaction, which holds the tables' locks anyway.
ALTER TABLE loopx_control_plane.authority_heads NO FORCE ROW LEVEL SECURITY;
INSERT INTO loopx_control_plane.loopx_migrate_fences (tenant_id, goal_id)
    SELECT h.tenant_id, h.goal_id FROM loopx_control_plane.authority_heads AS h
    ON CONFLICT ON CONSTRAINT loopx_migrate_fences_pkey DO NOTHING;
ALTER TABLE loopx_control_plane.authority_heads FORCE ROW LEVEL SECURITY;
INSERT INTO loopx_control_plane.loopx_migrate_home (place) VALUES (loopx_control_plane.loopx_migrate_place()) ON CONFLICT (singleton) DO NOTHING;
