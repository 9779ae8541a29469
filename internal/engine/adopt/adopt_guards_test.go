package adopt_test

import (
	"database/sql"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestAdoptAllStopsAtAGoalThatCannotBePreviewed(t *testing.T) {
	t.Parallel()
	goals := map[string]goal{"restored": restoredJournal(t), "lost": journalGoal(t)}
	goals["lost"].interruptAdoption()
	require.NoError(t, os.Remove(goals["lost"].Flow.Place.Journal()))
	open := func(id string) (*cutover.Flow, error) { return goals[id].Flow, nil }

	_, err := adopt.RunAll(t.Context(), []string{"restored", "lost"}, open, adoptRequest)

	assert.ErrorContains(t, err, "for lost, ")
}

func TestAdoptUnfreezesMarkdownFilesWithoutAManifest(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	freeze := fromMarkdown
	freeze.Command = request.CommandFreeze
	freeze.MaxStall = 0
	g.run(freeze)
	require.NoError(t, os.RemoveAll(g.Flow.Folder.Dir()))
	require.NoError(t, os.Remove(g.Flow.Place.WriterFence()))
	g.interruptAdoption()

	g.runAccepted(adoptRequest)

	assert.Equal(t, authority.KindLegacy, g.status().Verdict.Kind)
}

func TestDatabaseThatIsInUseIsNotMoved_Slow(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	reader, err := sql.Open("sqlite", g.Flow.Place.Database())
	require.NoError(t, err)
	defer reader.Close()
	reading, err := reader.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer func() { _ = reading.Rollback() }()
	require.NoError(t, reading.QueryRowContext(t.Context(), "SELECT count(*) FROM commits").Scan(new(int)))
	g.commit("only in the log")

	err = reconcile.Move(t.Context(), g.Flow.Goal(), g.local(migrate.SQLite), filepath.Join(t.TempDir(), "aside"))

	require.Error(t, err)
	assert.FileExists(t, g.Flow.Place.Database())
}

func TestLogOfADeletedDatabaseLeavesTheDefaultLocation(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	database, aside := g.Flow.Place.Database(), filepath.Join(t.TempDir(), "aside")
	require.NoError(t, os.Remove(database))
	g.write(database+"-wal", []byte("its commits"))

	require.NoError(t, reconcile.Move(t.Context(), g.Flow.Goal(), g.local(migrate.SQLite), aside))

	assert.NoFileExists(t, database+"-wal", "the old log would be applied to the next database")
	assert.Equal(t, "its commits", string(g.read(aside+"-wal")))
}

func TestRebuildKeepsTheDamagedDatabaseThatHasALog(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.damage(g.local(migrate.SQLite), 2)
	repair := g.planRepair(g.local(migrate.SQLite))
	g.write(g.Flow.Place.Database()+"-wal", nil)
	kept := g.Flow.Folder.Quarantine("adopt-1")

	require.NoError(t, repair.Rebuild(t.Context(), repair.Home(g.manifest()), kept))

	assert.NoFileExists(t, g.Flow.Place.Database()+"-wal", "the old log would be applied to the new database")
	assert.FileExists(t, filepath.Join(kept, filepath.Base(g.Flow.Place.Database())))
	revived, err := reconcile.LastKeptByAdoption(t.Context(), g.Flow.Goal())
	require.NoError(t, err)
	assert.Empty(t, revived, "a damaged store was offered as the last copy")
}

func TestRepairCountsTheCommitsOfACopyThatDivergedBeforeItsDamage(t *testing.T) {
	t.Parallel()
	g, other := journalGoal(t), journalGoal(t)
	g.commit("fifth", "sixth", "seventh")
	g.run(moveTo(migrate.SQLite))
	other.commit("other-5", "other-6", "other-7")
	other.damage(other.local(migrate.File), 7)

	assert.EqualValues(t, 3, g.planRepair(other.local(migrate.File)).Missing)
}

func TestMarkdownFilesKeepTheTodosOfALostStore(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	g.run(fromMarkdown, migrate.Request{Command: cutover.CommandProject})
	shown := g.read(g.Flow.Registration.StateFile)

	saved, err := reconcile.KeepStateFile(g.Flow.Goal(), "lost", authority.KindLegacy, 0)

	require.NoError(t, err)
	assert.Equal(t, shown, g.read(filepath.Join(g.Flow.Place.Root(), saved)))
	assert.Zero(t, reconcile.ShownCursor(g.read(g.Flow.Registration.StateFile)), "the file still shows the store")
}

func TestStubIsSavedBeforeItGetsItsProseBack(t *testing.T) {
	t.Parallel()
	const stub = "## Agent Todo\n\n- [ ] Typed after the loss\n"
	g := markdownGoal(t)
	g.run(fromMarkdown)
	require.NoError(t, os.WriteFile(g.Flow.Registration.StateFile, []byte(stub), 0o600))

	saved, err := reconcile.KeepStateFile(g.Flow.Goal(), "lost", authority.KindLegacy, 1)

	require.NoError(t, err)
	require.NotEqualValues(t, stub, g.read(g.Flow.Registration.StateFile), "no prose has come back")
	require.NotEmpty(t, saved)
	assert.EqualValues(t, stub, g.read(filepath.Join(g.Flow.Place.Root(), saved)))
}

func TestHostLeavesAServerOnlyAfterTheGoalHas_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	owner := s.owner()
	other := s.joined()
	other.requirePreviewRefused(adoptRequest, "led_elsewhere", "owned by")
	owner.run(moveTo(migrate.SQLite))

	_, err := reconcile.CheckServerReplaced(t.Context(), other.Flow.Goal(), s.ref())
	require.NoError(t, err, "a closed server may be left")
	other.runAccepted(adoptRequest)

	assert.NoFileExists(t, other.Flow.Place.Selector())
	assert.FileExists(t, other.Flow.Place.WriterFence(), "the Markdown files take writes")
}

