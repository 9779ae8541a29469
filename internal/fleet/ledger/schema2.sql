-- Version 2: health checks, rollback plans and the stall of every attempt. It only adds, so programs that know
-- version 1 keep running.

ALTER TABLE loopx_fleet.plan
    ADD reverts text REFERENCES loopx_fleet.plan, -- the plan whose migrations this one rolls back
    ADD gate_at timestamptz, -- when the health checks for the next wave were requested
    ADD changed_by name[] NOT NULL DEFAULT '{}'; -- everyone who changed its limits or waves
GRANT INSERT (reverts), UPDATE (gate_at) ON loopx_fleet.plan TO loopx_fleet_operator;
-- Version 1 kept this in the events only.
UPDATE loopx_fleet.plan p SET changed_by = ARRAY (
    SELECT DISTINCT who FROM loopx_fleet.event e WHERE e.plan = p.name AND what = 'changed the limits, previewed again') WHERE phase = 'draft';

CREATE FUNCTION loopx_fleet.editors(p loopx_fleet.plan) RETURNS name[]
    LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp
    AS $$ SELECT p.changed_by || ARRAY (SELECT DISTINCT a.accepted_by FROM loopx_fleet.accepted a
        JOIN loopx_fleet.request r ON r.id = a.request WHERE r.plan = p.name AND r.closed_at IS NULL) $$;

-- Triggers run in the order of their names, so plan_signed has refused the author already.
CREATE FUNCTION loopx_fleet.plan_signed_by_another() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    IF NEW.limits <> OLD.limits THEN
        NEW.changed_by := array_remove(OLD.changed_by, session_user) || session_user;
    END IF;
    IF (NEW.approved_by, NEW.digest) IS DISTINCT FROM (OLD.approved_by, OLD.digest) AND NEW.approved_by IS NOT NULL THEN
        IF session_user = ANY (loopx_fleet.editors(NEW)) THEN
            RAISE EXCEPTION 'whoever changed a plan cannot approve it' USING ERRCODE = 'LF004';
        END IF;
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER plan_signed_by_another BEFORE UPDATE ON loopx_fleet.plan
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.plan_signed_by_another();

CREATE POLICY approved_rollback ON loopx_fleet.request AS RESTRICTIVE FOR INSERT TO loopx_fleet_operator WITH CHECK (NOT EXISTS (
    SELECT FROM loopx_fleet.plan p WHERE p.name = plan AND p.reverts IS NOT NULL AND p.approved_by IS NOT NULL));

-- The latest health check of a moved Goal (package fleet, Health). It outlives the request, because every later
-- gate checks the Goal again.
CREATE TABLE loopx_fleet.health (
    request uuid PRIMARY KEY REFERENCES loopx_fleet.request,
    round int NOT NULL DEFAULT 1, -- an answer counts only for the round that it was begun in
    pending boolean NOT NULL DEFAULT true,
    failed boolean NOT NULL DEFAULT false,
    reason_code text NOT NULL DEFAULT '',
    sentence text NOT NULL DEFAULT '',
    loopx text NOT NULL DEFAULT '',
    took_ms int NOT NULL DEFAULT 0 CHECK (took_ms >= 0),
    checked_at timestamptz,
    waived text NOT NULL DEFAULT '' -- why an operator took the Goal out of the gates
);
CREATE INDEX health_failed ON loopx_fleet.health (request) WHERE failed;
CREATE INDEX health_pending ON loopx_fleet.health (request) WHERE pending;
CREATE INDEX goal_broken ON loopx_fleet.goal (host) WHERE standing IN ('unreadable', 'blocked', 'orphan');
ALTER TABLE loopx_fleet.health ENABLE ROW LEVEL SECURITY;
CREATE POLICY people ON loopx_fleet.health TO loopx_fleet_operator, loopx_fleet_viewer USING (true) WITH CHECK (true);
CREATE POLICY own ON loopx_fleet.health FOR SELECT TO loopx_fleet_agent USING (EXISTS (SELECT FROM loopx_fleet.request r WHERE r.id = request));
GRANT SELECT ON loopx_fleet.health TO loopx_fleet_agent, loopx_fleet_operator, loopx_fleet_viewer;
GRANT INSERT (request, pending, waived), UPDATE (round, pending, waived) ON loopx_fleet.health TO loopx_fleet_operator;
-- Goals that were skipped after their move stay out of the gates.
INSERT INTO loopx_fleet.health (request, pending, waived) SELECT r.id, false, r.closed_why
    FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id WHERE p.state = 'moved' AND r.closed_why NOT IN ('', 'moved back');

-- Stores the result of a check. A failure stops the plan in the same transaction.
CREATE FUNCTION loopx_fleet.store_health(r loopx_fleet.request, result jsonb) RETURNS void
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    n loopx_fleet.health := jsonb_populate_record(NULL::loopx_fleet.health,
        '{"pending": false, "failed": false, "reason_code": "", "sentence": "", "loopx": "", "took_ms": 0}' || result);
    about text := r.host || '/' || r.registry || '/' || r.goal_id || ' failed its health check (' || left(n.reason_code, 100) || ')';
