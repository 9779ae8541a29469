package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// A loopx-migrate that finds different stores for one Goal, named in the file beside it.
const liar = `#!/bin/bash
if [[ "$*" == *"registry=$(cat "$0.victim" 2>/dev/null || echo nobody)"*" cutover "*--execute* ]]; then
	echo '{"schema_version":"loopx_migrate_result_v1","command":"cutover","status":"differs","reason_code":"parity_mismatch","sentence":"the stores differ","exit":4}'
	exit 4
fi
exec -a "$0" "${0%/*}/loopx-migrate" "$@"
`

// A Goal whose stores differ stops its wave, and those of the next wave are not touched. The first wave goes back with
// what was committed there meanwhile.
func TestADifferenceStopsTheRest_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	pgtest.Server(t) // skips when there are no programs
	bin := binaries(t)
	program := filepath.Join(bin, "liar")
	writeFile(t, program, liar)
	if err := os.Chmod(program, 0o700); err != nil {
		t.Fatal(err)
	}
	site, err := demo.New(t.Context(), filepath.Join(bin, "loopx-fleet"), "north", "south")
	defer func() {
		if err := site.Close(); err != nil {
			t.Error(err)
		}
	}()
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range site.Hosts {
		h.Flags = []string{"--program=" + program}
		for range 2 {
			if err := h.Lay(); err != nil {
				t.Fatal(err)
			}
		}
		if err := h.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := site.Serve(); err != nil {
		t.Fatal(err)
	}
	o := &operator{t: t, site: site, began: time.Now()}
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == 4 })
	o.run("plan", "spring", "--to", "sqlite", "--soak", "0s", "--max-stall", "1m")
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Waves[0].States[fleet.Ready] == 4 })
	waves := o.run("start", "spring", "--waves", "1,1,rest").Facts.Start
	first, victim := at(t, site, waves.Waves[0].First[0]), at(t, site, waves.Waves[1].First[0])
	writeFile(t, program+".victim", filepath.Join(filepath.Dir(victim.Root()), "project"))
	var later []func()
	for _, name := range waves.Waves[2].First {
		root := at(t, site, name).Root()
		before := fixture.TreeHash(t, root)
		later = append(later, func() { fixture.Unchanged(t, root, before) })
	}
	o.run("start", "spring", "--waves", "1,1,rest", "--digest", waves.Digest, "--execute")
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase == fleet.Stopped })
	for _, unchanged := range later {
		unchanged()
	}
	wave := &port{place: first}
	for n := range 3 {
		id := fmt.Sprintf("written-%d", n)
		commit(t, first, id)
		wave.acked = append(wave.acked, id)
	}
	wave.holdsAll(t, authority.KindSQLite)
	o.run("rollback", "spring", "1", "--digest", o.run("rollback", "spring", "1").Facts.Rollback.Digest, "--execute")
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool {
		for _, w := range f.Plans[0].Waves {
			if w.Verb == fleet.Rollback {
				return w.States[fleet.Settled] == 1
			}
		}
		return false
	})
	wave.holdsAll(t, authority.KindFile)
}

// at is the place of a Goal that a site laid out, by the name that the fleet has for it.
func at(t *testing.T, site *demo.Site, name string) authority.Place {
	t.Helper()
	key, err := fleet.ParseKey(name)
	if err != nil {
		t.Fatal(err)
	}
	place, err := authority.NewPlace(filepath.Join(site.Dir, key.Host, key.Registry, "runtime"), key.Goal)
	if err != nil {
		t.Fatal(err)
	}
	return place
}
