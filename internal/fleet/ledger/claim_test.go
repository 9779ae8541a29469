package ledger_test

import (
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// One agent speaks for a host at a time, on the machine that the database knows.
func TestWhoSpeaksForAHost(t *testing.T) {
	t.Parallel()
	s := ledgertest.New(t, "north", "south")
	ctx := t.Context()
	north, operator := s.As(t, "north"), s.As(t, ledgertest.Operator)
	for host, role := range map[string]string{"north": "other", "east": s.Role("north")} {
		if err := s.As(t, ledgertest.Owner).AddHost(ctx, host, role); ledgertest.Reason(err) != "host_exists" {
			t.Errorf("%s speaks for %s: %v", role, host, err)
		}
	}
	first, err := north.Claim(ctx, "north", "p1")
	if err != nil || !first.Holds(ctx) {
		t.Fatal(err)
	}
	if other, err := s.As(t, "south").Claim(ctx, "south", "p1"); err != nil || other.Close() != nil {
		t.Fatal("another host waits:", err)
	}
	if _, err := north.Claim(ctx, "north", "p2"); ledgertest.Reason(err) != "host_taken" || !strings.Contains(err.Error(), "another agent speaks for north, since 20") {
		t.Error(err)
	}
	if _, err := north.Claim(ctx, "north", "p1"); ledgertest.Reason(err) != "host_taken" {
		t.Error(err)
	}
	for first.Holds(ctx) { // the server was asked to end what this process had lost
		time.Sleep(time.Millisecond)
	}
	second, err := north.Claim(ctx, "north", "p1")
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "north", Registry: "harbour", Goal: "quay"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := operator.Pool.Exec(ctx, "UPDATE loopx_fleet.plan SET phase = 'running'"); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		machine string
		turn    int64
		step    string
		want    int64 // 0 for a copy
	}{
		{"a", 0, "s1", 1},
		{"a", 1, "s2", 2},
		{"a", 1, "s3", 0}, // a clone of the machine, from before the last turn
		{"a", 1, "s2", 3}, // the machine itself, which lost the answer
		{"b", 9, "s4", 0}, // a copy of its files
		{"a", 7, "s5", 8}, // a database that was restored
	} {
		turn, err := second.Speak(ctx, c.machine, c.turn, c.step)
		if turn != c.want || (ledgertest.Reason(err) == "host_copied") != (c.want == 0) {
			t.Errorf("%d: turn %d, %v", i, turn, err)
		}
		if p, err := operator.Plan(ctx, "spring"); err != nil || (p.Phase == fleet.Stopped) != (c.turn == 7) {
			t.Errorf("%d: the plan is %s, %v", i, p.Phase, err)
		}
	}
	if err := north.MoveHost(ctx, "north"); ledgertest.Reason(err) != "permission_denied" {
		t.Error("an agent moves its host:", err)
	}
	if err := operator.MoveHost(ctx, "north"); err != nil {
		t.Error(err)
	}
	if turn, err := second.Speak(ctx, "b", 0, "s6"); turn != 1 || err != nil {
		t.Error(turn, err)
	}
	if err := operator.MoveHost(ctx, "east"); ledgertest.Reason(err) != "host_unknown" {
		t.Error(err)
	}
}

// PgBouncer refuses startup parameters that it does not know.
func TestSettingsAreNoStartupParameters(t *testing.T) {
	t.Parallel()
	var startup, timeout string
	err := ledgertest.New(t).As(t, ledgertest.Viewer).Pool.QueryRow(t.Context(),
		"SELECT string_agg(name, ' '), current_setting('lock_timeout') FROM pg_settings WHERE source = 'client'").Scan(&startup, &timeout)
	if err != nil || startup != "application_name" || timeout != "5s" {
		t.Error(startup, timeout, err)
	}
}
