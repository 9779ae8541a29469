package adopt_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var (
	storeToServer  = migrate.Request{Command: migrate.Cutover, To: toServer.To, MaxStall: toServer.MaxStall, Accept: toServer.Accept}
	freezeStore    = accepting(migrate.Request{Command: request.CommandFreeze, To: toServer.To}, "needs_service_runtime")
	freezeMarkdown = migrate.Request{Command: request.CommandFreeze, To: toServer.To, Accept: freezeStore.Accept, WritersStopped: true}
	importFrozen   = migrate.Request{Command: request.CommandImport}
)

func (g goal) runAccepted(r migrate.Request) {
	g.Helper()
	_, err := g.Execute(g.Context(), g.previewAccepted(r))
	require.NoError(g, err)
}

func (g goal) status() migrate.Status {
	g.Helper()
	status, err := g.Status(g.Context())
	require.NoError(g, err)
	return status
}

func (g goal) offersAdopt() bool {
	return slices.ContainsFunc(g.status().Next,
		func(w states.NextStep) bool { return w.Do.Command == request.CommandAdopt })
}

func (s server) ref() driver.Ref {
	return driver.Ref{Kind: migrate.PostgreSQL, Goal: "bakery", Server: s.url, Tenant: "shop"}
}

// withRefusedLogin opens the Goal with a role that the server lacks. Unlike an outage, that is never taken for a lost server.
func (s server) withRefusedLogin(g goal) goal {
	return openGoal(g.T, migrate.Options{Registry: g.Found.Registry, Postgres: s.db.Cluster.URL(s.db.Name, "nobody"), Tenant: "shop"})
}

// listComparedFences returns the fence of each copy in the server that a recovery would compare.
func (s server) listComparedFences(g goal, m *manifest.Manifest) (fences []string) {
	g.Helper()
	now, err := g.Flow.Stores.Glance(g.Context(), s.ref())
	require.NoError(g, err)
	copies, err := reconcile.ReadServerCopies(g.Context(), g.Flow.Goal(), m, s.ref(), now)
	require.NoError(g, err)
	for _, c := range copies {
		fences = append(fences, c.Fence)
	}
	return fences
}

func (s server) currentFence() string {
	return s.db.Text(s.t, "SELECT fence_id FROM loopx_control_plane.loopx_migrate_fences")
}

func TestAnAbortedImportOfMarkdownFilesIsNotCompared_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	g.run(toMarkdown)
	left := s.currentFence()
	g.run(freezeMarkdown, importFrozen, abort)
	assert.Equal(t, []string{left}, s.listComparedFences(g, g.manifest()))
}

func TestAnAbortedReturnIsComparedOnlyIfItVerifies_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	g.run(moveTo(migrate.SQLite))
	left := s.currentFence()
	g.run(freezeStore, importFrozen, abort)
	aborted := s.currentFence()
	require.Equal(t, []string{aborted, left}, s.listComparedFences(g, g.manifest()))

	contradicted := g.manifest()
	contradicted.Source.LogicalDigest = authority.DigestOf([]byte("another history"))
	assert.Equal(t, []string{left}, s.listComparedFences(g, contradicted), "a copy that differs from its source")

	s.db.Exec(t, `UPDATE loopx_control_plane.loopx_migrate_quarantine_seals SET seal = sha256('other')
		WHERE quarantine_id IN (SELECT quarantine_id FROM loopx_control_plane.loopx_migrate_quarantine WHERE fence_id = '`+aborted+"')")
	assert.Equal(t, []string{left}, s.listComparedFences(g, g.manifest()), "a damaged copy")
}

func (s server) assertAdoptionNeedsServer(g goal, r migrate.Request, when string) {
	g.Helper()
	_, err := s.withRefusedLogin(g).Preview(g.Context(), r)
	require.Error(g, err, when)
	assert.Equal(g, failure.KindUnreachable, failure.AsRefusal(err).Kind, "%s: %v", when, err)
}

