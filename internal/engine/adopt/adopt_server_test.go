package adopt_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// server is a database with this tool's objects. Its hosts have the Goal of markdownGoal.
type server struct {
	t   *testing.T
	url string
	db  *pgtest.Database
}

func newServer(t *testing.T) server {
	t.Helper()
	db := pgtest.New(t)
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
	require.NoError(t, err)
	return server{t, db.Cluster.URL(db.Name, pgtest.Admin), db}
}

func (s server) host(state string) goal {
	s.t.Helper()
	return openGoal(s.t, migrate.Options{Registry: fixture.NewBakery(s.t, state).Registry, Postgres: s.url, Tenant: "shop"})
}

var (
	toServer = accepting(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.PostgreSQL}, MaxStall: fromMarkdown.MaxStall,
		WritersStopped: true}, "needs_service_runtime", "rehearsal_missing")
	join = migrate.Request{Command: request.CommandAdopt, To: migrate.Target{Kind: migrate.PostgreSQL}}
)

func (s server) owner() goal {
	s.t.Helper()
	g := s.host(fixture.BakeryState)
	g.run(toServer)
	return g
}

func (s server) joined() goal {
	s.t.Helper()
	g := s.host(withoutTodos)
	g.run(join)
	return g
}

// bootstrapped is a host with a database of its own and no manifest.
func (s server) bootstrapped(state string) goal {
	s.t.Helper()
	g := s.host(state)
	openGoal(s.t, migrate.Options{Registry: g.Found.Registry}).run(fromMarkdown)
	require.NoError(s.t, os.RemoveAll(g.Flow.Folder.Dir()))
	return g
}

// copyRuntimeRoot returns the Goal in a copy of its runtime root.
func (s server) copyRuntimeRoot(g goal) goal {
	s.t.Helper()
	root := filepath.Join(s.t.TempDir(), "runtime")
	require.NoError(s.t, os.CopyFS(root, os.DirFS(g.Flow.Place.Root())))
	return openGoal(s.t, migrate.Options{GoalID: "bakery", RuntimeRoot: root, StateFile: g.Flow.Registration.StateFile, Postgres: s.url, Tenant: "shop"})
}

func TestJoinRefusesAHostWithWorkOfItsOwn(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.host(withoutTodos).requirePreviewRefused(join, "nothing_to_adopt", "has no writable Goal bakery")
	s.owner().requirePreviewRefused(join, "goal_is_here", "migrated the Goal itself")
	s.host(fixture.BakeryState).requirePreviewRefused(join, "led_elsewhere", "can use it, but never move it")
	s.joined().requirePreviewRefused(join, "goal_is_here", "already uses the Goal")
	s.bootstrapped(fixture.BakeryState).requirePreviewRefused(join, "goal_is_here", "its own work")

	g := s.bootstrapped(withoutTodos)
	require.NoError(t, os.Remove(g.Flow.Place.Database()))
	g.requirePreviewRefused(join, "goal_is_here", "a local store that is missing")
	g.write(g.Flow.Place.Selector(), []byte("{"))
	g.requirePreviewRefused(join, "goal_is_here", "is unreadable")

	g = s.bootstrapped(withoutTodos)
	plan := g.previewAccepted(join)
	g.beforeFirstAccess(func(ref driver.Ref) bool { return ref.Tenant != "" && ref.Access == driver.AccessWrite },
		func() {
			g.commitTo(g.local(migrate.SQLite), "meanwhile", `"leases":[]`, `"leases":[{"todo_id":"todo_1"}]`)
		})
	_, err := g.Execute(t.Context(), plan)
	requireRefusal(t, err, "goal_is_here", "its own work")
	g.read(g.Flow.Place.Database())

	g = s.host(withoutTodos)
	g.hideAbilities(func(ref driver.Ref) bool { return ref.Access == driver.AccessWrite })
	_, err = g.Execute(t.Context(), g.previewAccepted(join))
	requireRefusal(t, err, "store_cannot_be_led", "")
}

