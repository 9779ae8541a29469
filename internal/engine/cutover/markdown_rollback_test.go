package cutover_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// readProse returns the lines of the state file that a rollback must not touch.
func readProse(r *rig.MarkdownRig) (prose []string) {
	r.Helper()
	for line := range strings.Lines(r.ReadStateFile()) {
		isTodo := strings.HasPrefix(line, "- [") || strings.HasPrefix(line, "  <!-- loopx:todo")
		isLayout := line == "\n" || line == "## Completed Work Archive\n"
		if !isTodo && !isLayout {
			prose = append(prose, line)
		}
	}
	return prose
}

// leaseCounters are the fields of a lease that may only increase.
type leaseCounters struct {
	Version int `json:"version"`
	Epoch   int `json:"lease_epoch"`
}

func readLeaseCounters(r *rig.MarkdownRig) (counters leaseCounters) {
	r.Helper()
	require.NoError(r.T, json.Unmarshal(r.ReadFile(r.LeasePath(rig.LeasedTodoID)), &counters))
	return counters
}

func TestRoundTripsBetweenMarkdownAndSQLiteLoseNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	prose := readProse(r)
	earlier := []string{}
	for round := range 2 {
		oldLease := readLeaseCounters(r)
		r.MigrateToSQLite()
		head := r.ChangeTodos(authority.KindSQLite, fmt.Sprint("round", round), 40)

		operations := r.ListOperations(authority.KindSQLite)
		require.Len(t, operations, len(earlier)+41, "the history did not grow by the import and 40 commits")
		require.Equal(t, earlier, operations[:len(earlier)], "the earlier history was lost")
		earlier = operations

		result := r.Run(rig.RollbackToMarkdown())

		assert.Equal(t, "40", result.Facts["exported_transactions"], "round %d: wrong number of commits", round)
		assert.NotEmpty(t, result.Facts["archive"], "round %d: no archive is named", round)
		r.RequireMarkdownAuthority()
		r.AssertMarkdownMatches(head.Projection)
		lease := readLeaseCounters(r)
		assert.Greater(t, lease.Version, oldLease.Version, "round %d: the lease's version did not increase", round)
		assert.Greater(t, lease.Epoch, oldLease.Epoch, "round %d: the lease's epoch did not increase", round)
		assert.Equal(t, prose, readProse(r), "round %d: the prose changed", round)
	}

	proof, err := r.Flow.Goal().VerifyManifest(t.Context())
	require.NoError(t, err)
	assert.Empty(t, proof.Sides[0].Problem, "the source does not match the manifest")
}

func TestRoundTripsBetweenMarkdownAndPostgreSQLLoseNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.AddServer()
	for _, round := range []string{"one", "two"} {
		freeze := rig.RequestToServer(r.Rig, request.CommandFreeze)
		freeze.WritersStopped = true
		r.Run(freeze)
		r.RunEach(request.CommandImport, request.CommandCompare)
		r.Run(rig.PromoteWithoutRehearsal())
		r.RequireAuthority(authority.KindPostgreSQL)
		head := r.ChangeTodos(authority.KindPostgreSQL, round, 40)

		r.Run(rig.RollbackToMarkdown())

		r.RequireAuthority(authority.KindLegacy)
		r.AssertMarkdownMatches(head.Projection)
	}
}

func TestRollbackLosesNoEditMadeAfterPromotion_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)

	// Prose stays in the state file.
	r.MigrateToSQLite()
	r.TypeProse()
	r.ChangeTodos(authority.KindSQLite, "a", 3)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "legacy_read_only_in_loopx_2_1")

	r.Run(rig.RollbackToMarkdown())

	assert.Contains(t, r.ReadStateFile(), rig.TypedProse+"\n", "the prose was lost")

	// An edited Todo cannot stay. It needs an acceptance, and the file is saved with this migration.
	r.MigrateToSQLite()
	r.EditFile(r.StatePath(), "todo_id="+rig.LeasedTodoID, "todo_id=todo_of_nobody")
	r.EditFile(r.StatePath(), "Small goal\n\n", "Another goal\n\n")
	held := r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "state_file_edited").Holds[0]

	r.Run(rig.RollbackToMarkdown(rig.KnownHold(held.Code, held.Record)))

	r.RequireAuthority(authority.KindLegacy)
	assert.NotContains(t, r.ReadStateFile(), "todo_of_nobody", "the edit became part of the Goal")
	folder := r.Flow.Folder.Frozen(r.ReadManifest().MigrationID)
	copies, err := filepath.Glob(filepath.Join(folder, "before-rollback-*.json"))
	require.NoError(t, err)
	require.Len(t, copies, 1, "wrong number of saved copies")
	saved := r.ReadSavedFiles(r.Flow.Place.Rel(copies[0]))
	assert.Contains(t, string(saved.Files.State), "todo_of_nobody", "the saved copy lacks the edit")
}

func TestKilledRollbackToMarkdownCanBeAbortedOrResumed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.MigrateToSQLite()
	r.ChangeTodos(authority.KindSQLite, "a", 8)
	state := r.ReadStateFile()

	r.KillBehindFence(rig.RollbackToMarkdown())
	r.Run(request.Request{Command: request.CommandAbort})

	r.RequireAuthority(authority.KindSQLite)
	r.RequireFileText(r.StatePath(), state)

	// These commits make anything that the aborted rollback left behind stale.
	head := r.ChangeTodos(authority.KindSQLite, "b", 8)
	r.KillBehindFence(rig.RollbackToMarkdown())
	r.Run(request.Request{Command: request.CommandResume})

	r.RequireAuthority(authority.KindLegacy)
	r.AssertMarkdownMatches(head.Projection)
}