func TestAdoptDoesWithoutAServerOnlyToRecoverAGoalThatHasLeftIt_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	place := g.Flow.Place
	selectsServer := g.read(place.Selector())
	g.run(moveTo(migrate.SQLite))
	selectsSQLite := g.read(place.Selector())
	s.assertAdoptionNeedsServer(g, adoptRequest, "the store is healthy")

	g.interruptAdoption()
	s.withRefusedLogin(g).previewAccepted(adoptRequest)
	s.assertAdoptionNeedsServer(g, migrate.Request{Command: request.CommandAdopt, TakeLead: true}, "ownership is to be taken")
	g.write(place.Selector(), selectsServer)
	s.assertAdoptionNeedsServer(g, adoptRequest, "the selector names the server")
	g.write(place.Selector(), selectsSQLite)
	require.NoError(t, g.Flow.Folder.EndAdoption())

	manifestPath := g.file("manifest.json")
	beforeReturn := g.read(manifestPath)
	g.run(freezeStore)
	frozen := g.read(place.Selector())
	g.interruptAdoption()
	g.write(place.Selector(), selectsSQLite)
	s.assertAdoptionNeedsServer(g, adoptRequest, "only the manifest shows a return")
	g.write(place.Selector(), frozen)
	g.write(manifestPath, beforeReturn)
	s.assertAdoptionNeedsServer(g, adoptRequest, "only the selector shows a return")

	g.write(place.Selector(), selectsSQLite)
	host, err := g.Flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Place.Inode++
	require.NoError(t, g.Flow.Folder.SaveHost(host))
	s.assertAdoptionNeedsServer(g, adoptRequest, "the runtime root is a copy")
}

func TestAdoptNeedsAServerThatNoRecordedMoveHasLeft(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.host(fixture.BakeryState)
	g.run(freezeMarkdown, abort)
	g.interruptAdoption()
	s.assertAdoptionNeedsServer(g, adoptRequest, "the first move was aborted")
}

func (g goal) replaceDatabaseWithEmptyOne() {
	g.Helper()
	options := sqlitestore.CandidateOptions{Path: g.Flow.Place.Database(), GoalID: "bakery", Identity: "sqlite:0123456789abcdef0123456789abcdef"}
	require.NoError(g, os.Remove(options.Path))
	empty, err := sqlitestore.CreateCandidate(g.Context(), options)
	require.NoError(g, err)
	require.NoError(g, empty.Seal(g.Context()))
	require.NoError(g, empty.Close())
}

func TestAFormerServerReplacesAStoreThatWasCreatedAnew_Slow(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string][]migrate.Request{
		"after a rollback":       {rollback},
		"after a pruned cutover": {moveTo(migrate.File), moveTo(migrate.SQLite), pruneAll},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			g := s.bootstrapped(fixture.BakeryState)
			g.run(storeToServer)
			g.run(leave...)
			g.write(g.Flow.Place.Database(), g.read(s.bootstrapped(withoutTodos).Flow.Place.Database()))
			assert.False(t, g.offersAdopt(), "status prints adopt for another store that has commits")

			g.replaceDatabaseWithEmptyOne()
			require.Equal(t, "store_replaced", g.status().Position.Row().ID)
			require.True(t, g.offersAdopt(), "status does not print adopt")

			g.runAccepted(adoptRequest)
			status := g.status()
			assert.NoError(t, status.Health.Err())
			assert.Equal(t, migrate.PostgreSQL, status.Verdict.Kind)
		})
	}
}

// giveUpUnreadCopy returns a Goal that adopt has continued in an older journal, without the last two commits of a server
// that it had left.
func (s server) giveUpUnreadCopy() goal {
	s.t.Helper()
	g := s.bootstrapped(fixture.BakeryState)
	g.run(moveTo(migrate.File))
	older := g.read(g.Flow.Place.Journal())
	g.run(storeToServer)
	g.commitTo(s.ref(), "first", "", "")
	g.commitTo(s.ref(), "second", "", "")
	g.run(moveTo(migrate.File))
	g.write(g.Flow.Place.Journal(), older)
	s.withRefusedLogin(g).runAccepted(adoptRequest)
	return g
}

// An adopt that is killed at its very end lacks only its outcome.
func TestAnUnreadCopyIsOfferedAgainIfTheDecisionWasLost_Slow(t *testing.T) {
	t.Parallel()
	g := newServer(t).giveUpUnreadCopy()
	require.NoError(t, g.status().Health.Err())
	require.NoError(t, os.RemoveAll(filepath.Join(g.Flow.Folder.Dir(), "outcomes")))
	assert.True(t, g.offersAdopt(), "status does not print adopt")
	g.requirePreviewRefused(adoptRequest, hold.Outdated, "was restored")
	g.commit("later")
	g.requirePreviewRefused(adoptRequest, hold.OtherCommits, "1 commit(s) after cursor 1 that are not in PostgreSQL")
}

func TestAnUnreadServerWhoseCopyWasGivenUpBlocksNoRecovery_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.withRefusedLogin(s.giveUpUnreadCopy())
	older := g.read(g.Flow.Place.Journal())
	g.commit("lost")
	g.seeHead()
	g.write(g.Flow.Place.Journal(), older)
	g.runAccepted(adoptRequest)
	assert.NoError(t, g.status().Health.Err())
}
