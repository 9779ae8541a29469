package ledgertest

import "testing"

// Fill fills the database as if the agents had reported and the plan "spring" were under way. Goal number i, from
// 1, is on host i modulo the number of hosts. Wave 1 has one Goal and wave 2 has ten, all settled with write
// stalls of 40 to 480 ms. Wave 3 has a quarter of all Goals. Of every 100 in it, 80 are settled, 9 moved, 4
// running, 4 held, 2 waiting for a lock and 1 reverted, which has stopped the plan. Wave 4 is ready. Every 97th
// Goal has holds. Goal 90 has been frozen for the SQL interval frozen.
func (s *Site) Fill(t testing.TB, goals int, frozen string) {
	t.Helper()
	ctx := t.Context()
	tx, err := s.As(t, Owner).Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		sql  string
		args []any
	}{
		{`INSERT INTO loopx_fleet.agent (host, version, program, loopx, node, slots, problem, started_at, seen_at)
			SELECT name, '1.0.0', '1.0.0', '2.1.1', '22.11.0', 2, '', now() - interval '3 days', now() + interval '1 hour' FROM loopx_fleet.host`, nil}, // never silent, even in a slow test
		{`CREATE TEMP TABLE filled AS SELECT i, h.name AS host, 'harbour' AS registry, kind[1 + i % 8] || '-' || to_char(i, 'FM000000') AS goal_id
			FROM generate_series(1, $1::int) i, (SELECT array_agg(name ORDER BY name) AS names FROM loopx_fleet.host) n,
			(SELECT ARRAY['crane', 'quay', 'pilot', 'anchor', 'buoy', 'billing', 'search', 'mail'] AS kind) k,
			LATERAL (SELECT n.names[1 + i % array_length(n.names, 1)] AS name) h`, []any{goals}},
		{`INSERT INTO loopx_fleet.goal (host, registry, goal_id, authority, phase, live, frozen_since, bytes, transactions, holds, elsewhere, orphan, problem)
			SELECT host, registry, goal_id, (ARRAY['file', 'file', 'journal', 'sqlite'])[1 + i % 4], 'none', i <> 90, CASE i WHEN 90 THEN now() - $1::interval END,
			100000 + i * 1000, i * 10, CASE i % 97 WHEN 0 THEN '{"lease_live": 2}' ELSE '{}' END::jsonb, '', '', '' FROM filled`, []any{frozen}},
		{`INSERT INTO loopx_fleet.plan (name, target, limits) VALUES ('spring', 'postgresql', '{"stall_ns": 1000000000}')`, nil},
		{`UPDATE loopx_fleet.plan SET phase = 'running', began_at = now(), began_by = session_user`, nil},
		{`INSERT INTO loopx_fleet.event (plan, what) VALUES ('spring', 'planned'), ('spring', 'started in 4 waves'), ('spring', 'wave 3 begins')`, nil},
		{`INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id, wave, released_at)
			SELECT 'spring', 'cutover', host, registry, goal_id, wave, CASE WHEN wave < 4 THEN now() END
			FROM filled, LATERAL (SELECT CASE WHEN i = 1 THEN 1 WHEN i <= 11 THEN 2 WHEN i <= 11 + $1::int / 4 THEN 3 ELSE 4 END AS wave) w`, []any{goals}},
		{`INSERT INTO loopx_fleet.progress (request, host, state, said) SELECT r.id, r.host, state, jsonb_strip_nulls(jsonb_build_object('state', state, 'attempt', 1,
				'stall_ms', CASE WHEN state IN ('moved', 'settled') THEN 40 + i % 12 * 40 END,
				'reason_code', CASE state WHEN 'held' THEN 'lease_live' WHEN 'later' THEN 'lock_timeout' WHEN 'given_back' THEN 'stall_exceeded' END,
				'sentence', CASE state WHEN 'held' THEN 'an agent has a lease that is not over' WHEN 'later' THEN 'another process holds a lock; nothing was changed'
					WHEN 'given_back' THEN 'the write stall would have been longer than 1 s; everything was undone' END))
			FROM filled f JOIN loopx_fleet.request r USING (host, registry, goal_id), LATERAL (SELECT i % 100 AS part) m, LATERAL (SELECT CASE WHEN r.wave < 3 THEN 'settled' WHEN r.wave = 4 THEN 'ready'
				WHEN part < 80 THEN 'settled' WHEN part < 89 THEN 'moved' WHEN part < 93 THEN 'running' WHEN part < 97 THEN 'held' WHEN part < 99 THEN 'later' ELSE 'given_back' END AS state) s`, nil},
		{`DROP TABLE filled`, nil},
		{`ANALYZE`, nil},
	} {
		if _, err := tx.Exec(ctx, step.sql, step.args...); err != nil {
			t.Fatalf("%.60s: %v", step.sql, err)
		}
	}
	if err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
}
