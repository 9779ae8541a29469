package cutover_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// newPreselectedRig returns a Goal in Markdown files, with an empty database and its selector beside them.
func newPreselectedRig(t *testing.T) *markdownRig {
	t.Helper()
	r := newMarkdownRig(t)
	r.preselectSQLite()
	return r
}

func (r *markdownRig) preselectSQLite() {
	r.Helper()
	damagetest.PreselectSQLite(r.T, r.flow.Stores, r.flow.Place)
}

// readQuarantinedVersions returns the content of each quarantined file that was preselected at a path.
func (r *markdownRig) readQuarantinedVersions(path string) (texts []string) {
	r.Helper()
	found, err := filepath.Glob(filepath.Join(r.flow.Folder.Dir(), "quarantine", "*", "preselected-*"+filepath.Base(path)))
	require.NoError(r.T, err)
	for _, file := range found {
		texts = append(texts, r.readText(file))
	}
	return texts
}

func (r *markdownRig) commitToPreselectedDatabase() {
	r.Helper()
	store := r.openSQLite(side.AccessWrite)
	_, err := store.Commit(r.Context(), plainCommitRequest(authority.Head{Projection: []byte(`{"todos":[]}`)}, "first"))
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
}

func (r *markdownRig) selectOtherStore(provider string) {
	r.Helper()
	writeFile(r.T, r.flow.Place.Selector(), []byte(`{"schema_version":"loopx_local_authority_provider_v0","provider":"`+
		provider+`","goal_id":"demo-small","store_identity":"`+provider+":"+strings.Repeat("7", 32)+`"}`))
}

func cutoverMarkdownToJournal() cutover.Request {
	request := cutoverMarkdown()
	request.To.Kind = authority.KindFile
	return request
}

func TestCutoverQuarantinesAPreselectedStoreAndRollbackLeavesItThere(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile, authority.KindPostgreSQL} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			r := newPreselectedRig(t)
			selector := r.readText(r.flow.Place.Selector())
			request := cutoverMarkdown()
			request.To.Kind = kind
			if kind == authority.KindPostgreSQL {
				r.addServer()
				request = requestToServer(r.rig, cutover.CommandCutover)
				request.WritersStopped = true
			}

			r.run(request)

			r.requireAuthority(kind)
			assert.Equal(t, []string{selector}, r.readQuarantinedVersions(r.flow.Place.Selector()))
			assert.Len(t, r.readQuarantinedVersions(r.flow.Place.Database()), 1, "the database was not kept")

			r.run(rollbackOfImportOnly(markdownGoal))
			r.requireMarkdownAuthority()

			r.preselectSQLite()
			assert.Equal(t, "on_source", r.peekAtStatus().Position.Row().ID, "status mistakes the new database")
			r.run(request)
			r.requireAuthority(kind)
			r.requireManifestVerifies()
		})
	}
}

func TestPreviewNamesWhatItWillQuarantine(t *testing.T) {
	r := newMarkdownRig(t)
	readNotes := func() (texts []string) {
		request := freezeMarkdown()
		request.OperationID = "look"
		preview, err := r.tryDispatch(request)
		require.NoError(t, err)
		for _, note := range preview.Plan.Notes {
			if note.Label == "Quarantine" {
				texts = append(texts, note.Text)
			}
		}
		return texts
	}
	assert.Empty(t, readNotes(), "there is nothing to quarantine")

	r.preselectSQLite()
	assert.Equal(t, []string{"the empty SQLite database beside the Markdown files, and its selector"}, readNotes())

	r.removeFiles(r.flow.Place.Selector())
	assert.Equal(t, []string{"the empty SQLite database beside the Markdown files"}, readNotes())
}

func TestPlanIsBoundToThePreselectedStore(t *testing.T) {
	r := newPreselectedRig(t)
	execute := r.previewRequest(freezeMarkdown(), "op")
	r.removeFiles(r.flow.Place.Selector(), r.flow.Place.Database())
	r.preselectSQLite()

	_, err := r.tryDispatch(execute)

	require.Error(t, err)
	assert.Equal(t, "plan_changed", hold.AsRefusal(err).Reason)
}

func TestAbortLeavesAPreselectedStoreInQuarantine(t *testing.T) {
	r := newPreselectedRig(t)
	r.run(freezeMarkdown())

	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.requireMarkdownAuthority()
	r.preselectSQLite()
	r.migrateToSQLite()
}

func TestEachAttemptOfOneMigrationKeepsItsPreselectedStore(t *testing.T) {
	r := newPreselectedRig(t)
	r.asSoonAs(r.isInPhase(manifest.PhaseVerified), r.typeTodo)
	r.requireRefusal(cutoverMarkdown(), hold.KindUnproved, "source_moved_while_frozen")
	r.requireMarkdownAuthority()
	r.preselectSQLite()

	r.run(cutoverMarkdown())

	assert.Len(t, r.readQuarantinedVersions(r.flow.Place.Database()), 2, "a database was not kept")
}

