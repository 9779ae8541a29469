-- The tables of loopx-fleet. Who may do what is said here, by the database: no program is trusted.
--
--   loopx_fleet_agent     the agents of all hosts. Each is a role of its own, which speaks for one host
--   loopx_fleet_operator  people who plan and start, and `loopx-fleet serve`
--   loopx_fleet_viewer    people who look
--
-- A name of who did something is the session user, set here and not by who did it.

DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['loopx_fleet_agent', 'loopx_fleet_operator', 'loopx_fleet_viewer'] LOOP
        IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = name) THEN
            EXECUTE format('CREATE ROLE %I NOLOGIN', name);
        END IF;
    END LOOP;
END $$;

CREATE SCHEMA loopx_fleet;
CREATE TABLE loopx_fleet.version (
    version int NOT NULL,
    oldest int NOT NULL -- the version that a program has to know at least
);
INSERT INTO loopx_fleet.version VALUES (1, 1);
GRANT SELECT ON loopx_fleet.version TO PUBLIC;

CREATE TABLE loopx_fleet.host (
    name text PRIMARY KEY CHECK (name ~ '^[a-z0-9]+([.-][a-z0-9]+)*$' AND length(name) <= 60),
    role name NOT NULL UNIQUE,
    added_by name NOT NULL DEFAULT session_user,
    added_at timestamptz NOT NULL DEFAULT now(),
    moved_by name, -- who said last that it is another machine now
    moved_at timestamptz
);

-- The machine that speaks for a host. A clone of it has the same password, and copies of the Goals. Nobody
-- reads or writes this but through the functions speak and host_moved.
CREATE TABLE loopx_fleet.machine (
    host text PRIMARY KEY REFERENCES loopx_fleet.host,
    digest text NOT NULL,
    turn bigint NOT NULL, -- grows while the machine runs, so that a clone is behind
    step text NOT NULL, -- of that turn
    since timestamptz NOT NULL DEFAULT now()
);

CREATE TABLE loopx_fleet.agent (
    host text PRIMARY KEY REFERENCES loopx_fleet.host,
    version text NOT NULL,
    program text NOT NULL,
    loopx text NOT NULL,
    node text NOT NULL,
    slots int NOT NULL,
    problem text NOT NULL,
    frozen_at_most_ns bigint NOT NULL DEFAULT 0,
    started_at timestamptz NOT NULL CHECK (started_at BETWEEN '0001-01-01Z' AND '9999-01-01Z'),
    seen_at timestamptz NOT NULL DEFAULT now(),
    since timestamptz NOT NULL DEFAULT now() -- the first word of this start, by the clock of the database
);

-- What the agents last saw. It is a mirror: what is lost here the next report brings back.
CREATE TABLE loopx_fleet.goal (
    host text NOT NULL REFERENCES loopx_fleet.host,
    registry text NOT NULL,
    goal_id text NOT NULL,
    authority text NOT NULL,
    phase text NOT NULL,
    live boolean NOT NULL,
    frozen_since timestamptz CHECK (frozen_since BETWEEN '0001-01-01Z' AND '9999-01-01Z'),
    bytes bigint NOT NULL,
    transactions bigint NOT NULL,
    holds jsonb NOT NULL CHECK (holds::text ~ '^\{("[a-z0-9_]+": [0-9]{1,9}(, )?)*\}$'),
    elsewhere text NOT NULL,
    orphan text NOT NULL,
    problem text NOT NULL,
    changed_at timestamptz NOT NULL DEFAULT now(),
    standing text NOT NULL GENERATED ALWAYS AS (CASE -- package fleet, Standing
        WHEN NOT live AND frozen_since IS NOT NULL THEN 'frozen' WHEN orphan <> '' THEN 'orphan' WHEN problem <> '' THEN 'unreadable'
        WHEN elsewhere <> '' THEN 'elsewhere' WHEN live THEN 'live' ELSE 'blocked' END) STORED,
    PRIMARY KEY (host, registry, goal_id)
);
CREATE INDEX goal_frozen ON loopx_fleet.goal (frozen_since) WHERE standing = 'frozen';
CREATE INDEX goal_counted ON loopx_fleet.goal (host, authority, standing);

