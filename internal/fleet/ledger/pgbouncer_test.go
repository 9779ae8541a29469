//go:build scale

package ledger_test

import (
	"testing"

	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// bouncer starts a real PgBouncer with default settings in front of a site, and returns its port.
func bouncer(t *testing.T, site *ledgertest.Site, mode string) int {
	t.Helper()
	roles := []string{site.Role("north"), site.Role(ledgertest.Operator), site.Role(ledgertest.Viewer)}
	return site.DB.StartPgBouncer(t, mode, roles...)
}

func TestBehindPgBouncer(t *testing.T) {
	ctx, site := t.Context(), ledgertest.New(t, "north")
	port := bouncer(t, site, "session")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	operator, err := ledger.Open(ctx, site.DB.URL(site.Role(ledgertest.Operator), port))
	must(nil, err)
	defer operator.Close()
	north, err := ledger.OpenAgent(ctx, site.DB.URL(site.Role("north"), port))
	must(nil, err)
	defer north.Close()
	claim, err := north.Claim(ctx, "north", "first")
	must(nil, err)
	must(claim.Speak(ctx, "machine", 0, "step"))
	if _, err := north.Claim(ctx, "north", "second"); ledgertest.Reason(err) != "host_taken" {
		t.Error("a second agent:", err)
	}
	must(nil, claim.Close())
	must(nil, operator.Draft(ctx, fleet.Plan{Name: "spring", Target: "sqlite"}, []fleet.Key{{Host: "north", Registry: "harbour", Goal: "crane"}}))
	did, workers := make(chan string, 1), river.NewWorkers()
	river.AddWorker(workers, &worker{did: did})
	client, err := north.Client(river.Config{Queues: map[string]river.QueueConfig{fleet.Queue("north"): {MaxWorkers: 1}}, Workers: workers, LeaderElectionDisabled: true})
	must(nil, err)
	must(nil, client.Start(ctx))
	must(nil, north.Say(ctx, "north", fleet.Progress{Request: <-did, State: fleet.Ready}))
	must(nil, client.Stop(ctx))
	must(operator.Snapshot(ctx, ""))
	must(operator.SignIn(ctx, site.Role(ledgertest.Viewer), site.DB.Password()))
	if _, err := operator.SignIn(ctx, site.Role(ledgertest.Viewer), "wrong"); ledgertest.Reason(err) != "sign_in_refused" {
		t.Error("a wrong password:", err)
	}

	shared, err := ledger.OpenAgent(ctx, site.DB.URL(site.Role("north"), bouncer(t, site, "transaction")))
	must(nil, err)
	defer shared.Close()
	if _, err := shared.Claim(ctx, "north", "third"); ledgertest.Reason(err) != "fleet_needs_session" {
		t.Error("in transaction mode:", err)
	}
}
