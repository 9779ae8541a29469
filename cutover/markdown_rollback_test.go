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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// readProse returns the lines of the state file that a rollback must not touch.
func (r *markdownRig) readProse() (prose []string) {
	r.Helper()
	for line := range strings.Lines(r.readStateFile()) {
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

func (r *markdownRig) readLeaseCounters() (counters leaseCounters) {
	r.Helper()
	require.NoError(r.T, json.Unmarshal(r.readFile(r.leasePath(leasedTodoID)), &counters))
	return counters
}

func TestRoundTripsBetweenMarkdownAndSQLiteLoseNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	prose := r.readProse()
	earlier := []string{}
	for round := range 2 {
		oldLease := r.readLeaseCounters()
		r.migrateToSQLite()
		head := r.changeTodos(authority.KindSQLite, fmt.Sprint("round", round), 40)

		operations := r.listOperations(authority.KindSQLite)
		require.Len(t, operations, len(earlier)+41, "the history did not grow by the import and 40 commits")
		require.Equal(t, earlier, operations[:len(earlier)], "the earlier history was lost")
		earlier = operations

		result := r.run(rollbackToMarkdown())

		assert.Equal(t, "40", result.Facts["exported_transactions"], "round %d: wrong number of commits", round)
		assert.NotEmpty(t, result.Facts["archive"], "round %d: no archive is named", round)
		r.requireMarkdownAuthority()
		r.assertMarkdownMatches(head.Projection)
		lease := r.readLeaseCounters()
		assert.Greater(t, lease.Version, oldLease.Version, "round %d: the lease's version did not increase", round)
		assert.Greater(t, lease.Epoch, oldLease.Epoch, "round %d: the lease's epoch did not increase", round)
		assert.Equal(t, prose, r.readProse(), "round %d: the prose changed", round)
	}

	proof, err := r.flow.Goal().ProveRecord(t.Context())
	require.NoError(t, err)
	assert.Empty(t, proof.Sides[0].Problem, "the source does not match the manifest")
}

func TestRoundTripsBetweenMarkdownAndPostgreSQLLoseNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.addServer()
	for _, round := range []string{"one", "two"} {
		freeze := requestToServer(r.rig, cutover.CommandFreeze)
		freeze.WritersStopped = true
		r.run(freeze)
		r.runEach(cutover.CommandImport, cutover.CommandCompare)
		r.run(promoteWithoutRehearsal())
		r.requireAuthority(authority.KindPostgreSQL)
		head := r.changeTodos(authority.KindPostgreSQL, round, 40)

		r.run(rollbackToMarkdown())

		r.requireAuthority(authority.KindLegacy)
		r.assertMarkdownMatches(head.Projection)
	}
}

func TestRollbackLosesNoEditMadeAfterPromotion_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)

	// Prose stays in the state file.
	r.migrateToSQLite()
	r.typeProse()
	r.changeTodos(authority.KindSQLite, "a", 3)
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "legacy_read_only_in_loopx_2_1")

	r.run(rollbackToMarkdown())

	assert.Contains(t, r.readStateFile(), typedProse+"\n", "the prose was lost")

	// An edited Todo cannot stay. It needs an acceptance, and the file is saved with this migration.
	r.migrateToSQLite()
	r.editFile(r.statePath(), "todo_id="+leasedTodoID, "todo_id=todo_of_nobody")
	r.editFile(r.statePath(), "Small goal\n\n", "Another goal\n\n")
	held := r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "state_file_edited").Holds[0]

	r.run(rollbackToMarkdown(knownHold(held.Code, held.Record)))

	r.requireAuthority(authority.KindLegacy)
	assert.NotContains(t, r.readStateFile(), "todo_of_nobody", "the edit became part of the Goal")
	folder := r.flow.Folder.Frozen(r.readManifest().MigrationID)
	copies, err := filepath.Glob(filepath.Join(folder, "before-rollback-*.json"))
	require.NoError(t, err)
	require.Len(t, copies, 1, "wrong number of saved copies")
	saved := r.readSavedFiles(r.flow.Place.Rel(copies[0]))
	assert.Contains(t, string(saved.Files.State), "todo_of_nobody", "the saved copy lacks the edit")
}

func TestKilledRollbackToMarkdownCanBeAbortedOrResumed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	r.changeTodos(authority.KindSQLite, "a", 8)
	state := r.readStateFile()

	r.killBehindFence(rollbackToMarkdown())
	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.requireAuthority(authority.KindSQLite)
	r.requireFileText(r.statePath(), state)

	// These commits make anything that the aborted rollback left behind stale.
	head := r.changeTodos(authority.KindSQLite, "b", 8)
	r.killBehindFence(rollbackToMarkdown())
	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireAuthority(authority.KindLegacy)
	r.assertMarkdownMatches(head.Projection)
}

