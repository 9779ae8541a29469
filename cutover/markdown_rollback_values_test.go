package cutover_test

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/strict"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

const untidyTodoID = "todo_cb537be46f07"

func (r *markdownRig) commitToSQLite(operation string, change func(decodedHead)) {
	r.Helper()
	store := r.openSQLite(side.AccessWrite)
	defer store.Close()
	r.commitHeadChange(store, operation, func(h decodedHead) {
		change(h)
		h.applyChange("x", 0) // also updates the digest of the Todos
	})
}

func (r *markdownRig) commitUntidyTodo(status string) {
	r.Helper()
	r.commitToSQLite(status, func(h decodedHead) {
		maps.Copy(h.records("todos")[untidyTodoID], map[string]any{"status": status, "done": status != "open",
			"note": "two\nlines", "required_write_scopes": []any{"src/*.{ts,tsx}"},
			"completion_validation_required": true, "completion_validation_sha256": "00"})
	})
}

func rollbackWithoutValues() cutover.Request {
	return rollbackToMarkdown(knownHold("field_not_expressible", ""), knownHold("validation_missing", ""))
}

func listHeldFields(holds []hold.Hold) map[string]bool {
	isAcceptable := map[string]bool{}
	for _, h := range holds {
		isAcceptable[h.Code+filepath.Ext(h.Record)] = h.Acceptable
	}
	return isAcceptable
}

func TestValuesHoldARollbackUntilTheirTodoIsFinished(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newPromotedMarkdownRig(t)
	r.typeProse()
	for _, status := range []string{"deferred", "done"} {
		r.commitUntidyTodo(status)

		refusal := r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "field_not_expressible")

		assert.Equal(t, map[string]bool{
			"field_not_expressible.note":                      true,
			"field_not_expressible.required_write_scopes":     status == "done",
			"validation_missing.completion_validation_sha256": status == "done",
		}, listHeldFields(refusal.Holds), "wrong holds for a Todo that is %s", status)
		assert.Equal(t, status == "done", !strict.HasFailingWarning(r.readHealth()), "--strict with a %s Todo", status)
	}

	r.killBehindFence(rollbackWithoutValues())
	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireMarkdownAuthority()
	assert.Contains(t, r.readStateFile(), "note=two%20lines", "the note is not collapsed")
	assert.NotContains(t, r.readStateFile(), "tsx", "a part of the scope remains")
	assert.Contains(t, r.readStateFile(), typedProse, "the prose was lost")
	archive := filepath.Join(r.flow.Place.Root(), r.readManifest().Rollback.Archive.Where)
	assert.Contains(t, r.readText(archive), "src/*.{ts,tsx}", "the archive lacks the original")
}

func TestAcceptanceDoesNotCoverATodoThatWasReopenedBeforeTheFreeze(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newPromotedMarkdownRig(t)
	r.commitUntidyTodo("done")
	r.asSoonAs(r.hasBegun(cutover.CommandRollback), func() { r.commitUntidyTodo("open") })

	_, err := r.tryRun(rollbackWithoutValues())

	assert.Equal(t, "field_not_expressible", hold.AsRefusal(err).Reason, "wrong reason for: %v", err)
	r.requireAuthority(authority.KindSQLite)
}

func TestRollbackWithoutARemedyOffersAnotherStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for code, change := range map[string]func(decodedHead){
		"todo_vanished": func(h decodedHead) {
			h["todos"] = slices.DeleteFunc(h["todos"].([]any), func(todo any) bool {
				return todo.(map[string]any)["todo_id"] == "todo_ea9f53d270de"
			})
		},
		"lease_went_backwards": func(h decodedHead) { h.records("leases")[leasedTodoID]["version"] = 0 },
		"lease_expiry_unreadable": func(h decodedHead) {
			maps.Copy(h.records("leases")[leasedTodoID], map[string]any{"status": "active", "expires_at": "soon"})
		},
	} {
		t.Run(code, func(t *testing.T) {
			r := newPromotedMarkdownRig(t)
			r.typeProse()
			r.commitToSQLite("change", change)

			result, err := r.flow.Run(t.Context(), rollbackToMarkdown())

			holds := slices.DeleteFunc(hold.AsRefusal(err).Holds, func(h hold.Hold) bool { return h.Code == hold.LeaseActive })
			require.Equal(t, map[string]bool{code: false}, listHeldFields(holds), "%v", err)
			assert.Contains(t, holds[0].Remedy, "no command cures this")
			_, err = r.tryRunAcceptingHolds(result.Next[0].Do)
			require.NoError(t, err, "the offered move fails")
			r.requireAuthority(authority.KindFile)
		})
	}
}