-- Which life of the database this is. It is another one after a dump was restored, after a recovery to an earlier
-- moment, and after a standby took over: then what people said last may be lost. It is null on a standby.
CREATE FUNCTION loopx_fleet.life() RETURNS text
    LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp
    AS $$ SELECT CASE WHEN NOT pg_is_in_recovery() THEN (SELECT system_identifier FROM pg_control_system())
        || '/' || (SELECT oid FROM pg_database WHERE datname = current_database())
        || '/' || (SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE nspname = 'loopx_fleet' AND relname = 'plan')
        || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8) END $$;

CREATE TABLE loopx_fleet.plan (
    name text PRIMARY KEY CHECK (name ~ '^[a-z0-9]+([.-][a-z0-9]+)*$' AND length(name) <= 60),
    target text NOT NULL,
    limits jsonb NOT NULL,
    phase text NOT NULL DEFAULT 'draft' CHECK (phase IN ('draft', 'running', 'paused', 'stopped', 'done')),
    why text NOT NULL DEFAULT '',
    made_at timestamptz NOT NULL DEFAULT now(),
    made_by name NOT NULL DEFAULT session_user,
    digest text NOT NULL DEFAULT '',
    approved_by name,
    began_at timestamptz,
    began_by name,
    life text -- of the database, when somebody said last how far the plan may go
);

CREATE TABLE loopx_fleet.request (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    plan text NOT NULL REFERENCES loopx_fleet.plan,
    verb text NOT NULL CHECK (verb IN ('cutover', 'rollback')),
    host text NOT NULL REFERENCES loopx_fleet.host,
    registry text NOT NULL,
    goal_id text NOT NULL,
    wave int NOT NULL DEFAULT 0,
    asked_at timestamptz NOT NULL DEFAULT now(),
    asked_by name NOT NULL DEFAULT session_user,
    released_at timestamptz,
    closed_at timestamptz,
    closed_why text NOT NULL DEFAULT '',
    replaced_by uuid, -- the request that asks the same again; this one counts no longer
    listed uuid -- the request before this one whose agent answered: what it listed can be accepted until there is a new answer
);
CREATE INDEX request_of_plan ON loopx_fleet.request (plan, wave);
CREATE INDEX request_of_goal ON loopx_fleet.request (host, registry, goal_id, asked_at);
CREATE INDEX request_back ON loopx_fleet.request (plan, host, registry, goal_id) WHERE verb = 'rollback';
CREATE INDEX request_released ON loopx_fleet.request (plan) WHERE closed_at IS NULL AND released_at IS NOT NULL;
CREATE INDEX request_waiting ON loopx_fleet.request (plan, wave) WHERE closed_at IS NULL AND released_at IS NULL;
CREATE INDEX request_of_host ON loopx_fleet.request (host) WHERE closed_at IS NULL;
-- One request at a time may change a Goal, whichever plan it belongs to.
CREATE UNIQUE INDEX request_one_a_goal ON loopx_fleet.request (host, registry, goal_id)
    WHERE closed_at IS NULL AND (wave > 0 OR released_at IS NOT NULL);

CREATE TABLE loopx_fleet.progress (
    request uuid PRIMARY KEY REFERENCES loopx_fleet.request,
    host text NOT NULL REFERENCES loopx_fleet.host,
    state text NOT NULL CHECK (state IN ('ready', 'held', 'running', 'later', 'moved', 'settled', 'given_back', 'differs', 'incident')),
    said jsonb NOT NULL CHECK (octet_length(said::text) <= 4194304), -- package fleet, Progress
    changed_at timestamptz NOT NULL DEFAULT now()
);