func TestRollbackIsHeldByAHeadThatCannotReturnToMarkdown(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newPromotedMarkdownRig(t)
	store := r.openSQLite(side.AccessWrite)
	defer store.Close()
	commit := func(operation string, change func(decodedHead)) {
		r.commitHeadChange(store, operation, func(h decodedHead) {
			change(h)
			h.applyChange("x", 0) // also updates the digest of the Todos
		})
	}

	t.Run("active lease", func(t *testing.T) {
		r := r.in(t)
		commit("lease", func(h decodedHead) {
			lease := h.records("leases")[leasedTodoID]
			lease["status"] = "active"
			lease["expires_at"] = "2099-01-01T00:00:00Z"
		})
		defer commit("release", func(h decodedHead) { h.records("leases")[leasedTodoID]["status"] = "released" })

		r.requireRefusal(rollbackRequest(), hold.KindRefused, "lease_active")
	})

	t.Run("field that Markdown cannot express", func(t *testing.T) {
		r := r.in(t)
		commit("scope", func(h decodedHead) {
			scope := h.records("todos")["todo_ea9f53d270de"]["decision_scope"].(map[string]any)
			scope["decision_id"] = "d-1"
		})

		refusal := r.requireRefusal(rollbackRequest(), hold.KindRefused, "field_not_expressible")

		require.NotEmpty(t, refusal.Holds, "the refusal has no hold")
		assert.Regexp(t, `^todo_ea9f53d270de\.`, refusal.Holds[0].Record, "the Todo's field is not named")
		r.requireAuthority(authority.KindSQLite)
	})
}

func TestRollbackUsesOnlyTheStateFileThatWasFrozen(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newPromotedMarkdownRig(t)
	frozen := r.flow.Registration.StateFile
	other := filepath.Join(r.dir, "other.md")
	writeFile(t, other, r.readFile(frozen))

	r.flow.Registration.StateFile = other
	r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "two_state_files")

	r.flow.Registration.StateFile = ""
	r.changeTodos(authority.KindSQLite, "a", 2)
	r.run(rollbackToMarkdown())

	assert.Equal(t, frozen, r.flow.Registration.StateFile, "the rollback chose another state file")
	assert.Contains(t, r.readText(frozen), "part 1", "the state file lacks the last commit")
}

func TestDamagedRollbackArchiveBlocksTheNextMigration(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.run(rollbackToMarkdown())
	archive := filepath.Join(r.flow.Place.Root(), r.readManifest().Rollback.Archive.Where)
	intact := r.readFile(archive)

	writeFile(t, archive, intact[:len(intact)-1])
	r.requireRefusal(freezeMarkdown(), hold.KindUnproved, "retained_history_damaged")

	writeFile(t, archive, intact)
	r.migrateToSQLite()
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
	r := newMarkdownRig(t)
	migrate := func() (head string) {
		r.freezeAcceptingHolds()
		head = r.finishMigration()

		require.Contains(t, head, "todo_further", "the second section's Todo was lost")
		r.requireNothingToProject()
		require.Equal(t, 1, strings.Count(r.readStateFile(), "todo_further"), "the Todo is not shown exactly once")
		return head
	}
	requireRollbackRestores := func(request cutover.Request, want string) {
		removeTodo := r.backUpFile(r.statePath())
		r.editFile(r.statePath(), agentRegionEnd, agentRegionEnd+"- [ ] By hand\n")
		r.requireRefusal(request, hold.KindRefused, "state_file_edited")
		removeTodo()

		r.run(request)

		require.Equal(t, want, r.readStateFile(), "the state file was not restored")
	}

	r.editFile(r.statePath(), "## Next Action\n", secondHeading+"\n\nProse.\n\n"+furtherTodo+"\n## Next Action\n")
	original := r.readStateFile()
	head := migrate()
	require.NotContains(t, head, "todo_by_old", "the head has a Todo that was not added yet")
	requireRollbackRestores(rollbackOfImportOnly(markdownGoal), original)

	// LoopX 0.5 adds a Todo at the end of a section.
	r.editFile(r.statePath(), "\n"+secondHeading, todoOfOldLoopX+"\n"+secondHeading)
	original = r.readStateFile()
	head = migrate()
	require.Contains(t, head, "todo_by_old", "the Todo of LoopX 0.5 was lost")
	r.editFile(r.statePath(), "Prose.\n\n", "Prose.\n\n"+furtherTodo) // release 0.6.0 left the Todo there
	requireRollbackRestores(rollbackToMarkdown(), original)
}
