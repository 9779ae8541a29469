package fence

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const (
	coldImportFence = `{"schema_version": "loopx_cold_source_import_writer_fence_v0",
		"state": "engaged", "goal_id": "harbour-crane", "fence_id": "cold-import:op",
		"import_operation_id": "op", "import_plan_sha256": "ab"}`
	newGoalFence = `{"schema_version": "loopx_new_goal_writer_fence_v0",
		"state": "engaged", "goal_id": "harbour-crane", "fence_id": "new-goal:op",
		"creation_operation_id": "op", "creation_identity_sha256": "ab",
		"creation_completed": true}`
)

// newUnfencedPlace returns a Goal that has no writer fence.
func newUnfencedPlace(t *testing.T) authority.Place {
	t.Helper()
	place := newPlace(t)
	require.NoError(t, os.Remove(place.WriterFence()))
	return place
}

func assertWriterFence(t *testing.T, place authority.Place, want WriterFenceState) {
	t.Helper()
	got := ReadWriterFence(place)
	assert.Equal(t, want, got.State, "wrong state of the writer fence %+v", got)
}

func TestWriterFencesOfLoopXAreEngaged(t *testing.T) {
	for name, text := range map[string]string{"import": coldImportFence, "new Goal": newGoalFence} {
		t.Run(name, func(t *testing.T) {
			place := newPlace(t)
			writeFile(t, place.WriterFence(), text)
			assertWriterFence(t, place, WriterFenceEngaged)
		})
	}
}

func TestMalformedWriterFenceIsUnreadable(t *testing.T) {
	for name, text := range map[string]string{
		"empty":               "",
		"extra key":           strings.Replace(coldImportFence, `"state"`, `"x":1,"state"`, 1),
		"another Goal":        strings.Replace(coldImportFence, goal, "other", 1),
		"unknown state":       strings.Replace(coldImportFence, "engaged", "lifted", 1),
		"untrimmed id":        strings.Replace(coldImportFence, "cold-import:op", " cold ", 1),
		"unknown schema":      strings.Replace(coldImportFence, "cold_source", "warm_source", 1),
		"unfinished creation": strings.Replace(newGoalFence, "true", "false", 1),
		"string for boolean":  strings.Replace(newGoalFence, "true", `"true"`, 1),
	} {
		t.Run(name, func(t *testing.T) {
			place := newPlace(t)
			writeFile(t, place.WriterFence(), text)
			assertWriterFence(t, place, WriterFenceUnreadable)
		})
	}
}

func TestMissingWriterFenceIsAbsent(t *testing.T) {
	assertWriterFence(t, newUnfencedPlace(t), WriterFenceAbsent)
}

func TestFolderInPlaceOfTheWriterFenceIsUnreadable(t *testing.T) {
	place := newUnfencedPlace(t)
	require.NoError(t, os.Mkdir(place.WriterFence(), 0o700))
	assertWriterFence(t, place, WriterFenceUnreadable)
}

var ourImport = ColdImport{OperationID: "op-1", Plan: authority.DigestOf([]byte("plan"))}

func TestLiftUndoesEngageInEitherSchema(t *testing.T) {
	for schema, engage := range map[string]func(authority.Place) error{
		"loopx_cold_source_import_writer_fence_v0":  ourImport.Engage,
		"loopx_legacy_coordination_writer_fence_v0": ourImport.EngageOldest,
	} {
		t.Run(schema, func(t *testing.T) {
			place := newUnfencedPlace(t)
			before := fixture.TreeHash(t, place.Root())

			require.NoError(t, engage(place))
			require.NoError(t, engage(place), "engaging cannot be repeated")

			want := WriterFence{State: WriterFenceEngaged, ID: "cold-import:op-1", Schema: schema}
			assert.Equal(t, want, ReadWriterFence(place), "the wrong fence was written")
			found, ok := EngagedImport(place)
			assert.True(t, ok, "the fence is not recognized as that of an import")
			assert.Equal(t, ourImport, found, "the fence names another import")

			require.NoError(t, ourImport.Lift(place))
			require.NoError(t, ourImport.Lift(place), "Lift cannot be repeated")

			fixture.Unchanged(t, place.Root(), before)
		})
	}
}

// Lifting it would let agents write to Markdown files beside a live store.
func TestForeignWriterFenceIsNeitherReplacedNorLifted(t *testing.T) {
	fencedBy := func(other ColdImport) authority.Place {
		place := newUnfencedPlace(t)
		require.NoError(t, other.Engage(place))
		return place
	}
	for name, place := range map[string]authority.Place{
		"promotion by LoopX": newPlace(t),
		"another operation":  fencedBy(ColdImport{OperationID: "op-2", Plan: ourImport.Plan}),
		"another plan":       fencedBy(ColdImport{OperationID: "op-1", Plan: authority.Digest{1}}),
	} {
		t.Run(name, func(t *testing.T) {
			before := fixture.TreeHash(t, place.Root())

			assert.ErrorIs(t, ourImport.Engage(place), ErrForeignFence)
			assert.ErrorIs(t, ourImport.Lift(place), ErrForeignFence)

			fixture.Unchanged(t, place.Root(), before)
		})
	}
}

func TestFenceOfAPromotionIsNotThatOfAnImport(t *testing.T) {
	found, ok := EngagedImport(newPlace(t))
	assert.False(t, ok, "the fence was taken for that of the import %+v", found)
}