func TestOwnerIsNotDetachedFromItsOwnGoal_Slow(t *testing.T) {
	t.Parallel()
	detach := adoptRequest
	detach.Detach = true

	newServer(t).owner().requirePreviewRefused(detach, "nothing_to_adopt", "")
}

func TestStandbyIsNeitherAdoptedNorLeft_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	primary := pgtest.Own(t)
	db := primary.Database(t)
	install := pgstore.InstallOptions{Identity: pgstore.NewIdentity()}
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, install)
	require.NoError(t, err)
	s := server{t, primary.URL(db.Name, pgtest.Admin), db}
	registry := s.owner().Found.Registry
	s.url = primary.Standby(t).URL(db.Name, pgtest.Admin)
	primary.WaitForNobody(t)
	g := openGoal(t, migrate.Options{Registry: registry, Postgres: s.url, Tenant: "shop"})
	returned := reconcile.GivenUpServer{Owned: true, Now: authority.Glance{Standby: true}}

	_, adopting := g.Preview(t.Context(), adoptRequest)
	_, leaving := reconcile.CheckServerReplaced(t.Context(), g.Flow.Goal(), s.ref())

	assert.ErrorIs(t, adopting, diagnosis.ErrStandby)
	assert.ErrorIs(t, leaving, diagnosis.ErrStandby)
	assert.ErrorIs(t, returned.CheckCanContinue(nil, g.status().Observation, ""), diagnosis.ErrStandby)
}

func (s server) glance(g goal) authority.Glance {
	g.Helper()
	now, err := g.Flow.Stores.Glance(g.Context(), s.ref())
	require.NoError(g, err)
	return now
}

func TestNonOwnerRecoversItsLocalStoreAndLeavesTheServerAlone_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	owner := s.owner()
	owner.run(moveTo(migrate.SQLite))
	g := s.copyRuntimeRoot(owner)
	g.runAccepted(migrate.Request{Command: request.CommandAdopt, Detach: true})
	g.interruptAdoption()
	before := s.glance(g)

	g.runAccepted(adoptRequest)

	after := s.glance(g)
	assert.Equal(t, before.Lead, after.Lead, "the owner has changed")
	assert.Equal(t, before.Fence, after.Fence, "the fence has changed")
	assert.Equal(t, before.End, after.End, "the rows were moved")
	assert.Equal(t, migrate.SQLite, g.status().Verdict.Kind)
}

func (g goal) recordAdoption(facts map[string]string) {
	g.Helper()
	outcomes, err := g.Flow.Folder.Outcomes()
	require.NoError(g, err)
	require.NotEmpty(g, outcomes)
	outcome := outcomes[0]
	outcome.Command = request.CommandAdopt
	outcome.Facts = facts
	outcome.OperationID = fmt.Sprint("adoption-", len(outcomes))
	command := manifest.Command{OperationID: outcome.OperationID, Principal: outcome.Principal, GoalID: outcome.GoalID}
	require.NoError(g, g.Flow.Folder.StoreOutcome(command, outcome))
}

