package pgstore

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

func TestConformance_Slow(t *testing.T) {
	// Two databases in turn, so that "another store" is of another identity, and each of LoopX's formats is met.
	databases := []*testDB{newTestDB(t), newTestDBWithRoles(t, pgtest.New(t))}
	databases[1].installV1(t, "postgresql:22222222222222222222222222222222")
	runConformance(t, databases, 0)
	if fixture.Long() {
		t.Run("formats swapped", func(t *testing.T) { runConformance(t, databases, 1) })
	}
}

// runConformance runs the suite on a database of format v0 and one of v1. With a shift of 1, each case gets the other.
func runConformance(t *testing.T, databases []*testDB, shift int) {
	turn, last := shift, ""
	storetest.Run(t, storetest.Harness{
		Kind: authority.KindPostgreSQL,
		New: func(t testing.TB) authority.Store {
			turn++
			if t.Name() != last && strings.Contains(t.Name(), "rewritten") { // rewriteLast writes a row of the older format
				turn = 0
			} else if t.Name() != last && strings.Contains(last, "rewritten") {
				turn += shift
			}
			last = t.Name()
			b := databases[turn%2]
			return openFor(t, Options{Server: Server{DSN: b.DSN(b.operator)}, Tenant: "tenant-a", GoalID: freshGoal(), Mode: ReadWrite})
		},
		Reopen: func(t testing.TB, store authority.Store) authority.Store {
			return openFor(t,
				store.(*Store).options)
		},
		Load: func(t testing.TB, rows iter.Seq[authority.Row]) authority.Store {
			o := databases[shift].candidate(databases[shift].operator, freshGoal())
			c := createCandidate(t, o)
			load(t, c, rows)
			if err := c.Seal(t.Context()); err != nil {
				t.Fatal(err)
			}
			s := databases[shift].store(t, o.GoalID)
			g, err := s.Glance(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if err := s.ReleaseCandidate(t.Context(), o.CandidateID, g.End); err != nil {
				t.Fatal(err)
			}
			return s
		},
		Snapshot: func(t testing.TB, store authority.Store) fixture.Tree { return fixture.Tree(contents(t, store)) },
		Rewrite:  func(t testing.TB, store authority.Store) { rewriteLast(t, store.(*Store)) },
		Differences: storetest.Differences{
			ExpectedMustHaveShape: true,
			// LoopX does not count the expected revision here; the suite does.
			CapacityBytes:           Capacity + len(`"expected_provider_revision":null,`),
			RefusesNULAndSurrogates: true,
			WholeStates:             true,
		},
	})
}

func openFor(t testing.TB, o Options) authority.Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// asAdmin connects the superuser to a store's database.
func asAdmin(t testing.TB, s *Store) *pgx.Conn {
	t.Helper()
	config := s.runner.config.ConnConfig.Copy()
	config.User = pgtest.Admin
	conn, err := pgx.ConnectConfig(context.Background(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) }) // its end means nothing
	return conn
}

// contents is everything the database holds of a Goal, also where the store does not
// look, but for the time when its fence was turned.
func contents(t testing.TB, store authority.Store) (all string) {
	t.Helper()
	conn := asAdmin(t, store.(*Store))
	for _, table := range []string{"authority_heads", "authority_commits", "authority_events", "authority_receipts", "loopx_migrate_seals", "loopx_migrate_fences"} {
		var text *string
		err := conn.QueryRow(context.Background(), "SELECT string_agg((to_jsonb(t) - 'changed_at')::text, E'\n' ORDER BY t::text) FROM loopx_control_plane."+table+
			" AS t WHERE t.goal_id = $1", store.GoalID()).Scan(&text)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			t.Fatal(err)
		}
		if text != nil {
			all += *text + "\n"
		}
	}
	return all
}

// rewriteLast replaces the newest row as a superuser can who knows of the seals.
func rewriteLast(t testing.TB, s *Store) {
	t.Helper()
	head, err := s.Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	conn := asAdmin(t, s)
	for _, statement := range []string{
		"UPDATE loopx_control_plane.authority_commits SET projection = '{\"forged\": true}' WHERE tenant_id = $1 AND goal_id = $2 AND cursor = $3",
		"UPDATE loopx_control_plane.authority_heads SET head = '{\"forged\": true}' WHERE tenant_id = $1 AND goal_id = $2 AND cursor = $3",
		"DELETE FROM loopx_control_plane.loopx_migrate_seals WHERE tenant_id = $1 AND goal_id = $2 AND cursor = $3",
		`SELECT loopx_control_plane.loopx_migrate_seal_rows($1, $2, $3 - 1, $3, (SELECT updated_at FROM loopx_control_plane.authority_heads
			WHERE tenant_id = $1 AND goal_id = $2), 'commit')`,
	} {
		if _, err := conn.Exec(context.Background(), statement, s.options.Tenant, s.GoalID(), int64(head.Cursor)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Audit(context.Background(), nil, nil); err != nil {
		t.Fatalf("the forgery is not one, the audit finds it: %v", err)
	}
}