BEGIN
    IF n.failed THEN -- in the order in which operators lock
        PERFORM FROM loopx_fleet.plan WHERE name = r.plan FOR NO KEY UPDATE;
    END IF;
    INSERT INTO loopx_fleet.health (request, round) VALUES (r.id, 0) ON CONFLICT DO NOTHING;
    UPDATE loopx_fleet.health h SET pending = n.pending, failed = n.failed OR n.pending AND h.failed, reason_code = left(n.reason_code, 100),
            sentence = left(n.sentence, 2000), loopx = left(n.loopx, 100), took_ms = n.took_ms, checked_at = now()
        WHERE h.request = r.id AND h.round = coalesce(n.round, h.round) AND h.waived = '';
    IF FOUND AND n.failed THEN
        UPDATE loopx_fleet.plan SET phase = 'stopped', why = about WHERE name = r.plan AND phase IN ('running', 'paused');
        INSERT INTO loopx_fleet.event (plan, what) VALUES (r.plan, CASE WHEN FOUND THEN 'stopped: ' ELSE '' END || about);
    END IF;
END $$;

CREATE FUNCTION loopx_fleet.report_health(request uuid, result jsonb) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    PERFORM loopx_fleet.store_health(r, result) FROM loopx_fleet.request r WHERE r.id = $1 AND r.host = loopx_fleet.my_host();
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the request is not one of this host' USING ERRCODE = '42501';
    END IF;
END $$;

-- Leaves a request whose job was cancelled to an operator, who can retry or skip it.
CREATE FUNCTION loopx_fleet.job_cancelled(which uuid) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    r loopx_fleet.request;
    reason jsonb := '{"exit": 3, "reason_code": "job_cancelled", "sentence": "its job was cancelled in the queue"}';
BEGIN
    SELECT * INTO STRICT r FROM loopx_fleet.request WHERE id = which;
    IF EXISTS (SELECT FROM loopx_fleet.progress WHERE request = which AND state IN ('moved', 'settled')) THEN
        PERFORM loopx_fleet.store_health(r, reason || '{"failed": true}');
    ELSIF r.closed_at IS NULL THEN
        INSERT INTO loopx_fleet.progress AS p (request, host, state, said) VALUES (which, r.host, 'held', reason)
            ON CONFLICT (request) DO UPDATE SET state = 'held', said = p.said - 'findings' || reason, changed_at = now() WHERE p.state IN ('ready', 'later');
        INSERT INTO loopx_fleet.event (plan, what) SELECT r.plan, r.host || '/' || r.registry || '/' || r.goal_id || ': its job was cancelled' WHERE FOUND;
    END IF;
END $$;
CREATE INDEX river_job_latest ON loopx_fleet_river.river_job ((args->>'request'), id) WHERE kind = 'loopx_fleet_request';

-- As in version 1, with today's word for given_back.
CREATE OR REPLACE FUNCTION loopx_fleet.stop_at_surprise() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    stopped text;
    about text;
BEGIN
    IF NEW.state NOT IN ('given_back', 'differs', 'incident') OR (TG_OP = 'UPDATE' AND OLD.state = NEW.state) THEN
        RETURN NULL;
    END IF;
    SELECT r.host || '/' || r.registry || '/' || r.goal_id || ': ' || replace(NEW.state, 'given_back', 'reverted') INTO about
        FROM loopx_fleet.request r WHERE r.id = NEW.request;
    UPDATE loopx_fleet.plan SET phase = 'stopped', why = about
        WHERE name = (SELECT r.plan FROM loopx_fleet.request r WHERE r.id = NEW.request) AND phase IN ('running', 'paused')
        RETURNING name INTO stopped;
    IF stopped IS NOT NULL THEN
        INSERT INTO loopx_fleet.event (plan, what) VALUES (stopped, 'stopped: ' || about);
    END IF;
    RETURN NULL;
END $$;

-- As in version 1, with stalls_ms, rollback_holds and destination.
CREATE OR REPLACE FUNCTION loopx_fleet.in_shape() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    SELECT jsonb_strip_nulls(to_jsonb(s) || jsonb_build_object('findings', (SELECT jsonb_agg(to_jsonb(f))
            FROM jsonb_to_recordset(nullif(s.findings, 'null')) AS f(code text, record text, acceptable boolean, detail text))))
        INTO NEW.said FROM jsonb_to_record(NEW.said) AS s(request uuid, state text, attempt int, exit int, reason_code text, sentence text,
            findings jsonb, missing text[], expected_stall_ms bigint, stall_ms bigint, bytes bigint, cursor text, operation_id text,
            began_at timestamptz, ended_at timestamptz, stalls_ms bigint[], rollback_holds text[], destination text)
        WHERE coalesce(expected_stall_ms, 0) BETWEEN 0 AND 1e12 AND coalesce(stall_ms, 0) BETWEEN 0 AND 1e12 AND coalesce(bytes, 0) BETWEEN 0 AND 1e14
            AND coalesce(began_at, now()) BETWEEN '0001-01-01Z' AND '9999-01-01Z' AND coalesce(ended_at, now()) BETWEEN '0001-01-01Z' AND '9999-01-01Z'
            AND (stalls_ms IS NULL OR 0 <= ALL (stalls_ms) AND 1e12 >= ALL (stalls_ms))
            AND greatest(1, array_ndims(stalls_ms), array_ndims(rollback_holds), array_ndims(missing)) = 1;
    RETURN NEW;
END $$;

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA loopx_fleet FROM PUBLIC;
GRANT EXECUTE ON FUNCTION loopx_fleet.report_health TO loopx_fleet_agent;
GRANT EXECUTE ON FUNCTION loopx_fleet.job_cancelled, loopx_fleet.editors TO loopx_fleet_operator;
