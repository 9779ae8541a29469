package fence

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// requireBlockers checks that FindOtherActivity reports exactly the given codes, in order.
func requireBlockers(t *testing.T, place authority.Place, r Registration, want ...string) []Remark {
	t.Helper()
	remarks, err := FindOtherActivity(place, r)
	require.NoError(t, err)
	var codes []string
	for _, remark := range remarks {
		codes = append(codes, remark.Code)
	}
	require.Equal(t, want, codes, "wrong blockers: %+v", remarks)
	return remarks
}

func setShadowStatus(t *testing.T, place authority.Place, status string) {
	t.Helper()
	writeFile(t, filepath.Join(place.ShadowManagement(), "state.json"), `{"status":"`+status+`"}`)
}

// writeRecovery writes the record of one of LoopX's own migrations.
func writeRecovery(t *testing.T, place authority.Place, id, text string) {
	t.Helper()
	writeFile(t, filepath.Join(place.LocalProvider(), id, "recovery.json"), text)
}

// beginColdImport leaves the files of an interrupted import by LoopX, and
// returns the path of its plan.
func beginColdImport(t *testing.T, place authority.Place) (plan string) {
	t.Helper()
	dir := filepath.Join(place.ShadowManagement(), "cold-imports")
	writeFile(t, filepath.Join(dir, "aa.json"), "{}") // an earlier plan that was never applied
	plan = filepath.Join(dir, fixture.SHA256([]byte(`"import-1"`))+".json")
	writeFile(t, plan, "{}")
	require.NoError(t, ColdImport{OperationID: "import-1"}.Engage(place))
	return plan
}

func TestIdleGoalHasNoBlockers(t *testing.T) {
	requireBlockers(t, newPlace(t), Registration{})
}

func TestEveryUnfinishedLoopXOperationIsABlocker(t *testing.T) {
	place := newUnfencedPlace(t)
	const outboxEntry = "0000000001-local-shadow-tx-x.prepared.json"
	writeFile(t, filepath.Join(place.ShadowOutbox(), "todos", outboxEntry), "{}")
	setShadowStatus(t, place, "bootstrapping")
	beginColdImport(t, place)
	writeRecovery(t, place, "cc", `{"phase":"prepared","goal_id":"harbour-crane"}`)
	// These two do not block this Goal.
	writeRecovery(t, place, "dd", `{"phase":"completed","goal_id":"harbour-crane"}`)
	writeRecovery(t, place, "ee", `{"phase":"prepared","goal_id":"other"}`)

	requireBlockers(t, place, Registration{},
		"shadow_outbox_pending",
		"shadow_management_in_progress",
		"cold_import_unfinished",
		"loopx_migration_unfinished")
}

func TestUnfinishedLoopXMigrationBlocksUnlessItsArchiveIsOfAnotherGoal(t *testing.T) {
	for header, want := range map[string][]string{
		`{"kind":"header","goal_id":"harbour-crane"}`: {"loopx_migration_unfinished"},
		`{"kind":"header","goal_id":"other`:           {"loopx_migration_unfinished"},
		`{"kind":"header","goal_id":"other"}`:         nil,
	} {
		place := newPlace(t)
		writeRecovery(t, place, "cc", `{"phase":"prepared"}`)
		writeFile(t, filepath.Join(place.LocalProvider(), "cc", "source.archive.jsonl"), header+"\n{}\n")

		requireBlockers(t, place, Registration{}, want...)
	}
}

func TestCompletedImportIsNoBlocker(t *testing.T) {
	place := newUnfencedPlace(t)
	plan := beginColdImport(t, place)
	writeFile(t, plan+".completed.json", "{}") // the name that LoopX 2.1.1 uses

	requireBlockers(t, place, Registration{})
}

func TestMalformedRecoveryRecordIsAnError(t *testing.T) {
	place := newPlace(t)
	writeRecovery(t, place, "ff", "{")

	_, err := FindOtherActivity(place, Registration{})

	assert.ErrorContains(t, err, "recovery.json")
}

