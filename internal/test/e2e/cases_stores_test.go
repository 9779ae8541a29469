package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestCase28TwoFamiliesOfLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for family, hold := range map[string]func(*testing.T, string) (release func()){"kernel": holdKernel, "marker": holdMarker} {
		t.Run(family, func(t *testing.T) {
			dir := fixture.Case(t, "28-two-families-of-locks")
			MakeJournalGoal(t, dir, "lock-goal", 5)
			state := filepath.Join(dir, "project", ".codex", "goals", "lock-goal", "ACTIVE_GOAL_STATE.md")
			g := append(GoalFlags(dir, "lock-goal"), "--lock-timeout=300ms")
			preview := RunJSON(t, 0, WithArgs(g, "freeze", "--to", "sqlite:")...)
			release := hold(t, state)
			busy := RunJSON(t, 7, preview.Next.Argv[2:]...)
			if busy.ReasonCode != "lock_timeout" || busy.Facts.Where["holder_pid"] != float64(os.Getpid()) {
				t.Errorf("%s, %v", busy.ReasonCode, busy.Facts.Where)
			}
			if got := RunJSON(t, 0, WithArgs(g, "status")...); got.Status != "none" {
				t.Errorf("after a freeze that gave up, status is %s", got.Status)
			}
			if _, err := os.Stat(state + map[string]string{"kernel": ".lock", "marker": ".ts-effect.lock"}[family]); err != nil {
				t.Errorf("another process's lock file is gone: %v", err)
			}
			release()
			RunJSON(t, 0, preview.Next.Argv[2:]...)
			if _, err := os.Stat(state + ".lock"); err != nil {
				t.Errorf("the .lock artifact did not stay: %v", err)
			}
		})
	}
}

