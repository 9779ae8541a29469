package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/writer"
)

func TestCase28TwoFamiliesOfLocks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for family, hold := range map[string]func(*testing.T, string) (release func()){"kernel": holdKernel, "marker": holdMarker} {
		t.Run(family, func(t *testing.T) {
			dir := fixture.Case(t, "28-two-families-of-locks")
			makeJournalGoal(t, dir, "lock-goal", 5)
			state := filepath.Join(dir, "project", ".codex", "goals", "lock-goal", "ACTIVE_GOAL_STATE.md")
			g := append(goalFlags(dir, "lock-goal"), "--lock-timeout=300ms")
			preview := runJSON(t, 0, withArgs(g, "freeze", "--to", "sqlite:")...)
			release := hold(t, state)
			busy := runJSON(t, 7, preview.Next.Argv[2:]...)
			if busy.ReasonCode != "lock_timeout" || busy.Facts.Where["holder_pid"] != float64(os.Getpid()) {
				t.Errorf("%s, %v", busy.ReasonCode, busy.Facts.Where)
			}
			if got := runJSON(t, 0, withArgs(g, "status")...); got.Status != "none" {
				t.Errorf("after a freeze that gave up, status is %s", got.Status)
			}
			if _, err := os.Stat(state + map[string]string{"kernel": ".lock", "marker": ".ts-effect.lock"}[family]); err != nil {
				t.Errorf("another process's lock file is gone: %v", err)
			}
			release()
			runJSON(t, 0, preview.Next.Argv[2:]...)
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
	writeFile(t, path, fmt.Appendf(nil, `{"pid":%d,"token":"case-28"}`, os.Getpid()))
	return func() {
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
}

func TestCase52DatabaseOfSomebodyElse(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "52-database-of-somebody-else")
	g := goalFlags(dir, "sq-own")
	details := map[string]string{}
	for _, name := range []string{"d1.db", "d3.db", "d4.db", "d5.db"} {
		before := fixture.TreeHash(t, dir)
		preview := runJSON(t, 0, withArgs(g, "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, name))...)
		refused := runJSON(t, 3, preview.Next.Argv[2:]...)
		detail := fmt.Sprint(refused.Facts.Where["detail"])
		if other, taken := details[detail]; taken {
			t.Errorf("%s and %s have one reason: %s", name, other, detail)
		}
		details[detail] = name
		fixture.Unchanged(t, dir, before)
	}
	previewAndExecute(t, 0, withArgs(g, "import", "--from", "file:", "--to", "sqlite:"+filepath.Join(dir, "d2.db"))...)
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
	writeFile(t, place.Database(), []byte("hello\n"))
	// A database and no selector: LoopX refuses everything then, and so do we.
	if got := runJSON(t, 6, withArgs(g, "freeze", "--to", "sqlite:")...); got.ReasonCode != "selector_missing" {
		t.Errorf("no selector: %s", got.ReasonCode)
	}
	expected := fixture.ExpectedGoal(t, "goal-file-v0")
	writeFile(t, place.Selector(), fmt.Appendf(nil, `{"schema_version":"loopx_local_authority_provider_v0","provider":"file","goal_id":"harbour-crane","store_identity":%q}`, expected.StoreIdentity))
	held := runJSON(t, 3, withArgs(g, "freeze", "--to", "sqlite:")...)
	if held.ReasonCode != "target_in_the_way" {
		t.Errorf("a selector that names file: %s", held.ReasonCode)
	}
}

func TestCase56DatabaseCopiedWithoutItsWAL(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "56-database-copied-without-its-wal")
	g := goalFlags(dir, "wal-goal")
	database, other := filepath.Join(dir, "t.db"), filepath.Join(dir, "b.db")
	previewAndExecute(t, 0, withArgs(g, "import", "--from", "file:", "--to", "sqlite:"+database)...)
	for _, suffix := range []string{"-wal", "-shm", "-journal"} {
		if _, err := os.Stat(database + suffix); err == nil {
			t.Errorf("t.db%s is left behind", suffix)
		}
	}
	text, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, other, text)
	runJSON(t, 0, withArgs(g, "compare", "--left", "file:", "--right", "sqlite:"+other)...)
	e := newEnv("loopx-migrate", os.Stdout, os.Stderr)
	applied, err := writer.Mark(t.Context(), e.stores, side.Ref{Kind: authority.KindSQLite, Goal: "wal-goal", Path: database, Access: side.AccessWrite}, "later", "test_event_v1")
	if err != nil {
		t.Fatal(err)
	}
	behind := run(t, withArgs(g, "compare", "--left", "sqlite:"+database, "--right", "sqlite:"+other)...)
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
	got := run(t, "version", "--output", "json")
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
	g := goalFlags(dir, "flag-goal")
	for _, args := range [][]string{
		{"promote", "flag-goal", g[0], "--dry-run"},
		{"promote", "flag-goal", g[0], "--execute"},
		withArgs(g, "freeze", "extra", "--bundle", "x"),
		withArgs(g, "freeze", "extra"),
		{"freeze", "--", "--goal"},
	} {
		if got := runJSON(t, 2, args...); got.Status != "usage" {
			t.Errorf("%v: %s", args, got.Status)
		}
	}
	fixture.Unchanged(t, dir, before)
}

func TestCase77TableForPeopleJSONForMachines(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "77-table-for-people-json-for-machines")
	g := goalFlags(dir, "tab-goal")
	if got := run(t, withArgs(g, "inspect")...); got.Exit != 3 || !strings.Contains(got.Stdout, "Markdown files") {
		t.Errorf("exit %d\n%s%s", got.Exit, got.Stdout, got.Stderr)
	}
	if got := runJSON(t, 3, withArgs(g, "inspect")...); got.ReasonCode != "runtime_root_missing" || !strings.Contains(got.Next.Need, "mkdir -p") {
		t.Errorf("no runtime root: %s, next %+v", got.ReasonCode, got.Next)
	}
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("no /dev/full here")
	}
	defer full.Close()
	var complaint bytes.Buffer
	if exit := newEnv("loopx-migrate", full, &complaint).run(t.Context(), withArgs(g, "status")); exit != 1 || complaint.Len() == 0 {
		t.Errorf("exit %d, %q", exit, complaint.String())
	}
}

func TestCase79StateInTheNewFolder(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "79-state-in-the-new-folder")
	before := fixture.TreeHash(t, dir)
	second, err := os.ReadFile(filepath.Join(dir, "project", ".loopx", "goals", "two-homes", "ACTIVE_GOAL_STATE.md"))
	if err != nil {
		t.Fatal(err)
	}
	seen := runJSON(t, 3, withArgs(goalFlags(dir, "two-homes"), "inspect")...)
	if len(seen.Facts.Holds) != 1 {
		t.Fatalf("%+v", seen.Facts.Holds)
	}
	hold := seen.Facts.Holds[0]
	if hold.Code != "second_state_file" || !strings.HasPrefix(hold.Record, ".loopx/goals/") || !strings.Contains(hold.Detail, fixture.SHA256(second)) {
		t.Errorf("%+v", hold)
	}
	fixture.Unchanged(t, dir, before)
}
