-- Who did what: a row a command that changed a Goal here. It is begun in the transaction that first changes
-- who may write, and gets its answer when the command has one. An answer is never changed.
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_outcomes (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    principal text NOT NULL,
    operation_id text NOT NULL,
    command text NOT NULL,
    fingerprint text NOT NULL,
    migration_id text NOT NULL,
    begun_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    answered_at timestamp with time zone,
    exit_status integer,
    reason_code text,
    phase text,
    facts jsonb,
    database_user text DEFAULT session_user NOT NULL,
    root text NOT NULL,
    host text NOT NULL,
    CONSTRAINT loopx_migrate_outcomes_pkey PRIMARY KEY (tenant_id, goal_id, principal, operation_id),
    CONSTRAINT loopx_migrate_outcomes_answer_check CHECK (
        (exit_status IS NULL) = (answered_at IS NULL) AND (exit_status IS NULL) = (reason_code IS NULL))
);

-- Operation ids whose commits this database lost. Agents may hold receipts for them.
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_lost (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    operation_id text NOT NULL,
    reserved_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    CONSTRAINT loopx_migrate_lost_pkey PRIMARY KEY (tenant_id, goal_id, operation_id)
);

DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['loopx_migrate_outcomes', 'loopx_migrate_lost'] LOOP
        EXECUTE format('ALTER TABLE loopx_control_plane.%I ENABLE ROW LEVEL SECURITY', name);
        EXECUTE format('DROP POLICY IF EXISTS %I ON loopx_control_plane.%I', name || '_tenant_scope', name);
        EXECUTE format('CREATE POLICY %I ON loopx_control_plane.%I
            USING (tenant_id = current_setting(''loopx.tenant_id'', TRUE))
            WITH CHECK (tenant_id = current_setting(''loopx.tenant_id'', TRUE))', name || '_tenant_scope', name);
        PERFORM loopx_control_plane.loopx_migrate_hold(name);
    END LOOP;
END $$;

-- Begins the row of the command that this transaction works for. The setting names it as JSON; an older
-- release sets none.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_begun(tenant text, goal text, root text, called text)
RETURNS void LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO loopx_control_plane.loopx_migrate_outcomes (tenant_id, goal_id, principal, operation_id, command, fingerprint,
            migration_id, root, host)
        SELECT tenant, goal, s.said ->> 'principal', s.said ->> 'operation_id', s.said ->> 'command', s.said ->> 'fingerprint',
            s.said ->> 'migration_id', root, split_part(called, ':', 1)
        FROM (SELECT nullif(current_setting('loopx_migrate.operation', TRUE), '')::jsonb AS said) AS s WHERE s.said IS NOT NULL
        ON CONFLICT ON CONSTRAINT loopx_migrate_outcomes_pkey DO NOTHING
$$;

-- Keeps what commands answered. The caller sends all that it knows, so that what a failover lost is here again
-- afterwards. A command that was refused changed nothing, unless its row was begun; and a root changes nothing
-- while another one leads the Goal.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_answered(tenant text, goal text, root text, called text, answers jsonb)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_admit(tenant);
    PERFORM loopx_control_plane.loopx_migrate_at_home();
    INSERT INTO loopx_control_plane.loopx_migrate_outcomes AS o (tenant_id, goal_id, principal, operation_id, command, fingerprint,
            migration_id, begun_at, answered_at, exit_status, reason_code, phase, facts, root, host)
        SELECT tenant, goal, a.principal, a.operation_id, a.command, a.fingerprint, a.migration_id, a.at, a.at, a.exit_status,
            a.reason_code, a.phase, a.facts, root, split_part(called, ':', 1)
        FROM jsonb_to_recordset(answers) AS a (principal text, operation_id text, command text, fingerprint text, migration_id text,
            at timestamp with time zone, exit_status integer, reason_code text, phase text, facts jsonb)
        WHERE EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_outcomes AS b WHERE b.tenant_id = tenant AND b.goal_id = goal
                AND b.principal = a.principal AND b.operation_id = a.operation_id)
            OR a.exit_status = 0 AND NOT EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_fences AS f
                WHERE f.tenant_id = tenant AND f.goal_id = goal AND f.lead NOT IN ('', root))
        ON CONFLICT ON CONSTRAINT loopx_migrate_outcomes_pkey DO UPDATE SET answered_at = excluded.answered_at,
            exit_status = excluded.exit_status, reason_code = excluded.reason_code, phase = excluded.phase, facts = excluded.facts
            WHERE o.exit_status IS NULL AND o.fingerprint = excluded.fingerprint;