// unfitPreselections are the changes after which a preselected store must stay where it is.
var unfitPreselections = map[string]struct {
	change     func(*markdownRig)
	code, says string
}{
	"one commit": {(*markdownRig).commitToPreselectedDatabase, "database_not_authority", "has 1 commit"},
	"one commit and no head": {func(r *markdownRig) {
		r.commitToPreselectedDatabase()
		db, err := sql.Open("sqlite", r.flow.Place.Database())
		require.NoError(r.T, err)
		_, err = db.Exec("DELETE FROM head")
		require.NoError(r.T, err)
		require.NoError(r.T, db.Close())
	}, "database_not_authority", "cannot be read"},
	"not a database": {func(r *markdownRig) {
		writeFile(r.T, r.flow.Place.Database(), []byte(strings.Repeat("text", 1024)))
	}, "database_not_authority", "cannot be read"},
	"truncated database": {func(r *markdownRig) {
		require.NoError(r.T, os.Truncate(r.flow.Place.Database(), 0))
	}, "database_not_authority", "cannot be read"},
	"selector of another database": {func(r *markdownRig) { r.selectOtherStore("sqlite") },
		"provider_preselected", "names the store sqlite:7777"},
	"selector of a journal": {func(r *markdownRig) { r.selectOtherStore("file") },
		"provider_preselected", "names the store file:7777"},
	"selector without a database": {func(r *markdownRig) { r.removeFiles(r.flow.Place.Database()) },
		"provider_preselected", "is not an empty SQLite database"},
}

func TestUnfitPreselectionHoldsThePreview(t *testing.T) {
	for name, tc := range unfitPreselections {
		t.Run(name, func(t *testing.T) {
			r := newPreselectedRig(t)
			tc.change(r)

			r.requireRefusalWithoutChange(cutoverMarkdown(), hold.KindRefused, tc.code)
			refusal := r.requireRefusalWithoutChange(cutoverMarkdownToJournal(), hold.KindRefused, tc.code)

			require.Len(t, refusal.Holds, 1, "one cause has several holds")
			assert.Contains(t, refusal.Holds[0].Detail, tc.says)
			assert.False(t, refusal.Holds[0].Acceptable, "the hold can be accepted")
		})
	}
}

func TestPreselectionThatBecomesUnfitAfterThePlanStaysInPlace(t *testing.T) {
	fixture.SkipIfShort(t)
	for name, tc := range unfitPreselections {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPreselectedRig(t)
			r.asSoonAs(r.hasBegun(cutover.CommandCutover), func() { tc.change(r) })

			r.requireRefusal(cutoverMarkdownToJournal(), hold.KindRefused, tc.code)

			r.requireAuthority(authority.KindLegacy)
			assert.FileExists(t, r.flow.Place.Selector())
			assert.Empty(t, r.readQuarantinedVersions(r.flow.Place.Database()), "the database was moved")
			assert.Nil(t, r.readManifest().Intent, "the cutover was left unfinished")
		})
	}
}

func TestResumeQuarantinesAStoreThatWasPreselectedAfterTheKill(t *testing.T) {
	r := newMarkdownRig(t)
	r.killBeforeTheFrozenSelector()
	r.preselectSQLite()

	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireSelectorState(fence.SelectorFrozen)
	r.requireNoFile(r.flow.Place.Database())
}

func TestResumeKeepsTheSelectorOfADatabaseThatTookACommitAfterTheKill(t *testing.T) {
	r := newMarkdownRig(t)
	r.killBeforeTheFrozenSelector()
	r.preselectSQLite()
	r.commitToPreselectedDatabase()
	selector := r.readText(r.flow.Place.Selector())

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "selector_changed")

	r.requireFileText(r.flow.Place.Selector(), selector)
}

// killBeforeTheFrozenSelector leaves what a freeze does that is killed between steps 1 and 2.
func (r *markdownRig) killBeforeTheFrozenSelector() {
	r.Helper()
	r.killAsSoonAs(r.isFrozen, freezeMarkdown())
	r.removeFiles(r.flow.Place.Selector())
}

func TestStatusNeedsNoHandworkAfterAKillBetweenSelectorAndDatabase(t *testing.T) {
	r := newPreselectedRig(t)
	hasLocks := func() bool { return pathname.Exists(r.flow.Place.WriterFence() + ".ts-effect.lock") }
	r.killAsSoonAs(hasLocks, cutoverMarkdown())
	r.removeFiles(r.flow.Place.Selector())

	state := r.peekAtStatus().Position

	assert.Equal(t, position.WhereStaged, state.B.Where, "the empty database counts as the target")
	assert.Empty(t, state.Ways()[0].Need, "the first step has a prerequisite")
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindSQLite)
}
