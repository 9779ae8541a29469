package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestLoadRefusesTheManifestOfAnotherGoal(t *testing.T) {
	f := newFolder(t)
	save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	place, err := authority.NewPlace(t.TempDir(), "another")
	require.NoError(t, err)
	other := Open(place)
	require.NoError(t, os.CopyFS(other.Dir(), os.DirFS(f.Dir())))

	loaded, err := other.Load()

	requireTampered(t, err, "manifest.json")
	assert.Nil(t, loaded.Manifest, "the refused manifest was returned")
}

func TestSaveKeepsAManifestThatChangedSinceItWasRead(t *testing.T) {
	f := newFolder(t)
	stale := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, stale, newManifest(t, "mig-1", PhaseFrozen))

	for _, phase := range []Phase{PhaseFrozen, PhaseAborted} {
		_, err := f.Save(stale, newManifest(t, "mig-1", phase))

		assert.ErrorIs(t, err, ErrStale, "a stale save of phase %s was not refused", phase)
		assertCurrent(t, f, current)
	}
}

func TestNewMigrationKeepsThePreviousManifest(t *testing.T) {
	f := newFolder(t)
	first := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))

	save(t, f, first, newManifest(t, "mig-2", PhasePlanned))

	kept, err := f.LoadClosed("mig-1")
	require.NoError(t, err)
	assert.Equal(t, first, kept, "the previous manifest changed")
	ids, err := f.Closed()
	require.NoError(t, err)
	assert.Equal(t, []string{"mig-1"}, ids, "wrong list of earlier migrations")
}

// If a server were sent an unsaved step id, the manifest would look like an old
// backup after a crash.
func TestStepIDAdvancesOnlyWhenSaveSucceeds(t *testing.T) {
	f := newFolder(t)
	m := newManifest(t, "mig-1", PhasePlanned)
	m.Lead = NewOwnership()
	saved := save(t, f, Snapshot{}, m)
	savedStep := saved.Ownership().Step
	m.Lead.RecordEpoch(1)

	m.Intent = &Intent{At: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}
	_, err := f.Save(saved, m)
	require.Error(t, err, "a year that RFC 3339 cannot express was saved")
	assert.Equal(t, savedStep, m.Lead.Step, "a failed save advanced the step id")

	m.Intent = nil
	saved = save(t, f, saved, m)
	assert.EqualValues(t, 1, saved.Ownership().Epoch, "the epoch was not recorded")
	assert.NotEqual(t, savedStep, saved.Ownership().Step, "the step id would be used twice")
}

func TestCloseKeepsAManifestThatChangedSinceItWasRead(t *testing.T) {
	f := newFolder(t)
	stale := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, stale, newManifest(t, "mig-1", PhaseFrozen))

	err := f.CloseMigration(stale)

	assert.ErrorIs(t, err, ErrStale)
	assertCurrent(t, f, current)
}

// A replayed abort names a migration that is no longer the current one.
func TestReinstateKeepsALaterMigration(t *testing.T) {
	f := newFolder(t)
	first := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePlanned))
	current := save(t, f, first, newManifest(t, "mig-3", PhasePlanned))

	err := f.Reinstate(&Manifest{MigrationID: "mig-2", Phase: PhaseAborted, Previous: "mig-1"})

	require.NoError(t, err)
	assertCurrent(t, f, current)
}

func TestReinstateMakesThePromotedMigrationCurrentAgain(t *testing.T) {
	f := newFolder(t)
	promoted := save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePromoted))
	aborted := newManifest(t, "mig-2", PhaseAborted)
	aborted.Previous = "mig-1"
	aborted.Lead = &Ownership{Epoch: 7, Step: "next"}
	save(t, f, promoted, aborted)

	require.NoError(t, f.Reinstate(aborted))

	current, err := f.Load()
	require.NoError(t, err)
	assert.Equal(t, "mig-1", current.Manifest.MigrationID, "the wrong migration is current")
	assert.Equal(t, PhasePromoted, current.Phase(), "wrong phase")
	assert.Equal(t, aborted.Lead, current.Ownership(), "the server's latest epoch was forgotten")
}