END $$;

-- The rows of a tenant, or of one of its Goals, oldest first. It needs no setting; a role that is bound to other
-- tenants sees nothing.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_log(tenant text, goal text DEFAULT '')
RETURNS TABLE (at timestamp with time zone, goal_id text, command text, outcome text, exit_status integer, operation_id text,
    database_user text, host text, root text, principal text, migration_id text, phase text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce(o.answered_at, o.begun_at), o.goal_id, o.command, coalesce(o.reason_code, 'unfinished'), o.exit_status,
        o.operation_id, o.database_user, o.host, o.root, o.principal, o.migration_id, coalesce(o.phase, '')
        FROM loopx_control_plane.loopx_migrate_outcomes AS o
        WHERE o.tenant_id = $1 AND ($2 = '' OR o.goal_id = $2)
            AND coalesce($1 = ANY (loopx_control_plane.loopx_migrate_bound()), TRUE)
        ORDER BY 1, o.operation_id
$$;

-- Reserves the operation ids that have no commit here, and returns how many were not reserved before. The
-- head row's lock lets a commit in flight end first: its id is not lost.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_reserve(tenant text, goal text, ids text[])
RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    reserved bigint;
BEGIN
    PERFORM loopx_control_plane.loopx_migrate_admit(tenant);
    PERFORM loopx_control_plane.loopx_migrate_at_home();
    PERFORM 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = tenant AND h.goal_id = goal FOR UPDATE;
    INSERT INTO loopx_control_plane.loopx_migrate_lost (tenant_id, goal_id, operation_id)
        SELECT tenant, goal, i.id FROM unnest(ids) AS i (id) WHERE NOT EXISTS (SELECT 1 FROM loopx_control_plane.authority_commits AS c
            WHERE c.tenant_id = tenant AND c.goal_id = goal AND c.operation_id = i.id)
        ON CONFLICT ON CONSTRAINT loopx_migrate_lost_pkey DO NOTHING;
    GET DIAGNOSTICS reserved = ROW_COUNT;
    RETURN reserved;
END $$;

-- Refuses the commit of an operation whose first commit was lost. The importer brings commits as they were,
-- with their receipts, and passes.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_refuse_lost()
RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_lost AS l
            WHERE l.tenant_id = NEW.tenant_id AND l.goal_id = NEW.goal_id AND l.operation_id = NEW.operation_id)
        AND (coalesce(current_setting('loopx_migrate.pass', TRUE), '') = '' OR NOT has_function_privilege(session_user,
            'loopx_control_plane.loopx_migrate_reserve(text, text, text[])', 'EXECUTE')) THEN
        RAISE EXCEPTION 'loopx_migrate_lost:%', NEW.operation_id USING ERRCODE = 'unique_violation',
            HINT = 'This operation was committed once, and a failover or a restore lost its answer. Read the goal, and use a new operation id.';
    END IF;
    RETURN NEW;
END $$;
CREATE OR REPLACE TRIGGER loopx_migrate_refuse_lost BEFORE INSERT ON loopx_control_plane.authority_commits
    FOR EACH ROW EXECUTE FUNCTION loopx_control_plane.loopx_migrate_refuse_lost();
ALTER TABLE loopx_control_plane.authority_commits ENABLE ALWAYS TRIGGER loopx_migrate_refuse_lost;

REVOKE ALL ON FUNCTION
    loopx_control_plane.loopx_migrate_reserve(text, text, text[]),
    loopx_control_plane.loopx_migrate_refuse_lost(),
    loopx_control_plane.loopx_migrate_begun(text, text, text, text),
    loopx_control_plane.loopx_migrate_answered(text, text, text, text, jsonb),
    loopx_control_plane.loopx_migrate_log(text, text)
FROM PUBLIC;