// LoopX leaves the status at "active" after a promotion.
func TestPromotedShadowIsNoBlocker(t *testing.T) {
	place := newPlace(t)
	setShadowStatus(t, place, "active")

	requireBlockers(t, place, Registration{})
}

func TestShadowThatIsNotYetPromotedIsABlocker(t *testing.T) {
	for name, test := range map[string]struct {
		missingFile func(authority.Place) string
		detail      string
	}{
		"still capturing":       {authority.Place.WriterFence, "is active"},
		"interrupted promotion": {authority.Place.Journal, "did not finish"},
	} {
		t.Run(name, func(t *testing.T) {
			place := newPlace(t)
			setShadowStatus(t, place, "active")
			require.NoError(t, os.Remove(test.missingFile(place)))

			remarks := requireBlockers(t, place, Registration{}, "shadow_capture_active")

			assert.False(t, remarks[0].Acceptable, "an operator can override the blocker")
			assert.Contains(t, remarks[0].Detail, test.detail, "wrong explanation")
		})
	}
}

// newRegisteredPlace is newPlace with the Goal's entry from its project's registry.
func newRegisteredPlace(t *testing.T) (authority.Place, Registration) {
	t.Helper()
	place := newPlace(t)
	path := filepath.Join(place.Root(), "..", "project", ".loopx", "registry.json")
	registration, err := ReadRegistry(path, goal)
	require.NoError(t, err)
	return place, registration
}

func TestSecondStateFileIsABlocker(t *testing.T) {
	place, registration := newRegisteredPlace(t)
	second := filepath.Join(registration.Project, ".loopx", "goals", goal, "ACTIVE_GOAL_STATE.md")
	writeFile(t, second, "x")

	requireBlockers(t, place, registration, "second_state_file")
}

func TestRemoteAuthorityIsABlocker(t *testing.T) {
	place, registration := newRegisteredPlace(t)
	registration.Remote = true

	requireBlockers(t, place, registration, "remote_authority")
}

func TestStateFileSharedWithAnotherGoalIsABlocker(t *testing.T) {
	path := writeProjectRegistry(t, t.TempDir(), `{"goals": [
		{"id": "harbour-crane", "repo": ".", "state_file": "STATE.md"},
		{"id": "twin", "repo": ".", "state_file": "./STATE.md"}]}`)
	registration, err := ReadRegistry(path, goal)
	require.NoError(t, err)

	remarks := requireBlockers(t, newPlace(t), registration, "state_file_shared")

	assert.Equal(t, "twin", remarks[0].Record, "the other Goal is not named")
}

// Both projects would get the same fence and the same store.
func TestGoalIDSharedWithAnotherProjectIsABlocker(t *testing.T) {
	place := newUnfencedPlace(t)
	ours, theirs := filepath.Join(t.TempDir(), "STATE.md"), filepath.Join(t.TempDir(), "STATE.md")
	writeFile(t, ours, fixture.BakeryState)
	writeFile(t, theirs, fixture.BakeryState)
	writeFile(t, filepath.Join(place.Root(), "registry.global.json"),
		fmt.Sprintf(`{"goals": [{"id": %q, "state_file": %q}]}`, goal, theirs))

	requireBlockers(t, place, Registration{StateFile: ours}, "goal_id_shared")
	requireBlockers(t, place, Registration{StateFile: theirs})
}

// In a clone of a migrated project, an import would start a second history.
func TestRenderedStateFileIsABlockerOnlyWithoutItsStore(t *testing.T) {
	rendered := fixture.Path(t, "legacy-2.1.1", "01-wrapped-todo-and-metadata", "display.md")
	registration := Registration{StateFile: rendered}
	empty, err := authority.NewPlace(t.TempDir(), goal)
	require.NoError(t, err)

	requireBlockers(t, empty, registration, "state_file_shows_store")
	requireBlockers(t, newPlace(t), registration)
}
