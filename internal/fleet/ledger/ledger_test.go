package ledger_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

type worker struct {
	river.WorkerDefaults[ledger.Job]
	did    chan<- string
	putOff atomic.Bool
}

func (w *worker) Work(_ context.Context, job *river.Job[ledger.Job]) error {
	if !w.putOff.Swap(true) {
		return river.JobSnooze(time.Millisecond)
	}
	w.did <- job.Args.Request
	return nil
}

// An agent gets the jobs of its own queue, and can put one off, also where the clock is an hour ahead.
func TestAnAgentWorksOnItsQueue(t *testing.T) {
	ledger.Ahead(t, time.Hour)
	ctx := t.Context()
	site := ledgertest.New(t, "north", "south")
	operator, north := site.As(t, ledgertest.Operator), site.As(t, "north")
	goals := []fleet.Key{{Host: "north", Registry: "harbour", Goal: "crane"}, {Host: "south", Registry: "harbour", Goal: "quay"}}
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, goals); err != nil {
		t.Fatal(err)
	}
	did := make(chan string, 2)
	workers := river.NewWorkers()
	river.AddWorker(workers, &worker{did: did})
	client, err := north.Client(river.Config{Queues: map[string]river.QueueConfig{fleet.Queue("north"): {MaxWorkers: 2}}, Workers: workers, LeaderElectionDisabled: true})
	if err != nil {
		t.Fatal(err)
	}
	leader, err := operator.Client(river.Config{Queues: map[string]river.QueueConfig{"control": {MaxWorkers: 1}}, Workers: workers})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*river.Client[pgx.Tx]{client, leader} {
		if err := c.Start(ctx); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := c.Stop(context.Background()); err != nil {
				t.Error(err)
			}
		}()
	}
	item, plan, err := north.Item(ctx, <-did)
	if err != nil || item.Key != goals[0] || plan.Target != "sqlite" || item.Progress.State != fleet.Waiting {
		t.Fatal(item, plan, err)
	}
	select {
	case other := <-did:
		t.Fatal("the agent got", other)
	default:
	}
}

// What somebody can do who stole the credential of an agent.
func TestAnAgentCannot(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	site := ledgertest.New(t, "north", "south")
	operator, north := site.As(t, ledgertest.Operator), site.As(t, "north")
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "south", Registry: "harbour", Goal: "quay"}}); err != nil {
		t.Fatal(err)
	}
	var id string
	if err := operator.Pool.QueryRow(ctx, "SELECT id FROM loopx_fleet.request").Scan(&id); err != nil {
		t.Fatal(err)
	}
	if _, _, err := north.Item(ctx, id); ledgertest.Reason(err) != "request_unknown" {
		t.Error("reads a request of another host:", err)
	}
	if err := north.Say(ctx, "south", fleet.Progress{Request: id, State: fleet.Settled}); ledgertest.Reason(err) != "permission_denied" {
		t.Error("speaks for another host:", err)
	}
	if err := north.Say(ctx, "north", fleet.Progress{Request: id, State: fleet.Settled}); ledgertest.Reason(err) != "permission_denied" {
		t.Error("speaks of another host's request:", err)
	}
	for _, statement := range []string{
		"INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id) VALUES ('spring', 'cutover', 'north', 'harbour', 'crane')",
		"UPDATE loopx_fleet.request SET released_at = now()",
		"INSERT INTO loopx_fleet.accepted (request, code, record, owner, reason) VALUES ('" + id + "', 'a', 'b', 'c', 'd')",
		"INSERT INTO loopx_fleet_river.river_job (kind, args, queue, max_attempts) VALUES ('loopx_fleet_request', '{}', 'host_south', 1)",
		"UPDATE loopx_fleet.plan SET phase = 'running'",
		"DELETE FROM loopx_fleet.progress",
	} {
		_, err := north.Pool.Exec(ctx, statement)
		if server, is := errors.AsType[*pgconn.PgError](err); !is || server.Code != "42501" {
			t.Errorf("%s: %v", statement, err)
		}
	}
	for table, want := range map[string]int{"loopx_fleet.request": 0, "loopx_fleet.plan": 0, "loopx_fleet_river.river_job": 0} {
		var seen int
		if err := north.Pool.QueryRow(ctx, "SELECT count(*) FROM "+table).Scan(&seen); err != nil || seen != want {
			t.Errorf("%s: sees %d rows, %v", table, seen, err)
		}
	}
}

