package cutover_test

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func commitUntidyTodo(r *rig.MarkdownRig, status string) {
	r.Helper()
	r.CommitToSQLite(status, func(h rig.DecodedHead) {
		maps.Copy(h.Records("todos")[rig.UntidyTodoID], map[string]any{"status": status, "done": status != "open",
			"note": "two\nlines", "required_write_scopes": []any{"src/*.{ts,tsx}"},
			"completion_validation_required": true, "completion_validation_sha256": "00"})
	})
}

func rollbackWithoutValues() request.Request {
	return rig.RollbackToMarkdown(rig.KnownHold("field_not_expressible", ""), rig.KnownHold("validation_missing", ""))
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
	r := rig.NewPromotedMarkdown(t)
	r.TypeProse()
	for _, status := range []string{"deferred", "done"} {
		commitUntidyTodo(r, status)

		refusal := r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "field_not_expressible")

		assert.Equal(t, map[string]bool{
			"field_not_expressible.note":                      true,
			"field_not_expressible.required_write_scopes":     status == "done",
			"validation_missing.completion_validation_sha256": status == "done",
		}, listHeldFields(refusal.Holds), "wrong holds for a Todo that is %s", status)
		assert.Equal(t, status == "done", !health.HasFailingWarning(r.ReadHealth()), "--strict with a %s Todo", status)
	}

	r.KillBehindFence(rollbackWithoutValues())
	r.Run(request.Request{Command: request.CommandResume})

	r.RequireMarkdownAuthority()
	assert.Contains(t, r.ReadStateFile(), "note=two%20lines", "the note is not collapsed")
	assert.NotContains(t, r.ReadStateFile(), "tsx", "a part of the scope remains")
	assert.Contains(t, r.ReadStateFile(), rig.TypedProse, "the prose was lost")
	archive := filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Rollback.Archive.Where)
	assert.Contains(t, r.ReadText(archive), "src/*.{ts,tsx}", "the archive lacks the original")
}

func TestAcceptanceDoesNotCoverATodoThatWasReopenedBeforeTheFreeze(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	commitUntidyTodo(r, "done")
	r.AsSoonAs(r.HasBegun(request.CommandRollback), func() { commitUntidyTodo(r, "open") })

	_, err := r.TryRun(rollbackWithoutValues())

	assert.Equal(t, "field_not_expressible", failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
	r.RequireAuthority(authority.KindSQLite)
}

func TestRollbackWithoutARemedyOffersAnotherStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for code, change := range map[string]func(rig.DecodedHead){
		"todo_vanished": func(h rig.DecodedHead) {
			h["todos"] = slices.DeleteFunc(h["todos"].([]any), func(todo any) bool {
				return todo.(map[string]any)["todo_id"] == "todo_ea9f53d270de"
			})
		},
		"lease_went_backwards": func(h rig.DecodedHead) { h.Records("leases")[rig.LeasedTodoID]["version"] = 0 },
		"lease_expiry_unreadable": func(h rig.DecodedHead) {
			maps.Copy(h.Records("leases")[rig.LeasedTodoID], map[string]any{"status": "active", "expires_at": "soon"})
		},
	} {
		t.Run(code, func(t *testing.T) {
			r := rig.NewPromotedMarkdown(t)
			r.TypeProse()
			r.CommitToSQLite("change", change)

			result, err := r.Flow.Run(t.Context(), rig.RollbackToMarkdown())

			holds := slices.DeleteFunc(failure.AsRefusal(err).Holds, func(h hold.Hold) bool { return h.Code == hold.LeaseActive })
			require.Equal(t, map[string]bool{code: false}, listHeldFields(holds), "%v", err)
			assert.Contains(t, holds[0].Remedy, "no command cures this")
			_, err = r.TryRunAcceptingHolds(result.Next[0].Do)
			require.NoError(t, err, "the offered move fails")
			r.RequireAuthority(authority.KindFile)
		})
	}
}