func TestRollbackIsHeldByAHeadThatCannotReturnToMarkdown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	store := r.OpenSQLite(driver.AccessWrite)
	defer store.Close()
	commit := func(operation string, change func(rig.DecodedHead)) {
		r.CommitHeadChange(store, operation, func(h rig.DecodedHead) {
			change(h)
			h.ApplyChange("x", 0) // also updates the digest of the Todos
		})
	}

	t.Run("active lease", func(t *testing.T) {
		r := r.In(t)
		commit("lease", func(h rig.DecodedHead) {
			lease := h.Records("leases")[rig.LeasedTodoID]
			lease["status"] = "active"
			lease["expires_at"] = "2099-01-01T00:00:00Z"
		})
		defer commit("release", func(h rig.DecodedHead) { h.Records("leases")[rig.LeasedTodoID]["status"] = "released" })

		r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "lease_active")

		held, _ := r.TryRun(rig.RollbackRequest())
		assert.Contains(t, fmt.Sprint(held.Plan.Notes), "release a lease with the LoopX that took it")
	})

	t.Run("field that Markdown cannot express", func(t *testing.T) {
		r := r.In(t)
		commit("scope", func(h rig.DecodedHead) {
			scope := h.Records("todos")["todo_ea9f53d270de"]["decision_scope"].(map[string]any)
			scope["decision_id"] = "d-1"
		})

		refusal := r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "field_not_expressible")

		require.NotEmpty(t, refusal.Holds, "the refusal has no hold")
		assert.Regexp(t, `^todo_ea9f53d270de\.`, refusal.Holds[0].Record, "the Todo's field is not named")
		r.RequireAuthority(authority.KindSQLite)
	})
}

func TestRollbackUsesOnlyTheStateFileThatWasFrozen(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	frozen := r.Flow.Registration.StateFile
	other := filepath.Join(r.Dir, "other.md")
	rig.WriteFile(t, other, r.ReadFile(frozen))

	r.Flow.Registration.StateFile = other
	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "two_state_files")

	r.Flow.Registration.StateFile = ""
	r.ChangeTodos(authority.KindSQLite, "a", 2)
	r.Run(rig.RollbackToMarkdown())

	assert.Equal(t, frozen, r.Flow.Registration.StateFile, "the rollback chose another state file")
	assert.Contains(t, r.ReadText(frozen), "part 1", "the state file lacks the last commit")
}

func TestDamagedRollbackArchiveBlocksTheNextMigration(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	r.Run(rig.RollbackToMarkdown())
	archive := filepath.Join(r.Flow.Place.Root(), r.ReadManifest().Rollback.Archive.Where)
	intact := r.ReadFile(archive)

	rig.WriteFile(t, archive, intact[:len(intact)-1])
	r.RequireRefusal(rig.FreezeMarkdown(), failure.KindUnproved, "retained_history_damaged")

	rig.WriteFile(t, archive, intact)
	r.MigrateToSQLite()
}

// A second section of agents' Todos makes the promotion render the state file.
func TestRollbackRestoresARenderedStateFileByteForByte_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const (
		secondHeading  = "## Agent Todo of old"
		todoOfOldLoopX = "- [ ] By LoopX 0.5\n" +
			"  <!-- loopx:todo todo_id=todo_by_old status=open task_class=advancement_task -->\n"
	)
	r := rig.NewMarkdown(t)
	migrate := func() (head string) {
		r.FreezeAcceptingHolds()
		head = r.FinishMigration()

		require.Contains(t, head, "todo_further", "the second section's Todo was lost")
		r.RequireNothingToProject()
		require.Equal(t, 1, strings.Count(r.ReadStateFile(), "todo_further"), "the Todo is not shown exactly once")
		return head
	}
	requireRollbackRestores := func(request request.Request, want string) {
		removeTodo := r.BackUpFile(r.StatePath())
		r.EditFile(r.StatePath(), rig.AgentRegionEnd, rig.AgentRegionEnd+"- [ ] By hand\n")
		r.RequireRefusal(request, failure.KindRefused, "state_file_edited")
		removeTodo()

		r.Run(request)

		require.Equal(t, want, r.ReadStateFile(), "the state file was not restored")
	}

	r.EditFile(r.StatePath(), "## Next Action\n", secondHeading+"\n\nProse.\n\n"+rig.FurtherTodo+"\n## Next Action\n")
	original := r.ReadStateFile()
	head := migrate()
	require.NotContains(t, head, "todo_by_old", "the head has a Todo that was not added yet")
	requireRollbackRestores(rig.RollbackOfImportOnly(rig.MarkdownGoal), original)

	// LoopX 0.5 adds a Todo at the end of a section.
	r.EditFile(r.StatePath(), "\n"+secondHeading, todoOfOldLoopX+"\n"+secondHeading)
	original = r.ReadStateFile()
	head = migrate()
	require.Contains(t, head, "todo_by_old", "the Todo of LoopX 0.5 was lost")
	r.EditFile(r.StatePath(), "Prose.\n\n", "Prose.\n\n"+rig.FurtherTodo) // release 0.6.0 left the Todo there
	requireRollbackRestores(rig.RollbackToMarkdown(), original)
}