// A trigger function with the owner's rights, on a table of somebody else, would run the casts of its types
// with these rights.
func TestNobodyBorrowsTheOwnersRights(t *testing.T) {
	t.Parallel()
	site := ledgertest.New(t, "north")
	for _, who := range []string{"north", ledgertest.Viewer, ledgertest.Operator} {
		for _, function := range []string{"stop_at_surprise", "of_own_request"} {
			_, err := site.As(t, who).Pool.Exec(t.Context(), `CREATE TEMP TABLE own (request uuid, host text, state text);
				CREATE TRIGGER borrowed BEFORE INSERT ON own FOR EACH ROW EXECUTE FUNCTION loopx_fleet.`+function+`()`)
			if server, is := errors.AsType[*pgconn.PgError](err); !is || server.Code != "42501" {
				t.Errorf("%s hangs %s on a table: %v", who, function, err)
			}
		}
	}
}

// River's leader and the makers of plans work for all hosts. One agent cannot stop them with a job of its own.
func TestAnAgentLeavesTheQueueUsable(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	site := ledgertest.New(t, "north")
	operator, north := site.As(t, ledgertest.Operator), site.As(t, "north")
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "north", Registry: "harbour", Goal: "crane"}}); err != nil {
		t.Fatal(err)
	}
	for statement, code := range map[string]string{
		"UPDATE loopx_fleet_river.river_job SET id = id + 1":                                             "42501",
		"UPDATE loopx_fleet_river.river_job SET unique_key = 'other'":                                    "42501",
		"BEGIN; LOCK TABLE loopx_fleet_river.river_job IN ACCESS EXCLUSIVE MODE; COMMIT":                 "42501",
		"UPDATE loopx_fleet_river.river_job SET state = 'scheduled', scheduled_at = '-infinity'":         "23514",
		"UPDATE loopx_fleet_river.river_job SET state = 'running', attempted_at = '-infinity'":           "23514",
		"UPDATE loopx_fleet_river.river_job SET state = 'scheduled', attempted_by = ARRAY[NULL]::text[]": "23514",
	} {
		_, err := north.Pool.Exec(ctx, statement)
		if server, is := errors.AsType[*pgconn.PgError](err); !is || server.Code != code {
			t.Errorf("%s: %v", statement, err)
		}
	}
}

// A Goal that is skipped at the moment at which its agent begins does not move.
func TestSkippedWhileItBegins(t *testing.T) {
	t.Parallel()
	s := ledgertest.New(t, "north")
	ctx, north, operator, owner := t.Context(), s.As(t, "north"), s.As(t, ledgertest.Operator), s.As(t, ledgertest.Owner)
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "north", Registry: "harbour", Goal: "quay"}}); err != nil {
		t.Fatal(err)
	}
	said := make(chan error, 1)
	if err := operator.Change(ctx, "spring", func(c *ledger.Change) error {
		items, err := c.Open(ctx, &fleet.Key{Host: "north", Registry: "harbour", Goal: "quay"})
		if err != nil {
			return err
		}
		go func() { said <- north.Say(ctx, "north", fleet.Progress{Request: items[0].ID, State: fleet.Running}) }()
		for waits := false; !waits && len(said) == 0; {
			if err := owner.Pool.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')").Scan(&waits); err != nil {
				return err
			}
		}
		return c.Skip(ctx, "test", items[0].ID)
	}); err != nil {
		t.Fatal(err)
	}
	if err := <-said; err == nil {
		t.Error("it moves, and was skipped")
	}
}