// holdKernel takes the flock that LoopX's Python writers take.
func holdKernel(t *testing.T, state string) func() {
	file, err := os.OpenFile(state+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	return func() { file.Close() }
}

// holdMarker leaves the marker that LoopX's TypeScript writers leave.
func holdMarker(t *testing.T, state string) func() {
	path := state + ".ts-effect.lock"
	WriteFile(t, path, fmt.Appendf(nil, `{"pid":%d,"token":"case-28"}`, os.Getpid()))
	return func() {
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
}

func TestCase52DatabaseOfSomebodyElse(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "52-database-of-somebody-else")
	g := GoalFlags(dir, "sq-own")
	details := map[string]string{}
	for _, name := range []string{"d1.db", "d3.db", "d4.db", "d5.db"} {
		before := fixture.TreeHash(t, dir)
		preview := RunJSON(t, 0, WithArgs(g, "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, name))...)
		refused := RunJSON(t, 3, preview.Next.Argv[2:]...)
		detail := fmt.Sprint(refused.Facts.Where["detail"])
		if other, taken := details[detail]; taken {
			t.Errorf("%s and %s have one reason: %s", name, other, detail)
		}
		details[detail] = name
		fixture.Unchanged(t, dir, before)
	}
	PreviewAndExecute(t, 0, WithArgs(g, "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "d2.db"))...)
}

// TestForeignDatabaseInTheWay: whatever stands at LoopX's own place holds a migration there.
func TestForeignDatabaseInTheWay(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v0")
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=harbour-crane"}
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
	if err != nil {
		t.Fatal(err)
	}
	WriteFile(t, place.Database(), []byte("hello\n"))
	// A database and no selector: LoopX refuses everything then, and so do we.
	if got := RunJSON(t, 6, WithArgs(g, "freeze", "--to", "sqlite:")...); got.ReasonCode != "selector_missing" {
		t.Errorf("no selector: %s", got.ReasonCode)
	}
	expected := fixture.ExpectedGoal(t, "goal-file-v0")
	WriteFile(t, place.Selector(), fmt.Appendf(nil, `{"schema_version":"loopx_local_authority_provider_v0","provider":"file","goal_id":"harbour-crane","store_identity":%q}`, expected.StoreIdentity))
	held := RunJSON(t, 3, WithArgs(g, "freeze", "--to", "sqlite:")...)
	if held.ReasonCode != "target_in_the_way" {
		t.Errorf("a selector that names file: %s", held.ReasonCode)
	}
}

func TestCase56DatabaseCopiedWithoutItsWAL(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "56-database-copied-without-its-wal")
	g := GoalFlags(dir, "wal-goal")
	database, other := filepath.Join(dir, "t.db"), filepath.Join(dir, "b.db")
	PreviewAndExecute(t, 0, WithArgs(g, "import", "--from", "file:", "--to", "sqlite:"+database)...)
	for _, suffix := range []string{"-wal", "-shm", "-journal"} {
		if _, err := os.Stat(database + suffix); err == nil {
			t.Errorf("t.db%s is left behind", suffix)
		}
	}
	text, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	WriteFile(t, other, text)
	RunJSON(t, 0, WithArgs(g, "compare", "--left", "file:", "--right", "sqlite:"+other)...)
	applied, err := testwriter.Mark(t.Context(), stores.Remembering(), driver.Ref{Kind: authority.KindSQLite, Goal: "wal-goal", Path: database, Access: driver.AccessWrite}, "later", "test_event_v1")
	if err != nil {
		t.Fatal(err)
	}
	behind := Run(t, WithArgs(g, "compare", "--left", "sqlite:"+database, "--right", "sqlite:"+other)...)
	if behind.Exit != 4 || !strings.Contains(behind.Stdout, "commit "+applied.Cursor.String()+", operation later") {
		t.Errorf("exit %d; the missing cursor %s is not named:\n%s", behind.Exit, applied.Cursor, behind.Stdout)
	}
}

func TestCase59LibraryWithTheWALResetBug(t *testing.T) {
	t.Parallel()
	linked := sqlitestore.Version()
	if !sqlitestore.AdmittedByLoopX(linked.Version) {
		t.Errorf("LoopX would not open what this build's SQLite %s writes", linked.Version)
	}
	got := Run(t, "version", "--output", "json")
	var answer struct {
		Facts struct {
			SQLite struct {
				Version  string `json:"version"`
				SourceID string `json:"source_id"`
				Admitted bool   `json:"admitted_by_loopx"`
			} `json:"sqlite"`
		} `json:"facts"`
	}
	if err := json.Unmarshal([]byte(got.Stdout), &answer); err != nil {
		t.Fatal(err)
	}
	if s := answer.Facts.SQLite; s.Version != linked.Version || len(s.SourceID) < 40 || !s.Admitted {
		t.Errorf("%+v", s)
	}
}

func TestCase75FlagsAfterTheArgument(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "75-flags-after-the-argument")
	before := fixture.TreeHash(t, dir)
	g := GoalFlags(dir, "flag-goal")
	for _, args := range [][]string{
		{"promote", "flag-goal", g[0], "--dry-run"},
		{"promote", "flag-goal", g[0], "--execute"},
		WithArgs(g, "freeze", "extra", "--bundle", "x"),
		WithArgs(g, "freeze", "extra"),
		{"freeze", "--", "--goal"},
	} {
		if got := RunJSON(t, 2, args...); got.Status != "usage" {
			t.Errorf("%v: %s", args, got.Status)
		}
	}
	fixture.Unchanged(t, dir, before)
}

func TestCase79StateInTheNewFolder(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "79-state-in-the-new-folder")
	before := fixture.TreeHash(t, dir)
	second, err := os.ReadFile(filepath.Join(dir, "project", ".loopx", "goals", "two-homes", "ACTIVE_GOAL_STATE.md"))
	if err != nil {
		t.Fatal(err)
	}
	seen := RunJSON(t, 3, WithArgs(GoalFlags(dir, "two-homes"), "inspect")...)
	if len(seen.Facts.Holds) != 1 {
		t.Fatalf("%+v", seen.Facts.Holds)
	}
	hold := seen.Facts.Holds[0]
	if hold.Code != "second_state_file" || !strings.HasPrefix(hold.Record, ".loopx/goals/") || !strings.Contains(hold.Detail, fixture.SHA256(second)) {
		t.Errorf("%+v", hold)
	}
	fixture.Unchanged(t, dir, before)
}
