package rehearsal

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var workloadStart = time.Date(2026, 11, 3, 9, 0, 0, 0, time.UTC)

// markdownGoal copies the fixture legacy/name, and sets its handoff mode.
func markdownGoal(t *testing.T, name, mode string) goalCopy {
	t.Helper()
	dir := fixture.Copy(t, "legacy/"+name)
	registration, err := fence.ReadRegistry(dir+"/project/.loopx/registry.json", "demo-"+name)
	require.NoError(t, err)
	place, err := authority.NewPlace(registration.RuntimeRoot, "demo-"+name)
	require.NoError(t, err)

	goal := goalCopy{dir: dir, place: place, registration: registration}
	files, err := goal.loadFiles()
	require.NoError(t, err)
	require.NoError(t, goal.writeFiles(markdown.Returned{State: markdown.InMode(files.State, mode)}))
	return goal
}

// The expected answers follow from LoopX's rules for each handoff mode.
func TestBuiltInWorkloadProvokesEachRefusalAndReleasesItsLeases(t *testing.T) {
	const (
		applied       = "applied"
		replayed      = "already_applied"
		claimed       = "rejected todo_already_claimed"
		noLeases      = "rejected handoff_mode_forbids_lease"
		dependency    = "rejected dependency_closed"
		staleLease    = "conflict stale_lease_fence"
		reusedID      = "conflict operation_identity_mismatch"
		staleRevision = "conflict provider_revision_mismatch"
	)
	for mode, want := range map[string][]string{
		"hard_lease": {
			applied, applied, claimed, applied, applied, replayed, applied, staleLease,
			applied, applied, reusedID, staleRevision, applied, applied, applied,
			dependency, applied, applied, applied, applied, "not_asked",
		},
		"soft_claim": {
			applied, applied, claimed, applied, noLeases, replayed, noLeases, noLeases,
			applied, claimed, reusedID, staleRevision, applied, applied, applied,
			dependency, applied, applied, applied, applied, "not_asked",
		},
	} {
		t.Run(mode, func(t *testing.T) {
			goal := markdownGoal(t, "small", mode)
			store, err := openFilesStore(goal)
			require.NoError(t, err)
			before := store.head
			runner := &workloadRunner{store: store, clock: time.Now}

			result, err := runner.runAll(t.Context(), BuiltIn(before, 1, workloadStart))

			require.NoError(t, err)
			assert.Equal(t, want, result.answers, "wrong answers")
			after, err := goal.headFromFiles()
			require.NoError(t, err)
			assertChangedLeasesReleased(t, head.Of(before), head.Of(after))
		})
	}
}

func assertChangedLeasesReleased(t *testing.T, before, after head.Head) {
	t.Helper()
	for _, lease := range after.Leases {
		if bytes.Equal(lease.Text, before.Leases.Text(lease.TodoID)) {
			continue
		}
		status := after.Leases.Of(lease.TodoID).Text("status")
		assert.Equal(t, "released", status, "the workload left a lease on %s", lease.TodoID)
	}
}
