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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newPreselectedRig returns a Goal in Markdown files, with an empty database and its selector beside them.
func newPreselectedRig(t *testing.T) *rig.MarkdownRig {
	t.Helper()
	r := rig.NewMarkdown(t)
	preselectSQLite(r)
	return r
}

func preselectSQLite(r *rig.MarkdownRig) {
	r.Helper()
	damagetest.PreselectSQLite(r.T, r.Flow.Stores, r.Flow.Place)
}

// readQuarantinedVersions returns the content of each quarantined file that was preselected at a path.
func readQuarantinedVersions(r *rig.MarkdownRig, path string) (texts []string) {
	r.Helper()
	found, err := filepath.Glob(filepath.Join(r.Flow.Folder.Dir(), "quarantine", "*", "preselected-*"+filepath.Base(path)))
	require.NoError(r.T, err)
	for _, file := range found {
		texts = append(texts, r.ReadText(file))
	}
	return texts
}

func commitToPreselectedDatabase(r *rig.MarkdownRig) {
	r.Helper()
	store := r.OpenSQLite(driver.AccessWrite)
	_, err := store.Commit(r.Context(),
		rig.PlainCommitRequest(authority.Head{Projection: []byte(`{"todos":[]}`)}, "first"))
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
}

func selectOtherStore(r *rig.MarkdownRig, provider string) {
	r.Helper()
	rig.WriteFile(r.T, r.Flow.Place.Selector(),
		[]byte(`{"schema_version":"loopx_local_authority_provider_v0","provider":"`+
			provider+`","goal_id":"demo-small","store_identity":"`+provider+":"+strings.Repeat("7", 32)+`"}`))
}

func cutoverMarkdownToJournal() request.Request {
	request := rig.CutoverMarkdown()
	request.To.Kind = authority.KindFile
	return request
}

func TestCutoverQuarantinesAPreselectedStoreAndRollbackLeavesItThere(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile, authority.KindPostgreSQL} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			r := newPreselectedRig(t)
			selector := r.ReadText(r.Flow.Place.Selector())
			req := rig.CutoverMarkdown()
			req.To.Kind = kind
			if kind == authority.KindPostgreSQL {
				r.AddServer()
				req = rig.RequestToServer(r.Rig, request.CommandCutover)
				req.WritersStopped = true
			}

			r.Run(req)

			r.RequireAuthority(kind)
			assert.Equal(t, []string{selector}, readQuarantinedVersions(r, r.Flow.Place.Selector()))
			assert.Len(t, readQuarantinedVersions(r, r.Flow.Place.Database()), 1, "the database was not kept")

			r.Run(rig.RollbackOfImportOnly(rig.MarkdownGoal))
			r.RequireMarkdownAuthority()

			preselectSQLite(r)
			assert.Equal(t, "on_source", r.PeekAtStatus().Position.Row().ID, "status mistakes the new database")
			r.Run(req)
			r.RequireAuthority(kind)
			r.RequireManifestVerifies()
		})
	}
}

func TestPreviewNamesWhatItWillQuarantine(t *testing.T) {
	r := rig.NewMarkdown(t)
	readNotes := func() (texts []string) {
		request := rig.FreezeMarkdown()
		request.OperationID = "look"
		preview, err := r.TryDispatch(request)
		require.NoError(t, err)
		for _, note := range preview.Plan.Notes {
			if note.Label == "Quarantine" {
				texts = append(texts, note.Text)
			}
		}
		return texts
	}
	assert.Empty(t, readNotes(), "there is nothing to quarantine")

	preselectSQLite(r)
	assert.Equal(t, []string{"the empty SQLite database beside the Markdown files, and its selector"}, readNotes())

	r.RemoveFiles(r.Flow.Place.Selector())
	assert.Equal(t, []string{"the empty SQLite database beside the Markdown files"}, readNotes())
}

func TestPlanIsBoundToThePreselectedStore(t *testing.T) {
	r := newPreselectedRig(t)
	execute := r.PreviewRequest(rig.FreezeMarkdown(), "op")
	r.RemoveFiles(r.Flow.Place.Selector(), r.Flow.Place.Database())
	preselectSQLite(r)

	_, err := r.TryDispatch(execute)

	require.Error(t, err)
	assert.Equal(t, "plan_changed", failure.AsRefusal(err).Reason)
}

func TestAbortLeavesAPreselectedStoreInQuarantine(t *testing.T) {
	r := newPreselectedRig(t)
	r.Run(rig.FreezeMarkdown())

	r.Run(request.Request{Command: request.CommandAbort})

	r.RequireMarkdownAuthority()
	preselectSQLite(r)
	r.MigrateToSQLite()
}

