package coordination_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// harbour is LoopX's own Goal of the fixtures, in its runtime root, and the flow over it.
type harbour struct {
	*testing.T
	flow *cutover.Flow
	ops  int
}

const (
	harbourGoal   = "harbour-crane"
	harbourTenant = "harbour"
)

func newHarbour(t *testing.T) *harbour {
	t.Helper()
	opened, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime"),
		GoalID: harbourGoal, LoopX: "none"})
	require.NoError(t, err)
	stores := stores.Remembering().Pooled() // as in a command
	opened.Flow.Server, opened.Flow.Stores = another(t), stores
	t.Cleanup(stores.Close)
	return &harbour{T: t, flow: opened.Flow}
}

// do previews and executes a step of the flow.
func (h *harbour) do(request request.Request) {
	h.Helper()
	h.ops++
	request.OperationID = fmt.Sprintf("step-%d", h.ops)
	preview, err := h.flow.Run(h.Context(), request)
	require.NoError(h, err)
	request.Execute, request.PlanDigest = true, preview.PlanDigest
	_, err = h.flow.Run(h.Context(), request)
	require.NoError(h, err)
}

// forward promotes the Goal to a store of a kind.
func (h *harbour) forward(kind authority.Kind) {
	h.Helper()
	freeze := request.Request{Command: request.CommandFreeze, To: request.Target{Kind: kind}}
	if kind == authority.KindPostgreSQL {
		freeze.To.Server, freeze.To.Tenant = h.flow.Server, harbourTenant
		freeze.Accept = []manifest.Accepted{{Hold: "needs_service_runtime", Record: harbourTenant, Owner: "ops", Reason: "the service runtime is there"}}
	}
	h.do(freeze)
	for _, command := range []string{request.CommandImport, request.CommandCompare, request.CommandPromote} {
		step := request.Request{Command: command}
		if command == request.CommandPromote && kind == authority.KindPostgreSQL {
			step.Accept = []manifest.Accepted{{Hold: "rehearsal_missing", Record: "postgresql", Owner: "ops", Reason: "it is a test"}}
		}
		h.do(step)
	}
}

// on runs work as an agent that opens the Goal's store of a kind anew.
func (h *harbour) on(kind authority.Kind, work func(a *coordination.Authority)) {
	h.Helper()
	ref := driver.Ref{Kind: kind, Goal: harbourGoal, Path: h.flow.Place.Journal(), IdentityFile: h.flow.Place.StoreIdentity(), Access: driver.AccessWrite}
	switch kind {
	case authority.KindSQLite:
		ref.Path = h.flow.Place.Database()
	case authority.KindPostgreSQL:
		ref = driver.Ref{Kind: kind, Goal: harbourGoal, Server: h.flow.Server, Tenant: harbourTenant, Access: driver.AccessWrite}
	}
	s, err := h.flow.Stores.Open(h.Context(), ref)
	require.NoError(h, err)
	work(&coordination.Authority{Store: s, Clock: (&clock{epochAt.AddDate(0, 1, 0)}).now})
	require.NoError(h, s.Close())
}

// TestLeaseAcrossMigrations_Slow: an agent that has a lease goes on with it in whichever store the Goal
// is, and completes its Todo in the end. No move asks it to stop.
func TestLeaseAcrossMigrations_Slow(t *testing.T) {
	h := newHarbour(t)
	h.flow.Clock = (&clock{epochAt.AddDate(0, 1, 0)}).now // by which the lease runs
	var held coordination.Receipt
	renews := func(a *coordination.Authority) {
		t.Helper()
		h.ops++
		got := a.Apply(t.Context(), renewRequest(harbourGoal, fmt.Sprintf("renew-%d", h.ops), 1, held))
		applied(t, got)
		if got.Receipt.LeaseEpoch != held.LeaseEpoch || got.Receipt.LeaseID != held.LeaseID {
			t.Errorf("renewed as %+v, held as %+v", got.Receipt, held)
		}
	}
	h.on(authority.KindFile, func(a *coordination.Authority) {
		applied(t, a.Apply(t.Context(), envelope(harbourGoal, "create", 1, coordination.Command{Type: coordination.CreateTodo,
			TodoID: todoID(0), Set: tokens("text", `"grease the bearings"`, "role", `"agent"`)})))
		claimed := a.Apply(t.Context(), claimRequest(harbourGoal, "claim", 1, 0, 0))
		applied(t, claimed)
		held = claimed.Receipt
	})
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		h.forward(kind)
		h.on(kind, renews)
		h.do(request.Request{Command: request.CommandRollback})
		h.on(authority.KindFile, renews)
	}
	h.forward(authority.KindSQLite)
	h.on(authority.KindSQLite, func(a *coordination.Authority) {
		applied(t, a.Apply(t.Context(), completeRequest(harbourGoal, "complete", 1, held)))
	})
}

// TestReplayAcrossMigrations_Slow promotes LoopX's own Goal to SQLite and to PostgreSQL and rolls
// each back. Agents work before, between and after; every operation keeps its receipt, in
// whichever store the Goal is, and the counters go on where they were.
func TestReplayAcrossMigrations_Slow(t *testing.T) {
	h := newHarbour(t)
	var requests []coordination.Envelope
	var first []coordination.Result
	revisions := int64(0)
	work := func(label string) func(a *coordination.Authority) {
		return func(a *coordination.Authority) {
			t.Helper()
			for i, e := range requests {
				replayed(t, a.Apply(t.Context(), e), first[i])
			}
			do := func(e coordination.Envelope) coordination.Receipt {
				got := a.Apply(t.Context(), e)
				applied(t, got)
				requests, first = append(requests, e), append(first, got)
				return got.Receipt
			}
			claim := do(claimRequest(harbourGoal, "claim-"+label, 1, 0, revisions))
			do(renewRequest(harbourGoal, "renew-"+label, 1, claim))
			do(releaseRequest(harbourGoal, "release-"+label, 1, claim))
			if revisions += 3; claim.LeaseEpoch != revisions/3 {
				t.Fatalf("%s: epoch %d after %d commits on the Todo", label, claim.LeaseEpoch, revisions)
			}
		}
	}
	h.on(authority.KindFile, func(a *coordination.Authority) {
		create := envelope(harbourGoal, "create", 1, coordination.Command{Type: coordination.CreateTodo, TodoID: todoID(0),
			Set: tokens("text", `"grease the bearings"`, "role", `"agent"`)})
		got := a.Apply(t.Context(), create)
		applied(t, got)
		requests, first = append(requests, create), append(first, got)
	})
	h.on(authority.KindFile, work("before"))
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL} {
		h.forward(kind)
		h.on(kind, work("on-"+string(kind)))
		h.do(request.Request{Command: request.CommandRollback})
		h.on(authority.KindFile, work("back-from-"+string(kind)))
	}
}
