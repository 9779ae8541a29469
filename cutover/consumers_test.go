package cutover_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

func stateFileAt(cursor authority.Cursor) manifest.Consumer {
	return manifest.Consumer{Name: side.Display, Cursor: cursor}
}

// scanOperationsAfter returns what a consumer reads when it continues from its cursor.
func (r *markdownRig) scanOperationsAfter(kind authority.Kind, cursor authority.Cursor) (operations []string) {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	page, err := store.Scan(r.Context(), cursor, 100)
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
	for _, transaction := range page.Transactions {
		operations = append(operations, transaction.OperationID)
	}
	return operations
}

func (r *markdownRig) assertConsumersAtFreeze(want ...manifest.Consumer) {
	r.Helper()
	assert.Equal(r.T, want, r.readManifest().Fence.Consumers, "the freeze recorded wrong cursors")
}

func (r *markdownRig) assertConsumersAtFreezeAndPromotion(want ...manifest.Consumer) {
	r.Helper()
	r.assertConsumersAtFreeze(want...)
	assert.Equal(r.T, want, r.readManifest().Promotion.Consumers, "the promotion recorded wrong cursors")
}

func TestConsumersKeepTheirCursorsAcrossMigrations_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	// Shortened from what LoopX 2.1.1 writes. A run that planned without a store has no source.
	const runs = `{"goal_id":"a"}
{"todo_source":{"cursor":"2","provider_revision":"sqlite:0:2"}}
{"goal_id":"a"}
`
	runHistory := manifest.Consumer{Name: side.RunHistory, Cursor: 2}
	r := newMarkdownRig(t)

	r.migrateToSQLite()

	r.assertConsumersAtFreezeAndPromotion(stateFileAt(1))

	// Both consumers fall behind. That holds no move to a journal, from which LoopX can update them.
	r.runProject()
	r.changeTodos(authority.KindSQLite, "unseen", 3)
	index := filepath.Join(r.flow.Place.Root(), "goals", markdownGoal, "runs", "index.jsonl")
	require.NoError(t, os.MkdirAll(filepath.Dir(index), 0o700))
	writeFile(t, index, []byte(runs))
	unread := r.scanOperationsAfter(authority.KindSQLite, 2)
	require.Len(t, unread, 2, "wrong number of commits after the consumer's cursor")

	r.migrateToJournal()

	r.assertConsumersAtFreezeAndPromotion(stateFileAt(1), runHistory)
	assert.Equal(t, unread, r.scanOperationsAfter(authority.KindFile, 2), "the consumer would read other commits")

	// LoopX cannot update the state file from a server, so it must catch up first.
	r.addServer()
	refused, err := r.tryRun(requestToServer(r.rig, cutover.CommandFreeze))

	holds := hold.Standing(hold.AsRefusal(err).Holds)
	require.Len(t, holds, 1, "wrong number of holds")
	assert.Equal(t, hold.ConsumerBehind, holds[0].Code, "wrong hold")
	assert.Equal(t, side.Display, holds[0].Record, "the hold names another consumer")
	assert.True(t, holds[0].Acceptable, "the hold cannot be accepted")
	require.Len(t, refused.Next, 2, "wrong number of suggested commands")
	assert.Equal(t, cutover.CommandFreeze, refused.Next[0].Do.Command, "wrong first suggestion")
	assert.Equal(t, beside.CommandProject, refused.Next[1].Do.Command, "wrong second suggestion")

	r.runProject()
	r.migrateToServer()

	r.assertConsumersAtFreezeAndPromotion(stateFileAt(4), runHistory)
}

// The freeze closes the manifest that records the import.
func TestUnwrittenStateFileKeepsTheCursorOfItsImport(t *testing.T) {
	r := newPromotedMarkdownRig(t)
	r.changeTodos(authority.KindSQLite, "unseen", 1)

	r.run(freezeToFile())

	r.assertConsumersAtFreeze(stateFileAt(1))
}

// The search through earlier migrations grows with their number, so it must be over when agents start to wait.
func TestConsumersOfAQuietGoalAreReadBeforeTheFreeze_Slow(t *testing.T) {
	r := newPromotedMarkdownRig(t)
	r.duringStall(func() error { return os.RemoveAll(filepath.Join(r.flow.Folder.Dir(), "closed")) })

	r.run(cutoverTo(authority.KindFile))

	r.assertConsumersAtFreeze(stateFileAt(1))
}

func TestConsumersAreReadAgainAfterALateCommit(t *testing.T) {
	r := newPromotedMarkdownRig(t)
	// The commit changes no Todo, so the state file stays current.
	r.asSoonAs(r.hasBegun(cutover.CommandCutover), func() { r.appendCommits(authority.KindSQLite, "late", 1) })

	r.run(cutoverTo(authority.KindFile))

	r.assertConsumersAtFreeze(stateFileAt(2))
}