// More findings than the database takes are told in parts, and larger evidence stays on its host. A long stall becomes an
// event, a Goal that is no longer reported is named, and a closed request stays as it was.
func TestWhatAnAgentSays(t *testing.T) {
	t.Parallel()
	s := ledgertest.New(t, "north")
	ctx, north, operator := t.Context(), s.As(t, "north"), s.As(t, ledgertest.Operator)
	if err := operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "north", Registry: "harbour", Goal: "quay"}}); err != nil {
		t.Fatal(err)
	}
	var id string
	if err := operator.Pool.QueryRow(ctx, "SELECT id FROM loopx_fleet.request").Scan(&id); err != nil {
		t.Fatal(err)
	}
	if unseen, err := north.Unseen(ctx, "north"); err != nil || !slices.Equal(unseen, []string{"harbour/quay"}) {
		t.Error(unseen, err)
	}
	many := make([]fleet.Finding, 60)
	for i := range many {
		many[i] = fleet.Finding{Code: "text_over_500", Record: fmt.Sprint("todo-", i), Acceptable: true, Detail: strings.Repeat("x", 100_000)}
	}
	if err := north.Say(ctx, "north", fleet.Progress{Request: id, State: fleet.Held, Findings: many}); err != nil {
		t.Fatal(err)
	}
	if item, _, err := north.Item(ctx, id); err != nil || !slices.Equal(item.Progress.Findings, many[:15]) || item.Progress.Sentence != "45 more holds are listed once these are accepted or solved" {
		t.Errorf("%d findings: %s, %v", len(item.Progress.Findings), item.Progress.Sentence, err)
	}
	long := []fleet.Finding{{Code: "stall_over_limit", Detail: "agents could not write for 2m"}}
	for _, p := range []fleet.Progress{{State: fleet.Running}, {State: fleet.Moved, Findings: long}, {State: fleet.Settled, Findings: long}} {
		p.Request = id
		if err := north.Say(ctx, "north", p); err != nil {
			t.Fatal(err)
		}
	}
	var events int
	if err := operator.Pool.QueryRow(ctx, "SELECT count(*) FROM loopx_fleet.event WHERE what = 'north/harbour/quay: agents could not write for 2m'").Scan(&events); err != nil || events != 1 {
		t.Errorf("%d events, %v", events, err)
	}
	if err := north.Keep(ctx, "north", id, "seal", make([]byte, ledger.LargestBundle+1)); ledgertest.Reason(err) != "fleet_refuses" {
		t.Error("a bundle that is too large:", err)
	}
	if err := north.Keep(ctx, "north", id, "seal", nil); err != nil {
		t.Error("a bundle that stays on its host:", err)
	}
	if item, _, err := north.Item(ctx, id); err != nil || item.Seal != "seal" || !item.OnHost {
		t.Error(item, err)
	}
	if _, err := operator.Pool.Exec(ctx, "UPDATE loopx_fleet.request SET closed_at = now()"); err != nil {
		t.Fatal(err)
	}
	if err := north.Keep(ctx, "north", id, "seal", nil); ledgertest.Reason(err) != "permission_denied" {
		t.Error("evidence of a closed request:", err)
	}
	if err := north.Say(ctx, "north", fleet.Progress{Request: id, State: fleet.Incident}); ledgertest.Reason(err) != "permission_denied" {
		t.Error("progress of a closed request:", err)
	}
}

// The clock of a host is an hour ahead. That is named, and does not hide for how long a Goal is frozen.
func TestAWrongClock(t *testing.T) {
	ledger.Ahead(t, time.Hour)
	s := ledgertest.New(t, "north")
	frozen := time.Now().Add(58 * time.Minute)
	goals := []fleet.Goal{{Key: fleet.Key{Registry: "harbour", Goal: "quay"}, Frozen: &frozen}}
	if err := s.As(t, "north").Report(t.Context(), fleet.Agent{Host: "north"}, goals); err != nil {
		t.Fatal(err)
	}
	var minutes int
	var problem string
	if err := s.As(t, ledgertest.Viewer).Pool.QueryRow(t.Context(), `SELECT round(extract(epoch FROM now() - frozen_since) / 60)::int, a.problem
		FROM loopx_fleet.goal JOIN loopx_fleet.agent a USING (host)`).Scan(&minutes, &problem); err != nil || minutes != 2 || problem != "its clock differs by 1h0m0s from that of the database" {
		t.Errorf("frozen for %d minutes, %q, %v", minutes, problem, err)
	}
}