func TestAdoptOnAHostThatDoesNotOwnTheGoal(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	owner, g := s.owner(), s.joined()
	g.requirePreviewRefused(adoptRequest, "led_elsewhere", "the Goal is owned by")

	selected := *fence.ReadSelector(g.Flow.Place).Selection
	other := selected
	other.StoreIdentity = pgstore.NewIdentity()
	require.NoError(t, fence.Select(g.Flow.Place, other))
	g.requirePreviewRefused(adoptRequest, "selected_store_mismatch", "which the database never had")
	require.NoError(t, fence.Select(g.Flow.Place, selected))

	stale := s.copyRuntimeRoot(owner)
	owner.run(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.SQLite}})
	stale.requirePreviewRefused(migrate.Request{Command: request.CommandAdopt, TakeLead: true}, "owner_step_unfinished", "does not know")
	g.requirePreviewRefused(adoptRequest, "led_elsewhere", "fenced it in the server")
	g.write(g.Flow.Place.Journal(), []byte("{}"))
	g.requirePreviewRefused(adoptRequest, "place_taken", "")
}

func TestAdoptInACopyOfWhichTheServerHasNothing(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.host(fixture.BakeryState)
	freeze := accepting(migrate.Request{Command: request.CommandFreeze, To: toServer.To, WritersStopped: true}, "needs_service_runtime")
	g.run(freeze)
	s.copyRuntimeRoot(g).requirePreviewRefused(adoptRequest, "not_led", "this runtime root is a copy")
}

// The runtime root is from before the migration, so its Markdown files take writes again.
func TestAdoptFencesMarkdownFilesOnlyThroughAHold(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	g := s.owner()
	place := g.Flow.Place
	require.NoError(t, errors.Join(os.Remove(place.Selector()), os.Remove(place.WriterFence()), os.Remove(filepath.Join(g.Flow.Folder.Dir(), "manifest.json"))))
	g.requirePreviewRefused(adoptRequest, "other_commits", "the Markdown files accept writes")
}

func TestAdoptNeedsAServerThatHasAFence(t *testing.T) {
	t.Parallel()
	g := newServer(t).owner()
	g.run(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.SQLite}})
	g.interruptAdoption()
	g.hideAbilities(func(ref driver.Ref) bool { return ref.Lead.Epoch != 0 && ref.Access == driver.AccessWrite })
	_, err := g.Execute(t.Context(), g.previewAccepted(adoptRequest))
	requireRefusal(t, err, "store_cannot_stand", "")
}

func TestLeavingHostForgetsOnlyAHistoryThatHasEnded(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]migrate.Request{"Markdown": rollback, "SQLite": moveTo(migrate.SQLite)} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			owner, g := s.owner(), s.joined()
			g.commitTo(s.ref(), "seen", "", "")
			g.seeHead()
			epochs := map[string]int64{"a": 5}
			require.NoError(t, g.Flow.Folder.UpdateSeen(func(seen manifest.Seen) manifest.Seen {
				return seen.WithEpochs(epochs)
			}))
			owner.runAccepted(leave)

			g.runAccepted(adoptRequest)

			seen, err := g.Flow.Folder.Seen()
			require.NoError(t, err)
			require.Equal(t, epochs, seen.Epochs)
			require.Equal(t, name == "Markdown", seen.Cursor == 0)
			if name == "Markdown" {
				owner.run(toServer)
			} else {
				owner.runAccepted(rollback)
			}
			g.run(join)
			_, err = storeops.AdmitCommit(t.Context(), g.Flow.Goal(), s.ref(), storeops.OwnDatabase)
			require.NoError(t, err)
		})
	}
}

func TestOtherHostMustAcceptALossThatOnlyItsStateFileShows(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.owner().commitTo(s.ref(), "second", "", "")
	g := s.joined()
	g.run(migrate.Request{Command: cutover.CommandProject})
	url := s.db.URL(pgtest.Admin, new(pgtest.Network).Start(t, s.db.Cluster))
	g = openGoal(t, migrate.Options{Registry: g.Found.Registry, Postgres: url, Tenant: "shop"})
	g.requirePreviewRefused(adoptRequest, "led_elsewhere", "the Goal is owned by")
	path := g.Flow.Registration.StateFile
	identity := string(fence.ReadSelector(g.Flow.Place).Selection.StoreIdentity)
	require.Contains(t, string(g.read(path)), identity+":2")
	g.write(path, bytes.ReplaceAll(g.read(path), []byte(identity+":2"), []byte(identity+":3")))

	g.requirePreviewRefused(adoptRequest, "commits_missing", "at least 1 commit")

	g.runAccepted(adoptRequest)
	require.NotContains(t, string(g.read(path)), identity+":3")
}