func TestCloseArchivesTheManifestAsAborted(t *testing.T) {
	f := newFolder(t)
	m := newManifest(t, "mig-1", PhasePlanned)
	m.Begin(Intent{Command: "import", OperationID: "op-3"})
	saved := save(t, f, Snapshot{}, m)

	require.NoError(t, f.CloseMigration(saved))
	require.NoError(t, f.CloseMigration(saved), "Close cannot be repeated")

	assertCurrent(t, f, Snapshot{})
	closed, err := f.LoadClosed("mig-1")
	require.NoError(t, err)
	require.Equal(t, PhaseAborted, closed.Phase(), "wrong phase of the closed manifest")
	assert.Nil(t, closed.Manifest.Intent, "the closed manifest has an unfinished command")
	assert.Equal(t, m.Steps, closed.Manifest.Steps, "the steps changed")
}

func TestLoadOfANewGoalCreatesNothing(t *testing.T) {
	f := newFolder(t)

	loaded, err := f.Load()

	require.NoError(t, err)
	assert.Equal(t, PhaseNone, loaded.Phase(), "wrong phase")
	assert.NoDirExists(t, f.Dir(), "reading created the migration folder")
}

func TestEditedStepIsRefusedDespiteAValidChecksum(t *testing.T) {
	f := newFolder(t)
	m := newManifest(t, "mig-1", PhasePlanned)
	m.Steps[0].Principal = "os:other"
	require.NoError(t, manifestFormat.write(filepath.Join(f.Dir(), "manifest.json"), m))

	_, err := f.Load()

	requireTampered(t, err, "manifest.json")
}

func TestSaveDoesNotOverwriteADamagedManifest(t *testing.T) {
	f := newFolder(t)
	save(t, f, Snapshot{}, newManifest(t, "mig-1", PhasePromoted))
	require.NoError(t, os.Truncate(filepath.Join(f.Dir(), "manifest.json"), 100))
	before := fixture.TreeHash(t, f.Dir())

	_, err := f.Save(Snapshot{}, newManifest(t, "mig-2", PhasePlanned))

	requireTampered(t, err, "manifest.json")
	fixture.Unchanged(t, f.Dir(), before)
}

func TestVerifyNamesEveryDamagedDocument(t *testing.T) {
	f := newFolder(t)
	storeEachDocument(t, f)
	current, err := f.Load()
	require.NoError(t, err)
	save(t, f, current, newManifest(t, "mig-2", PhasePlanned))
	count, err := f.Verify()
	require.NoError(t, err, "an intact folder was refused")
	assert.Equal(t, 5, count, "wrong number of documents")

	damaged := []string{"closed/mig-1.json", "grants.json", "host.json", "seen.json"}
	for _, name := range damaged {
		require.NoError(t, os.Truncate(filepath.Join(f.Dir(), name), 10))
	}
	_, err = f.Verify()

	for _, name := range damaged {
		assert.ErrorContains(t, err, filepath.Base(name))
	}
}

// Otherwise import --follow would invalidate every preview.
func TestPlanDigestIgnoresTheProgressOfAFollowingImport(t *testing.T) {
	boundDigest := func(target authority.Identity, cursor authority.Cursor) authority.Digest {
		m := newManifest(t, "mig-1", PhasePlanned)
		m.Following = &Following{Since: 1}
		m.Copied = &Copied{Bookmark: authority.Bookmark{Cursor: cursor}}
		m.Target = Binding{Kind: authority.KindSQLite, Identity: target, Cursor: cursor}
		return save(t, newFolder(t), Snapshot{}, m).ForPlanDigest().Digest
	}
	original := boundDigest("sqlite:1", 5)

	assert.Equal(t, original, boundDigest("sqlite:1", 9), "progress changed the digest")
	assert.NotEqual(t, original, boundDigest("sqlite:2", 5), "another target has the same digest")
}

// Later releases must find the stores that this one has set aside.
func TestFolderLayoutIsStable(t *testing.T) {
	f := newFolder(t)
	for want, got := range map[string]string{
		"operator":                        f.OperatorLock(),
		"staging/mig-1":                   f.Staging("mig-1"),
		"retired/mig-1":                   f.Retired("mig-1"),
		"frozen/mig-1":                    f.Frozen("mig-1"),
		"quarantine/mig-1":                f.Quarantine("mig-1"),
		"retained/mig-1/42.archive.jsonl": f.Retained("mig-1", 42),
		"translation/mig-1.jsonl":         f.TranslationFile("mig-1"),
	} {
		assert.Equal(t, filepath.Join(f.Dir(), want), got, "%s has moved", want)
	}
}

