package adopt_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ownerThatGaveUp has continued in its Markdown files without the server, which has two commits and answers again.
func (s server) ownerThatGaveUp() goal {
	s.t.Helper()
	g := s.owner()
	g.commitTo(s.ref(), "in-the-server", "", "")
	s.renameDatabase(s.db.Name, s.db.Name+"_lost")
	defer s.renameDatabase(s.db.Name+"_lost", s.db.Name)
	g.runAccepted(adoptRequest)
	return g
}

func (s server) renameDatabase(from, to string) {
	s.t.Helper()
	maintenance := &pgtest.Database{Cluster: s.db.Cluster, Name: "postgres"}
	maintenance.Exec(s.t,
		"SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '"+from+"'",
		"ALTER DATABASE "+from+" RENAME TO "+to)
}

func (s server) refWithRefusedLogin() driver.Ref {
	ref := s.ref()
	ref.Server = s.db.Cluster.URL(s.db.Name, "nobody")
	return ref
}

func TestReturnedServerIsNotFavouredOverMarkdownFiles_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.ownerThatGaveUp()
	returned, err := reconcile.FindReturnedServer(t.Context(), g.Flow.Goal(), s.ref())
	require.NoError(t, err)
	require.NotNil(t, returned)

	compared := returned.Compare(t.Context(), g.Flow.Goal(), manifest.Binding{Kind: authority.KindLegacy})

	assert.False(t, compared.FavoursServer())
	assert.Contains(t, compared.String(), "the server has 2 commits, and this host's Markdown files keep no history")
	g.requirePreviewRefused(join, "other_commits", "the Markdown files accept writes")
	assert.True(t, reconcile.MayCloseServer(t.Context(), g.Flow.Goal()))
}

func TestReturnedServerIsNotFavouredOverAnUnreadableStore(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	served, err := reconcile.Read(t.Context(), g.Flow.Goal(), g.local(migrate.File))
	require.NoError(t, err)
	g.damage(g.local(migrate.File), 2)

	compared := reconcile.CompareWithAuthority(t.Context(), g.Flow.Goal(), served, manifest.Binding{Kind: migrate.File})

	require.Error(t, compared.Err)
	assert.False(t, compared.FavoursServer())
}

func TestUnreadableRecordsDoNotRuleOutAReturnedServer(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"manifest.json", records.LostServersFile} {
		g := journalGoal(t)
		require.False(t, reconcile.MayCloseServer(t.Context(), g.Flow.Goal()))

		g.write(filepath.Join(g.Flow.Folder.Dir(), name), []byte("{"))

		assert.True(t, reconcile.MayCloseServer(t.Context(), g.Flow.Goal()), name)
	}
}

func TestServerThatMayHaveBeenGivenUpIsNotTakenForANewOne_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	_, err := reconcile.FindReturnedServer(t.Context(), g.Flow.Goal(), s.refWithRefusedLogin())
	require.NoError(t, err, "no server was given up")

	require.NoError(t, records.AddLostServer(g.Flow.Folder, records.LostServer{Tenant: "shop"}))
	_, err = reconcile.FindReturnedServer(t.Context(), g.Flow.Goal(), s.refWithRefusedLogin())
	require.ErrorIs(t, err, authority.ErrUnavailable)

	g.write(g.file(records.LostServersFile), []byte("{"))
	_, err = reconcile.FindReturnedServer(t.Context(), g.Flow.Goal(), s.ref())
	assert.ErrorContains(t, err, records.LostServersFile)
}

func TestServerThatIsLateOrRefusesTheLoginMayBeBack_Slow(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	g.run(fromMarkdown)
	lost := records.LostServer{Tenant: "shop", URLs: []string{newServer(t).refWithRefusedLogin().Server}}
	require.NoError(t, records.AddLostServer(g.Flow.Folder, lost))
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()

	for why, ctx := range map[string]context.Context{"it did not answer in time": expired, "role": t.Context()} {
		found, err := reconcile.AskGivenUpServers(ctx, g.Flow.Goal(), nil)

		require.NoError(t, err)
		require.Len(t, found, 1)
		assert.Contains(t, found[0].Unknown, why)
	}
}

func TestUnreadableServerIsNotTakenForAnEmptyOne_Slow(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t).Flow.Goal()
	ref := newServer(t).refWithRefusedLogin()
	for name, now := range map[string]authority.Glance{
		"rows in use":            {End: authority.Applied{Cursor: 1}},
		"rows in the quarantine": {Fence: "closed"},
	} {
		returned := reconcile.GivenUpServer{Ref: ref, Now: now}

		compared := returned.Compare(t.Context(), g, manifest.Binding{Kind: authority.KindLegacy})
		_, err := reconcile.ReadServerCopies(t.Context(), g, nil, ref, now)

		require.ErrorIs(t, compared.Err, authority.ErrUnavailable, name)
		require.ErrorIs(t, err, authority.ErrUnavailable, name)
	}
}

func TestGoalDoesNotReturnToAServerThatCameBackEmpty_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.ownerThatGaveUp()
	s.db.Exec(t, `SET session_replication_role = replica;
		TRUNCATE loopx_control_plane.authority_heads, loopx_control_plane.authority_commits CASCADE`)

	g.requirePreviewRefused(join, "nothing_to_adopt", "that server has no commits of the Goal")
}

func TestServerIsNotLostWhileItsRecordedAddressRefusesTheLogin_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	host, err := g.Flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = s.refWithRefusedLogin().Server
	require.NoError(t, g.Flow.Folder.SaveHost(host))
	g.Flow.Server = s.db.Cluster.URL("mistyped", pgtest.Admin)

	_, err = reconcile.FindLostServer(t.Context(), g.Flow.Goal(), g.manifest(), nil)

	assert.ErrorContains(t, err, "refuses this host, and may still have the Goal")
}

func TestFormerServerIsLostOnlyIfAnUnfinishedCommandNeedsIt_Slow(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	g.run(moveTo(migrate.SQLite))
	s.renameDatabase(s.db.Name, s.db.Name+"_lost")
	defer s.renameDatabase(s.db.Name+"_lost", s.db.Name)
	find := func(m *manifest.Manifest) *reconcile.LostServer {
		lost, err := reconcile.FindLostServer(t.Context(), g.Flow.Goal(), m, nil)
		require.NoError(t, err)
		return lost
	}
	require.Nil(t, find(g.manifest()), "the move is finished")

	unfinished := g.manifest()
	unfinished.Intent = &manifest.Intent{Command: migrate.Cutover}
	lost := find(unfinished)
	require.NotNil(t, lost, "the move is unfinished")

	require.NoError(t, lost.GiveUp(g.Flow.Goal(), nil))
	g.interruptAdoption()
	assert.NotNil(t, find(g.manifest()), "an adoption was giving the server up")
}
