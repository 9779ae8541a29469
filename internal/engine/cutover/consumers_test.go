package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func stateFileAt(cursor authority.Cursor) manifest.Consumer {
	return manifest.Consumer{Name: storeops.Display, Cursor: cursor}
}

// scanOperationsAfter returns what a consumer reads when it continues from its cursor.
func scanOperationsAfter(r *rig.MarkdownRig, kind authority.Kind, cursor authority.Cursor) (operations []string) {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	page, err := store.Scan(r.Context(), cursor, 100)
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
	for _, transaction := range page.Transactions {
		operations = append(operations, transaction.OperationID)
	}
	return operations
}

func assertConsumersAtFreeze(r *rig.MarkdownRig, want ...manifest.Consumer) {
	r.Helper()
	assert.Equal(r.T, want, r.ReadManifest().Fence.Consumers, "the freeze recorded wrong cursors")
}

func assertConsumersAtFreezeAndPromotion(r *rig.MarkdownRig, want ...manifest.Consumer) {
	r.Helper()
	assertConsumersAtFreeze(r, want...)
	assert.Equal(r.T, want, r.ReadManifest().Promotion.Consumers, "the promotion recorded wrong cursors")
}

func TestConsumersKeepTheirCursorsAcrossMigrations_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	// Shortened from what LoopX 2.1.1 writes. A run that planned without a store has no source.
	const runs = `{"goal_id":"a"}
{"todo_source":{"cursor":"2","provider_revision":"sqlite:0:2"}}
{"goal_id":"a"}
`
	runHistory := manifest.Consumer{Name: storeops.RunHistory, Cursor: 2}
	r := rig.NewMarkdown(t)

	r.MigrateToSQLite()

	assertConsumersAtFreezeAndPromotion(r, stateFileAt(1))

	// Both consumers fall behind. That holds no move to a journal, from which LoopX can update them.
	r.RunProject()
	r.ChangeTodos(authority.KindSQLite, "unseen", 3)
	index := filepath.Join(r.Flow.Place.Root(), "goals", rig.MarkdownGoal, "runs", "index.jsonl")
	require.NoError(t, os.MkdirAll(filepath.Dir(index), 0o700))
	rig.WriteFile(t, index, []byte(runs))
	unread := scanOperationsAfter(r, authority.KindSQLite, 2)
	require.Len(t, unread, 2, "wrong number of commits after the consumer's cursor")

	r.MigrateToJournal()

	assertConsumersAtFreezeAndPromotion(r, stateFileAt(1), runHistory)
	assert.Equal(t, unread, scanOperationsAfter(r, authority.KindFile, 2), "the consumer would read other commits")

	// LoopX cannot update the state file from a server, so it must catch up first.
	r.AddServer()
	refused, err := r.TryRun(rig.RequestToServer(r.Rig, request.CommandFreeze))

	holds := hold.Blocking(failure.AsRefusal(err).Holds)
	require.Len(t, holds, 1, "wrong number of holds")
	assert.Equal(t, hold.ConsumerBehind, holds[0].Code, "wrong hold")
	assert.Equal(t, storeops.Display, holds[0].Record, "the hold names another consumer")
	assert.True(t, holds[0].Acceptable, "the hold cannot be accepted")
	require.Len(t, refused.Next, 2, "wrong number of suggested commands")
	assert.Equal(t, request.CommandFreeze, refused.Next[0].Do.Command, "wrong first suggestion")
	assert.Equal(t, cutover.CommandProject, refused.Next[1].Do.Command, "wrong second suggestion")

	r.RunProject()
	r.MigrateToServer()

	assertConsumersAtFreezeAndPromotion(r, stateFileAt(4), runHistory)
}

// The freeze closes the manifest that records the import.
func TestUnwrittenStateFileKeepsTheCursorOfItsImport(t *testing.T) {
	r := rig.NewPromotedMarkdown(t)
	r.ChangeTodos(authority.KindSQLite, "unseen", 1)

	r.Run(rig.FreezeToFile())

	assertConsumersAtFreeze(r, stateFileAt(1))
}

// The search through earlier migrations grows with their number, so it must be over when agents start to wait.
func TestConsumersOfAQuietGoalAreReadBeforeTheFreeze_Slow(t *testing.T) {
	r := rig.NewPromotedMarkdown(t)
	r.DuringStall(func() error { return os.RemoveAll(filepath.Join(r.Flow.Folder.Dir(), "closed")) })

	r.Run(rig.CutoverTo(authority.KindFile))

	assertConsumersAtFreeze(r, stateFileAt(1))
}

func TestConsumersAreReadAgainAfterALateCommit(t *testing.T) {
	r := rig.NewPromotedMarkdown(t)
	// The commit changes no Todo, so the state file stays current.
	r.AsSoonAs(r.HasBegun(request.CommandCutover), func() { r.AppendCommits(authority.KindSQLite, "late", 1) })

	r.Run(rig.CutoverTo(authority.KindFile))

	assertConsumersAtFreeze(r, stateFileAt(2))
}