-- What a person accepted for one Goal: exactly what its preview had listed.
CREATE TABLE loopx_fleet.accepted (
    request uuid NOT NULL REFERENCES loopx_fleet.request,
    code text NOT NULL,
    record text NOT NULL,
    owner text NOT NULL CHECK (owner <> ''),
    reason text NOT NULL CHECK (reason <> ''),
    accepted_by name NOT NULL DEFAULT session_user,
    accepted_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (request, code, record)
);

-- Bundles of `loopx-migrate report`, packed as ZIP. One that is larger stays on its host, and is null here.
CREATE TABLE loopx_fleet.evidence (
    request uuid PRIMARY KEY REFERENCES loopx_fleet.request,
    host text NOT NULL REFERENCES loopx_fleet.host,
    seal text NOT NULL,
    bundle bytea CHECK (octet_length(bundle) <= 16777216),
    made_at timestamptz NOT NULL DEFAULT now()
);

-- What was decided, by whom. Nobody can change or take away a line.
CREATE TABLE loopx_fleet.event (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    at timestamptz NOT NULL DEFAULT now(),
    who name NOT NULL DEFAULT session_user,
    plan text NOT NULL REFERENCES loopx_fleet.plan,
    what text NOT NULL
);
CREATE INDEX event_of_plan ON loopx_fleet.event (plan, id);

-- The host that this session speaks for, null for people.
CREATE FUNCTION loopx_fleet.my_host() RETURNS text
    LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ SELECT name FROM loopx_fleet.host WHERE role = session_user $$;

CREATE FUNCTION loopx_fleet.my_queue() RETURNS text
    LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ SELECT 'host_' || replace(name, '.', '_') FROM loopx_fleet.host WHERE role = session_user $$;

-- The next turn of the machine that speaks for the session's host, null for any other machine. Where the machine knows a
-- later turn than the database, that was put back from a copy of its disk, which leaves its life as it was: what people
-- said last is lost, and the plans of the host stop.
CREATE FUNCTION loopx_fleet.speak(digest text, turn bigint, step text) RETURNS bigint
    LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
    WITH older AS (UPDATE loopx_fleet.plan p SET phase = 'stopped', why = 'the database was restored: what was said last may be lost'
            FROM loopx_fleet.machine m JOIN loopx_fleet.host h ON h.name = m.host
            WHERE h.role = session_user AND m.digest = $1 AND m.turn < $2 AND p.phase = 'running'
                AND EXISTS (SELECT FROM loopx_fleet.request r WHERE r.plan = p.name AND r.host = m.host AND r.closed_at IS NULL)
            RETURNING p.name, p.why),
        noted AS (INSERT INTO loopx_fleet.event (plan, what) SELECT name, 'stopped: ' || why FROM older)
    INSERT INTO loopx_fleet.machine AS m (host, digest, turn, step) SELECT name, $1, $2 + 1, $3 FROM loopx_fleet.host WHERE role = session_user
        ON CONFLICT (host) DO UPDATE SET turn = greatest(m.turn, $2) + 1, step = $3 WHERE m.digest = $1 AND (m.turn <= $2 OR m.step = $3)
        RETURNING turn
$$;

-- Forgets the machine of a host.
CREATE FUNCTION loopx_fleet.host_moved(host text) RETURNS boolean
    LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
    WITH gone AS (DELETE FROM loopx_fleet.machine m WHERE m.host = $1 RETURNING m.host),
        noted AS (UPDATE loopx_fleet.host h SET moved_by = session_user, moved_at = now() FROM gone WHERE h.name = gone.host)
    SELECT EXISTS (SELECT FROM gone)