func TestVerifyAcceptsAGoalThatWasNeverMigrated(t *testing.T) {
	count, err := newFolder(t).Verify()

	require.NoError(t, err)
	assert.Zero(t, count, "documents were found in a nonexistent folder")
}

func TestFolderWritesNothingForAnOmittedDocument(t *testing.T) {
	f := newFolder(t)

	_, err := f.Save(Snapshot{}, nil)

	assert.ErrorContains(t, err, "needs a manifest")
	assert.ErrorContains(t, f.EnsureRootID(nil, at(0)), "needs a Host")
	assert.NoError(t, f.Reinstate(nil), "a Goal that was never migrated has nothing to reinstate")
	assert.NoDirExists(t, f.Dir())
}

func TestFolderOfTheZeroPlaceIsNeitherReadNorWritten(t *testing.T) {
	workingDirectory := t.TempDir()
	t.Chdir(workingDirectory)
	f := Open(authority.Place{})
	errorOf := func(_ any, err error) error { return err }

	for method, err := range map[string]error{
		"Load":             errorOf(f.Load()),
		"Closed":           errorOf(f.Closed()),
		"Verify":           errorOf(f.Verify()),
		"LoadHost":         errorOf(f.LoadHost()),
		"Seen":             errorOf(f.Seen()),
		"Outcome":          errorOf(f.Outcome(Command{})),
		"Outcomes":         errorOf(f.Outcomes()),
		"SaveGrants":       errorOf(f.SaveGrants(authority.Digest{}, Grants{})),
		"SaveHost":         f.SaveHost(Host{}),
		"EnsureRootID":     f.EnsureRootID(&Host{}, time.Now()),
		"ResetSeen":        f.ResetSeen(Seen{}),
		"StoreOutcome":     f.StoreOutcome(Command{}, Outcome{}),
		"WriteTranslation": f.WriteTranslation("mig-1", nil),
		"BeginAdoption":    f.BeginAdoption(),
		"EndAdoption":      f.EndAdoption(),
	} {
		assert.ErrorContains(t, err, "needs a Place", method)
	}

	written, err := os.ReadDir(workingDirectory)
	require.NoError(t, err)
	assert.Empty(t, written, "files were written to the working directory")
}

func TestOmittedSchemaAndIdentityOfADocumentAreFilledIn(t *testing.T) {
	f := newFolder(t)
	grant := GrantChange{Change: Given, Principal: "ana", By: "root", OperationID: "op-1"}
	outcome := Outcome{Command: "freeze", Fingerprint: authority.DigestOf([]byte("freeze")), ReasonCode: Done}

	saved, err := f.Save(Snapshot{}, &Manifest{MigrationID: "mig-1", Phase: PhasePlanned})
	require.NoError(t, err)
	_, err = f.SaveGrants(authority.Digest{}, Grants{}.With(grant))
	require.NoError(t, err)
	require.NoError(t, f.StoreOutcome(freezeCommand, outcome))

	assert.Equal(t, "goal", saved.Manifest.GoalID)
	count, err := f.Verify()
	assert.NoError(t, err)
	assert.Equal(t, 2, count, "wrong number of grants and outcomes")
}

func TestDocumentThatBelongsElsewhereIsNotWritten(t *testing.T) {
	f := newFolder(t)
	foreign := newManifest(t, "mig-1", PhasePlanned)
	foreign.GoalID = "another"
	foreignCommand := freezeCommand
	foreignCommand.GoalID = "another"
	otherOperation := successOf(freezeCommand)
	otherOperation.OperationID = "another"

	_, err := f.Save(Snapshot{}, foreign)
	assert.ErrorContains(t, err, "GoalID")
	_, err = f.SaveGrants(authority.Digest{}, Grants{GoalID: "another"})
	assert.ErrorContains(t, err, "GoalID")
	assert.ErrorContains(t, f.StoreOutcome(foreignCommand, successOf(foreignCommand)), "GoalID")
	assert.ErrorContains(t, f.StoreOutcome(freezeCommand, otherOperation), "the same OperationID")

	assert.NoDirExists(t, f.Dir())
}
