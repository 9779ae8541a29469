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
	for _, command := range [][]string{{"verify", "sqlite:"}, {"manifest", "verify"}} {
		dir := fixture.ShortCopy(t, "goal-file-v1")
		g := flags(dir, "harbour-crane")
		ask(t, 0, with(g, "cutover", "--to", "sqlite", "--yes")...)
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
		if err != nil || !damagetest.Byte(t, store.Opener{}, (&side.Goal{Place: place}).Ref(authority.KindSQLite, side.AccessUntouched), 3) {
			t.Fatal("nothing was damaged", err)
		}
		ask(t, 3, with(g, command...)...)
		if next := ask(t, 6, with(g, "status")...).Next; next == nil || commandIn(next.Argv) != "adopt" {
			t.Fatalf("after %v status prints %+v", command, next)
		}
		ask(t, 0, with(g, "adopt", "--accept", "store_damaged:sqlite", "--owner", "ops", "--reason", "a bad disk", "--yes")...)
		ask(t, 0, with(g, "status")...)
		ask(t, 0, with(g, command...)...)
	}
}