$$;
REVOKE ALL ON FUNCTION loopx_fleet.host_moved(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION loopx_fleet.host_moved(text) TO loopx_fleet_operator;

-- Who approves and who starts a plan is whoever does it. An author cannot approve the own plan, and an
-- approval is of one digest: whoever changes that approves it. Limits are those of the start, and nobody
-- takes back that a second person is needed.
CREATE FUNCTION loopx_fleet.plan_signed() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    IF (NEW.approved_by, NEW.digest) IS DISTINCT FROM (OLD.approved_by, OLD.digest) AND NEW.approved_by IS NOT NULL THEN
        IF OLD.made_by = session_user THEN
            RAISE EXCEPTION 'the author of a plan cannot approve it' USING ERRCODE = 'LF001';
        END IF;
        NEW.approved_by := session_user;
    END IF;
    IF NEW.began_by IS DISTINCT FROM OLD.began_by THEN
        NEW.began_by := session_user;
    END IF;
    IF NEW.limits <> OLD.limits AND (OLD.phase <> 'draft'
            OR (OLD.limits->>'second_person')::boolean AND (NEW.limits->>'second_person')::boolean IS NOT TRUE) THEN
        RAISE EXCEPTION 'these limits of the plan cannot be changed' USING ERRCODE = 'LF003';
    END IF;
    IF NEW.phase = 'running' AND NEW.approved_by IS NULL AND (NEW.limits->>'second_person')::boolean THEN
        RAISE EXCEPTION 'nobody approved this plan, and it asks for a second person' USING ERRCODE = 'LF002';
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER plan_signed BEFORE UPDATE ON loopx_fleet.plan
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.plan_signed();

CREATE FUNCTION loopx_fleet.plan_said() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    NEW.life := loopx_fleet.life();
    RETURN NEW;
END $$;
CREATE TRIGGER plan_said BEFORE UPDATE OF phase ON loopx_fleet.plan
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.plan_said();

-- A plan as people and programs read it. One that ran in an earlier life of the database is stopped: somebody may
-- have stopped it after the last moment that this one knows.
CREATE FUNCTION loopx_fleet.shown(p loopx_fleet.plan) RETURNS jsonb
    LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp
    AS $$ SELECT to_jsonb(p) || CASE WHEN p.phase = 'running' AND p.life <> loopx_fleet.life() THEN jsonb_build_object('phase', 'stopped',
        'why', 'the database was restored, or a standby took over: what was said last may be lost') ELSE '{}' END $$;

-- A surprise stops the rest of its plan in the transaction that reports it: an agent that asks later
-- finds the plan stopped.
CREATE FUNCTION loopx_fleet.stop_at_surprise() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    stopped text;
    about text;
BEGIN
    IF NEW.state NOT IN ('given_back', 'differs', 'incident') OR (TG_OP = 'UPDATE' AND OLD.state = NEW.state) THEN
        RETURN NULL;
    END IF;
    SELECT r.host || '/' || r.registry || '/' || r.goal_id || ': ' || replace(NEW.state, '_', ' ') INTO about
        FROM loopx_fleet.request r WHERE r.id = NEW.request;
    UPDATE loopx_fleet.plan SET phase = 'stopped', why = about
        WHERE name = (SELECT r.plan FROM loopx_fleet.request r WHERE r.id = NEW.request) AND phase IN ('running', 'paused')
        RETURNING name INTO stopped;
    IF stopped IS NOT NULL THEN
        INSERT INTO loopx_fleet.event (plan, what) VALUES (stopped, 'stopped: ' || about);
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER stop_at_surprise AFTER INSERT OR UPDATE ON loopx_fleet.progress
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.stop_at_surprise();

-- A move that kept agents waiting for longer than its plan allows is no surprise: it is done. It is told all the same.
CREATE FUNCTION loopx_fleet.note_long_stall() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    INSERT INTO loopx_fleet.event (plan, what) SELECT r.plan, r.host || '/' || r.registry || '/' || r.goal_id || ': ' || (f->>'detail')
        FROM loopx_fleet.request r, jsonb_array_elements(NEW.said->'findings') f WHERE r.id = NEW.request AND f->>'code' = 'stall_over_limit';
    RETURN NULL;
END $$;
CREATE TRIGGER note_long_stall AFTER UPDATE ON loopx_fleet.progress FOR EACH ROW
    WHEN (NEW.state = 'moved' AND OLD.state <> 'moved' AND NEW.said->'findings' @> '[{"code": "stall_over_limit"}]')
    EXECUTE FUNCTION loopx_fleet.note_long_stall();

-- Asks the same again: each open request is closed and another one takes its place, with what was accepted
-- and by whom. An answer that is still on its way belongs to the old request, and so cannot count for the new one.
CREATE FUNCTION loopx_fleet.ask_again(ids uuid[], why text) RETURNS SETOF loopx_fleet.request
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    UPDATE loopx_fleet.request SET closed_at = now(), closed_why = why, replaced_by = gen_random_uuid()
        WHERE id = ANY (ids) AND closed_at IS NULL;
    INSERT INTO loopx_fleet.request (id, plan, verb, host, registry, goal_id, wave, released_at, listed)
        SELECT r.replaced_by, r.plan, r.verb, r.host, r.registry, r.goal_id, r.wave, CASE WHEN r.released_at IS NOT NULL THEN now() END, coalesce(p.request, r.listed)
        FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id WHERE r.id = ANY (ids);
    INSERT INTO loopx_fleet.accepted (request, code, record, owner, reason, accepted_by, accepted_at)
        SELECT r.replaced_by, a.code, a.record, a.owner, a.reason, a.accepted_by, a.accepted_at
        FROM loopx_fleet.accepted a JOIN loopx_fleet.request r ON r.id = a.request WHERE r.id = ANY (ids);
    RETURN QUERY SELECT n.* FROM loopx_fleet.request n JOIN loopx_fleet.request r ON r.replaced_by = n.id WHERE r.id = ANY (ids);
END $$;
REVOKE EXECUTE ON FUNCTION loopx_fleet.ask_again FROM PUBLIC;
GRANT EXECUTE ON FUNCTION loopx_fleet.ask_again TO loopx_fleet_operator;

-- People see everything. An agent sees and changes what is its host's.
DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['host', 'agent', 'goal', 'plan', 'request', 'progress', 'accepted', 'evidence', 'event'] LOOP
        EXECUTE format('ALTER TABLE loopx_fleet.%I ENABLE ROW LEVEL SECURITY', name);
        EXECUTE format('CREATE POLICY people ON loopx_fleet.%I TO loopx_fleet_operator, loopx_fleet_viewer USING (true) WITH CHECK (true)', name);
        EXECUTE format('GRANT SELECT ON loopx_fleet.%I TO loopx_fleet_operator, loopx_fleet_viewer', name);
    END LOOP;
    FOREACH name IN ARRAY ARRAY['agent', 'goal', 'progress', 'evidence'] LOOP
        EXECUTE format('CREATE POLICY own ON loopx_fleet.%I TO loopx_fleet_agent USING (host = (SELECT loopx_fleet.my_host())) '
                       'WITH CHECK (host = (SELECT loopx_fleet.my_host()))', name);
        EXECUTE format('GRANT SELECT, INSERT, UPDATE ON loopx_fleet.%I TO loopx_fleet_agent', name);
    END LOOP;
END $$;
CREATE POLICY own ON loopx_fleet.request FOR SELECT TO loopx_fleet_agent USING (host = (SELECT loopx_fleet.my_host()));
CREATE POLICY own ON loopx_fleet.accepted FOR SELECT TO loopx_fleet_agent
    USING (EXISTS (SELECT FROM loopx_fleet.request r WHERE r.id = request));
CREATE POLICY own ON loopx_fleet.plan FOR SELECT TO loopx_fleet_agent
    USING (EXISTS (SELECT FROM loopx_fleet.request r WHERE r.plan = name));
GRANT SELECT ON loopx_fleet.request, loopx_fleet.accepted, loopx_fleet.plan TO loopx_fleet_agent;
GRANT DELETE ON loopx_fleet.goal TO loopx_fleet_agent;

-- The page and the plans read what all agents say at once. What one of them says is brought into the shape of
-- fleet.Progress, or refused: a text where a number belongs would blind everybody.
CREATE FUNCTION loopx_fleet.in_shape() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    SELECT jsonb_strip_nulls(to_jsonb(s) || jsonb_build_object('findings', (SELECT jsonb_agg(to_jsonb(f))
            FROM jsonb_to_recordset(nullif(s.findings, 'null')) AS f(code text, record text, acceptable boolean, detail text))))
        INTO NEW.said FROM jsonb_to_record(NEW.said) AS s(request uuid, state text, attempt int, exit int, reason_code text, sentence text,
            findings jsonb, missing text[], expected_stall_ms bigint, stall_ms bigint, bytes bigint, cursor text, operation_id text,
            began_at timestamptz, ended_at timestamptz)
        WHERE coalesce(expected_stall_ms, 0) BETWEEN 0 AND 1e12 AND coalesce(stall_ms, 0) BETWEEN 0 AND 1e12 AND coalesce(bytes, 0) BETWEEN 0 AND 1e14
            AND coalesce(began_at, now()) BETWEEN '0001-01-01Z' AND '9999-01-01Z' AND coalesce(ended_at, now()) BETWEEN '0001-01-01Z' AND '9999-01-01Z';
    RETURN NEW; -- without a row it is null, which the column refuses
END $$;
CREATE TRIGGER in_shape BEFORE INSERT OR UPDATE ON loopx_fleet.progress
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.in_shape();

-- Progress and evidence are of an open request of the same host. A move begins before its plan is changed or after it: else
-- somebody could skip a Goal that moves.
CREATE FUNCTION loopx_fleet.of_own_request() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
BEGIN
    IF TG_TABLE_NAME = 'progress' THEN
        IF NEW.state = 'running' THEN
            PERFORM FROM loopx_fleet.plan p JOIN loopx_fleet.request r ON r.plan = p.name WHERE r.id = NEW.request AND r.host = NEW.host FOR SHARE OF p;
        END IF;
    END IF;
    -- Found by its id alone: with the host among the conditions all open requests of that would be read.
    IF NOT coalesce((SELECT r.host = NEW.host AND r.closed_at IS NULL FROM loopx_fleet.request r WHERE r.id = NEW.request), false) THEN
        RAISE EXCEPTION 'the request is closed, or not one of this host' USING ERRCODE = '42501';
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER of_own_request BEFORE INSERT OR UPDATE ON loopx_fleet.progress
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.of_own_request();
CREATE TRIGGER of_own_request BEFORE INSERT OR UPDATE ON loopx_fleet.evidence
    FOR EACH ROW EXECUTE FUNCTION loopx_fleet.of_own_request();

-- What a second person approved stays as it was. Asking the same again goes through ask_again, for which these do not count.
CREATE POLICY approved ON loopx_fleet.request AS RESTRICTIVE FOR INSERT TO loopx_fleet_operator WITH CHECK (verb = 'rollback' OR NOT EXISTS (
    SELECT FROM loopx_fleet.plan p WHERE p.name = plan AND p.approved_by IS NOT NULL AND (p.limits->>'second_person')::boolean));
CREATE POLICY closed ON loopx_fleet.request AS RESTRICTIVE FOR UPDATE TO loopx_fleet_operator USING (closed_at IS NULL) WITH CHECK (true);
CREATE POLICY approved ON loopx_fleet.accepted AS RESTRICTIVE FOR INSERT TO loopx_fleet_operator WITH CHECK (NOT EXISTS (
    SELECT FROM loopx_fleet.request r JOIN loopx_fleet.plan p ON p.name = r.plan
    WHERE r.id = request AND p.approved_by IS NOT NULL AND (p.limits->>'second_person')::boolean));

-- Whoever may run a trigger function can hang it on a table of their own, with types whose casts are theirs
-- too: these would run with the rights of this schema's owner.
REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA loopx_fleet FROM PUBLIC;
GRANT EXECUTE ON FUNCTION loopx_fleet.speak TO loopx_fleet_agent;
GRANT EXECUTE ON FUNCTION loopx_fleet.my_host, loopx_fleet.my_queue, loopx_fleet.life, loopx_fleet.shown TO loopx_fleet_agent, loopx_fleet_operator, loopx_fleet_viewer;

GRANT INSERT (name, target, limits), UPDATE (limits, phase, why, digest, approved_by, began_at, began_by) ON loopx_fleet.plan TO loopx_fleet_operator;
GRANT INSERT (plan, verb, host, registry, goal_id, wave, released_at), UPDATE (wave, released_at, closed_at, closed_why)
    ON loopx_fleet.request TO loopx_fleet_operator;
GRANT INSERT (request, code, record, owner, reason) ON loopx_fleet.accepted TO loopx_fleet_operator;
GRANT INSERT (plan, what) ON loopx_fleet.event TO loopx_fleet_operator;

-- River's own tables. An agent works on the jobs of its own queue and cannot make any.
ALTER TABLE loopx_fleet_river.river_job ENABLE ROW LEVEL SECURITY;
ALTER TABLE loopx_fleet_river.river_queue ENABLE ROW LEVEL SECURITY;
CREATE POLICY people ON loopx_fleet_river.river_job TO loopx_fleet_operator, loopx_fleet_viewer USING (true) WITH CHECK (true);
CREATE POLICY people ON loopx_fleet_river.river_queue TO loopx_fleet_operator, loopx_fleet_viewer USING (true) WITH CHECK (true);
CREATE POLICY own ON loopx_fleet_river.river_job TO loopx_fleet_agent
    USING (queue = (SELECT loopx_fleet.my_queue())) WITH CHECK (queue = (SELECT loopx_fleet.my_queue()));
CREATE POLICY own ON loopx_fleet_river.river_queue TO loopx_fleet_agent
    USING (name = (SELECT loopx_fleet.my_queue())) WITH CHECK (name = (SELECT loopx_fleet.my_queue()));
CREATE INDEX river_job_of_request ON loopx_fleet_river.river_job ((args->>'request'))
    WHERE kind = 'loopx_fleet_request' AND state IN ('available', 'pending', 'retryable', 'running', 'scheduled');
GRANT USAGE ON SCHEMA loopx_fleet, loopx_fleet_river TO loopx_fleet_agent, loopx_fleet_operator, loopx_fleet_viewer;
GRANT SELECT ON ALL TABLES IN SCHEMA loopx_fleet_river TO loopx_fleet_operator, loopx_fleet_viewer;
GRANT INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA loopx_fleet_river TO loopx_fleet_operator;
GRANT USAGE ON ALL SEQUENCES IN SCHEMA loopx_fleet_river TO loopx_fleet_operator;
-- Only what River changes of a job that it works on: the id or the unique key of another one would be in the way of
-- jobs to come. A right to change whole rows is one to lock the table, too.
GRANT SELECT, UPDATE (state, attempt, attempted_at, attempted_by, errors, finalized_at, metadata, scheduled_at) ON loopx_fleet_river.river_job TO loopx_fleet_agent;
GRANT SELECT, INSERT, UPDATE (metadata, paused_at, updated_at) ON loopx_fleet_river.river_queue TO loopx_fleet_agent;
-- River's leader reads the jobs of all hosts at once, and one that it cannot read would stop them all.
ALTER TABLE loopx_fleet_river.river_job ADD CONSTRAINT readable CHECK (
    isfinite(scheduled_at) AND isfinite(coalesce(attempted_at, scheduled_at)) AND isfinite(coalesce(finalized_at, scheduled_at))
    AND array_position(attempted_by, NULL) IS NULL AND array_position(errors, NULL) IS NULL AND jsonb_typeof(metadata) = 'object');
