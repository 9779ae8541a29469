package crashtest

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
)

// Status does not read a live database in full, unless a command has found it damaged.
func TestStatusKnowsWhatVerifyFound_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range [][]string{{"verify", "sqlite:"}, {"manifest", "verify"}} {
		dir := fixture.ShortCopy(t, "goal-file-v1")
		g := e2e.GoalFlags(dir, "harbour-crane")
		e2e.RunJSON(t, 0, e2e.WithArgs(g, "cutover", "--to", "sqlite", "--yes")...)
		place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
		database := (&storeops.Goal{Place: place}).Ref(authority.KindSQLite, driver.AccessReadOnly)
		if err != nil || !damagetest.Byte(t, stores.Opener{}, database, 3) {
			t.Fatal("nothing was damaged", err)
		}
		e2e.RunJSON(t, 3, e2e.WithArgs(g, command...)...)
		if next := e2e.RunJSON(t, 6, e2e.WithArgs(g, "status")...).Next; next == nil || e2e.CommandIn(next.Argv) != "adopt" {
			t.Fatalf("after %v status prints %+v", command, next)
		}
		e2e.RunJSON(t, 0, e2e.WithArgs(g, "adopt", "--accept", "store_damaged:sqlite", "--owner", "ops", "--reason", "a bad disk", "--yes")...)
		e2e.RunJSON(t, 0, e2e.WithArgs(g, "status")...)
		e2e.RunJSON(t, 0, e2e.WithArgs(g, command...)...)
	}
}

func TestImportOverADamagedCopyStatesItsErrorOnce(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	user := clitest.New(t).In(filepath.Join(dir, "project"))
	user.Sh("loopx-migrate freeze --to sqlite --yes && loopx-migrate import --yes")
	path := strings.TrimSpace(user.In(dir).Sh(`find . -name '*.sqlite'`))
	candidate := driver.Ref{Kind: authority.KindSQLite, Goal: "harbour-crane", Path: filepath.Join(dir, path)}
	if !damagetest.Byte(t, stores.Opener{}, candidate, 3) {
		t.Fatal("nothing was damaged")
	}

	output := user.Expect("loopx-migrate import --yes", 6, "loopx-migrate abort")
	if n := strings.Count(output, "the copy was damaged"); n != 1 {
		t.Errorf("the error is stated %d times, want once:\n%s", n, output)
	}
	if strings.Contains(output, "outcome is unknown") {
		t.Errorf("a known outcome is called unknown:\n%s", output)
	}
}
