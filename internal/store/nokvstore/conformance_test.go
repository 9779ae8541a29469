package nokvstore_test

import (
	"context"
	"flag"
	"iter"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

func TestMain(m *testing.M) {
	nokvtest.Child()
	if err := flag.Set("rapid.checks", fixture.Scale("25", "100")); err != nil { // each check starts a process
		panic(err)
	}
	os.Exit(fixture.Main(m))
}

// served is a store with the server behind it.
type served struct {
	*nokvstore.Store
	server nokvtest.Server
}

func optionsOf(server nokvtest.Server) nokvstore.Options {
	return nokvstore.Options{Config: nokvstore.Config{Command: server.Command(), Client: server.Client()},
		Workbench: "loopx", Tenant: "harbour", GoalID: "harbour-crane", Write: true}
}

func open(t testing.TB, server nokvtest.Server) served {
	t.Helper()
	store, err := nokvstore.Open(optionsOf(server))
	require.NoError(t, err)
	return served{store, server}
}

// TestConformance_Slow runs the suite that all stores pass.
func TestConformance_Slow(t *testing.T) {
	storetest.Run(t, storetest.Harness{
		Kind:   authority.KindNoKV,
		New:    func(t testing.TB) authority.Store { return open(t, nokvtest.New(t)) },
		Reopen: func(t testing.TB, store authority.Store) authority.Store { return open(t, store.(served).server) },
		Load: func(t testing.TB, rows iter.Seq[authority.Row]) authority.Store {
			server := nokvtest.New(t)
			load(t, server, rows)
			return open(t, server)
		},
		Snapshot: func(t testing.TB, store authority.Store) fixture.Tree {
			return fixture.TreeHash(t, store.(served).server.Dir)
		},
		Differences: storetest.Differences{WholeStates: true, HoldsBytes: authority.NoKVLimit, CapacityBytes: largestRequest},
	})
}

// largestRequest is that of a first transaction whose document has 16 MiB less one byte. Its text stands
// there twice, and the frames of both add up to 101 bytes.
const largestRequest = (16<<20 - 101) / 2

func load(t testing.TB, server nokvtest.Server, rows iter.Seq[authority.Row]) {
	t.Helper()
	candidate, err := nokvstore.OpenCandidate(context.Background(), optionsOf(server))
	require.NoError(t, err)
	for row := range rows {
		require.NoError(t, candidate.Append(context.Background(), row))
	}
	require.NoError(t, candidate.Seal(context.Background()))
	require.NoError(t, candidate.Close())
}