// Release 0.8.0 recorded the fence of a copy that was given up, but not its head.
func TestFenceWithoutAHeadGivesUpOnlyItsQuarantinedRows(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.recordAdoption(map[string]string{reconcile.FactGivenUpFence: "old"})
	g.recordAdoption(map[string]string{reconcile.FactGivenUpFence: "new", reconcile.FactGivenUpCopies: "[]"})
	isGivenUp := func(fenceID string, cursor authority.Cursor) bool {
		now := authority.Glance{Fence: fenceID, End: authority.Applied{Cursor: cursor}}
		return reconcile.IsServerCopyGivenUp(g.Flow.Goal(), now)
	}

	assert.True(t, isGivenUp("old", 0))
	assert.False(t, isGivenUp("old", 4), "rows that have left the quarantine")
	assert.False(t, isGivenUp("other", 0), "rows under another fence")
	assert.False(t, isGivenUp("new", 0), "rows that the list of copies leaves out")
}

func TestDamagedServerWithoutALocalCopyIsRebuiltInSQLite_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	g.commitTo(s.ref(), "kept", "", "")
	g.commitTo(s.ref(), "damaged", "", "")
	s.db.Exec(t, "UPDATE loopx_control_plane.authority_commits SET operation_id = 'edited' WHERE cursor = 3")
	damaged, err := reconcile.Examine(t.Context(), g.Flow.Goal(), s.ref())
	require.NoError(t, err)
	repair, err := reconcile.Plan(t.Context(), g.Flow.Goal(), reconcile.Copy{}, []reconcile.Copy{damaged})
	require.NoError(t, err)

	require.NoError(t, repair.Rebuild(t.Context(), repair.Home(g.manifest()), g.Flow.Folder.Quarantine("adopt-1")))

	rebuilt, err := reconcile.Read(t.Context(), g.Flow.Goal(), g.local(migrate.SQLite))
	require.NoError(t, err)
	assert.Equal(t, []string{"kept"}, rebuilt.WorkAfter(1))
}

func TestRebuildStopsIfTheSoundCopyIsDamagedAfterThePlan(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.damage(g.local(migrate.SQLite), 2)
	repair := g.planRepair(g.local(migrate.SQLite))
	g.damage(g.retired(), 2)
	home := g.Flow.Goal().Ref(migrate.File, driver.AccessWrite)
	home.Identity = g.manifest().Source.Identity
	home.Format = authority.FormatFileV0

	err := repair.Rebuild(t.Context(), home, g.Flow.Folder.Quarantine("adopt-1"))

	require.ErrorContains(t, err, "provider_protocol_violation at cursor 2")
	assert.NoFileExists(t, home.Path)
}

// Only the previous manifest leads to the store that its migration retired.
func TestCopiesAreNotComparedWithoutThePreviousManifest(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	freeze := migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.File}}
	g.run(moveTo(migrate.SQLite), freeze)
	observed := g.status().Observation
	previous := g.file("closed/*.json")
	g.write(previous, []byte("{"))

	_, err := reconcile.Local(t.Context(), g.Flow.Goal(), g.manifest(), observed)

	assert.ErrorContains(t, err, filepath.Base(previous))
}

func TestMarkdownFilesAreNotComparedWithoutTheirArchive(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	g.run(fromMarkdown, toMarkdown)
	observed := g.status().Observation
	require.NoError(t, os.Remove(filepath.Join(g.Flow.Place.Root(), g.manifest().Rollback.Archive.Where)))

	_, err := reconcile.Local(t.Context(), g.Flow.Goal(), g.manifest(), observed)

	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestUnreadServerIsNotGivenUpWithoutAHoldForALoss(t *testing.T) {
	t.Parallel()
	former := reconcile.FormerServer{Tenant: "shop"}
	former.Cursor = 3
	unread := reconcile.UnreadServers{Servers: []reconcile.FormerServer{former}}

	givenUp, notes := unread.NameInHolds([]hold.Hold{{Code: hold.Outdated}}, nil)

	assert.Empty(t, givenUp)
	require.Len(t, notes, 1)
	assert.Contains(t, notes[0], "to compare it, give that server's URL")
}

func TestNonOwnerMustAcceptTheLossOfCommitsThatItSaw_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	before := s.glance(s.owner())
	g := s.joined()
	require.NoError(t, g.Flow.Folder.ResetSeen(manifest.Seen{Identity: before.Identity, Cursor: 3}))

	g.requirePreviewRefused(adoptRequest, hold.CommitsMissing, "2 commit(s) up to cursor 3")
	g.runAccepted(adoptRequest)

	assert.Equal(t, before.Lead, s.glance(g).Lead, "the owner has changed")
}

func TestCommitsThatARollbackCopiedAreKnownToHaveExisted(t *testing.T) {
	t.Parallel()
	m := &manifest.Manifest{Rollback: &manifest.Rollback{RolledBackFrom: manifest.Binding{Cursor: 9}}}

	assert.EqualValues(t, 9, reconcile.LastKnownCursor(markdownGoal(t).Flow.Goal(), m, m.Target))
}
