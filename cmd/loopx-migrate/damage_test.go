package main

import (
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// Status does not read a live database in full, unless a command has found it damaged.
func TestStatusKnowsWhatVerifyFound(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range [][]string{{"verify", "sqlite:"}, {"manifest", "verify"}} {
		dir := fixture.ShortCopy(t, "goal-file-v1")
		g := goalFlags(dir, "harbour-crane")
		runJSON(t, 0, withArgs(g, "cutover", "--to", "sqlite", "--yes")...)
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
		if err != nil || !damagetest.Byte(t, store.Opener{}, (&side.Goal{Place: place}).Ref(authority.KindSQLite, side.AccessUntouched), 3) {
			t.Fatal("nothing was damaged", err)
		}
		runJSON(t, 3, withArgs(g, command...)...)
		if next := runJSON(t, 6, withArgs(g, "status")...).Next; next == nil || commandIn(next.Argv) != "adopt" {
			t.Fatalf("after %v status prints %+v", command, next)
		}
		runJSON(t, 0, withArgs(g, "adopt", "--accept", "store_damaged:sqlite", "--owner", "ops", "--reason", "a bad disk", "--yes")...)
		runJSON(t, 0, withArgs(g, "status")...)
		runJSON(t, 0, withArgs(g, command...)...)
	}
}