func TestEachAttemptOfOneMigrationKeepsItsPreselectedStore(t *testing.T) {
	r := newPreselectedRig(t)
	r.AsSoonAs(r.IsInPhase(manifest.PhaseVerified), r.TypeTodo)
	r.RequireRefusal(rig.CutoverMarkdown(), failure.KindUnproved, "source_moved_while_frozen")
	r.RequireMarkdownAuthority()
	preselectSQLite(r)

	r.Run(rig.CutoverMarkdown())

	assert.Len(t, readQuarantinedVersions(r, r.Flow.Place.Database()), 2, "a database was not kept")
}

// unfitPreselections are the changes after which a preselected store must stay where it is.
var unfitPreselections = map[string]struct {
	change     func(*rig.MarkdownRig)
	code, says string
}{
	"one commit": {commitToPreselectedDatabase, "database_not_authority", "has 1 commit"},
	"one commit and no head": {func(r *rig.MarkdownRig) {
		commitToPreselectedDatabase(r)
		db, err := sql.Open("sqlite", r.Flow.Place.Database())
		require.NoError(r.T, err)
		_, err = db.Exec("DELETE FROM head")
		require.NoError(r.T, err)
		require.NoError(r.T, db.Close())
	}, "database_not_authority", "cannot be read"},
	"not a database": {func(r *rig.MarkdownRig) {
		rig.WriteFile(r.T, r.Flow.Place.Database(), []byte(strings.Repeat("text", 1024)))
	}, "database_not_authority", "cannot be read"},
	"truncated database": {func(r *rig.MarkdownRig) {
		require.NoError(r.T, os.Truncate(r.Flow.Place.Database(), 0))
	}, "database_not_authority", "cannot be read"},
	"selector of another database": {func(r *rig.MarkdownRig) { selectOtherStore(r, "sqlite") },
		"provider_preselected", "names the store sqlite:7777"},
	"selector of a journal": {func(r *rig.MarkdownRig) { selectOtherStore(r, "file") },
		"provider_preselected", "names the store file:7777"},
	"selector without a database": {func(r *rig.MarkdownRig) { r.RemoveFiles(r.Flow.Place.Database()) },
		"provider_preselected", "is not an empty SQLite database"},
}

func TestUnfitPreselectionHoldsThePreview(t *testing.T) {
	for name, tc := range unfitPreselections {
		t.Run(name, func(t *testing.T) {
			r := newPreselectedRig(t)
			tc.change(r)

			r.RequireRefusalWithoutChange(rig.CutoverMarkdown(), failure.KindRefused, tc.code)
			refusal := r.RequireRefusalWithoutChange(cutoverMarkdownToJournal(), failure.KindRefused, tc.code)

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
			r.AsSoonAs(r.HasBegun(request.CommandCutover), func() { tc.change(r) })

			r.RequireRefusal(cutoverMarkdownToJournal(), failure.KindRefused, tc.code)

			r.RequireAuthority(authority.KindLegacy)
			assert.FileExists(t, r.Flow.Place.Selector())
			assert.Empty(t, readQuarantinedVersions(r, r.Flow.Place.Database()), "the database was moved")
			assert.Nil(t, r.ReadManifest().Intent, "the cutover was left unfinished")
		})
	}
}

func TestResumeQuarantinesAStoreThatWasPreselectedAfterTheKill(t *testing.T) {
	r := rig.NewMarkdown(t)
	killBeforeTheFrozenSelector(r)
	preselectSQLite(r)

	r.Run(request.Request{Command: request.CommandResume})

	r.RequireSelectorState(fence.SelectorFrozen)
	r.RequireNoFile(r.Flow.Place.Database())
}

func TestResumeKeepsTheSelectorOfADatabaseThatTookACommitAfterTheKill(t *testing.T) {
	r := rig.NewMarkdown(t)
	killBeforeTheFrozenSelector(r)
	preselectSQLite(r)
	commitToPreselectedDatabase(r)
	selector := r.ReadText(r.Flow.Place.Selector())

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "selector_changed")

	r.RequireFileText(r.Flow.Place.Selector(), selector)
}

// killBeforeTheFrozenSelector leaves what a freeze does that is killed between steps 1 and 2.
func killBeforeTheFrozenSelector(r *rig.MarkdownRig) {
	r.Helper()
	r.KillAsSoonAs(r.IsFrozen, rig.FreezeMarkdown())
	r.RemoveFiles(r.Flow.Place.Selector())
}

func TestStatusNeedsNoHandworkAfterAKillBetweenSelectorAndDatabase(t *testing.T) {
	r := newPreselectedRig(t)
	hasLocks := func() bool { return pathname.Exists(r.Flow.Place.WriterFence() + ".ts-effect.lock") }
	r.KillAsSoonAs(hasLocks, rig.CutoverMarkdown())
	r.RemoveFiles(r.Flow.Place.Selector())

	state := r.PeekAtStatus().Position

	assert.Equal(t, states.WhereStaged, state.B.Where, "the empty database counts as the target")
	assert.Empty(t, state.NextSteps()[0].Need, "the first step has a prerequisite")
	r.Run(request.Request{Command: request.CommandResume})
	r.RequireAuthority(authority.KindSQLite)
}
