//go:build interop

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A plan consults the host's LoopX before the move, and again at its gate.
func TestInteropFleetAsksLoopX(t *testing.T) {
	o, interop := newOneHostFleet(t, 1), filepath.Join(fixture.Root(t), ".interop")
	link := filepath.Join(t.TempDir(), "loopx")
	install := func(release string) {
		require.NoError(t, errors.Join(os.Symlink(filepath.Join(interop, release, "bin", "loopx"), link+".new"), os.Rename(link+".new", link)))
	}
	t.Setenv("PATH", filepath.Join(interop, "node", "node_modules", ".bin")+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("HOME", t.TempDir())
	t.Setenv("LOOPX_USAGE_PING", "0")
	t.Setenv("LOOPX_MIGRATE_LOOPX", "")
	t.Setenv("PATH", filepath.Dir(link)+string(os.PathListSeparator)+os.Getenv("PATH"))
	install("loopx-0.5.2")
	_, err := o.site.Serve()
	require.NoError(t, errors.Join(err, o.site.Hosts[0].Start()))
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == 1 })
	o.mustRun("plan", "spring", "--to", "sqlite", "--max-stall", "1m", "--writers-stopped")
	o.waitForState(fleet.Held, 1)
	if holds := o.mustRun("plan", "spring").Facts.Found.Holds; len(holds) != 1 || holds[0].Code != "loopx_too_old" {
		t.Fatalf("%+v", holds)
	}
	install("loopx")
	o.mustRun("plan", "spring", "--again")
	o.waitForState(fleet.Ready, 1)
	start := o.mustRun("start", "spring").Facts.Start
	name := start.Waves[0].First[0]
	o.mustRun("start", "spring", "--digest", start.Digest, "--execute")
	o.soaks()
	install("loopx-0.5.2")
	commit(t, at(t, o.site, name), "ends-the-soak")
	o.waitForState(fleet.Unhealthy, 1)
	install("loopx")
	o.mustRun("retry", "spring", name)
	o.mustRun("continue", "spring")
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase == fleet.Done })
	if requests := o.writeAndReadReport("spring").Requests; requests[len(requests)-1].Health.LoopX != "2.1.1" {
		t.Errorf("%+v", requests)
	}
}
