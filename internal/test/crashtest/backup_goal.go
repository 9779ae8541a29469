//go:build faultinject && unix

package crashtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// backupGoal is a project, a runtime root and a folder for backups, all in one folder.
type backupGoal struct {
	*crashGoal
	place authority.Place
	// operations are the commits that the Goal must have, in order.
	operations []string
}

func newBackupGoal(t *testing.T) *backupGoal {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	w := &backupGoal{crashGoal: newCrashGoal(t, dir, nil), operations: []string{"goal-create:dc7bb406c40f4b9e81b39c1bbc7651d8", "add-docs", "add-val", "add-soak"}}
	w.check(err)
	w.place, err = authority.NewPlace(w.path("runtime"), "shop")
	w.check(errors.Join(err, os.Mkdir(w.path("project"), 0o700), os.Mkdir(w.path("drive"), 0o700), os.WriteFile(w.path("loopx.tar.gz"), backuptest.State, 0o600)))
	return w
}

func (w *backupGoal) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *backupGoal) path(elem ...string) string {
	return filepath.Join(append([]string{w.world.root}, elem...)...)
}

func (w *backupGoal) file() string { return w.path("drive", "shop.tar.gz") }

func (w *backupGoal) note(name string) string {
	return w.path("project", ".loopx", "goals", "shop", name)
}

func (w *backupGoal) tool(words ...string) reply {
	w.t.Helper()
	return w.exec(nil, w.typed(words...))
}

func (w *backupGoal) typed(words ...string) []string {
	return append([]string{w.program, "--registry=" + w.path("project", ".loopx", "registry.json"), "--runtime-root=" + w.place.Root(),
		"--goal-id=shop", "--loopx=none", "--output=json", "--lock-timeout=100ms"}, words...)
}

// planned previews a command, accepts its holds, and returns the command that executes it.
func (w *backupGoal) planned(words ...string) []string {
	w.t.Helper()
	r := w.tool(words...)
	if r.Exit == 3 && r.Next != nil && slices.Contains(r.Next.Argv, "--accept") {
		r = w.exec(nil, r.Next.Argv)
	}
	if r.Exit != 0 {
		w.t.Fatalf("%q: %s: %s", words, r.ReasonCode, r.Sentence)
	}
	return r.Next.Argv
}

func (w *backupGoal) perform(words ...string) {
	w.t.Helper()
	if r := w.exec(nil, w.planned(words...)); r.Exit != 0 {
		w.t.Fatalf("%q: %s: %s", words, r.ReasonCode, r.Sentence)
	}
}

// writes commits as an agent would, and reports whether that was acknowledged.
func (w *backupGoal) writes(operation string) bool {
	w.ageTornLocks()
	_, err := testwriter.Writer{Place: w.place, Stores: stores.Opener{}}.Write(w.t.Context(), operation)
	if err == nil {
		w.operations = append(slices.Clone(w.operations), operation)
	}
	return err == nil
}

// requireGoalIntact demands a live, registered Goal with every acknowledged commit and its files.
func (w *backupGoal) requireGoalIntact() {
	w.t.Helper()
	if r := w.tool("status"); r.Exit != 0 || !w.writes("in-the-end") {
		w.t.Fatalf("the Goal is %s: %s", r.Facts.State, r.Sentence)
	}
	var got []string
	g := &storeops.Goal{Place: w.place, Stores: stores.Opener{}}
	database := g.Ref(authority.KindSQLite, driver.AccessReadOnly)
	_, err := g.Reread(w.t.Context(), database, nil, func(row authority.Row) error {
		got = append(got, row.OperationID)
		return nil
	})
	if w.check(err); !slices.Equal(got, w.operations) {
		w.t.Errorf("the store has %q, want %q", got, w.operations)
	}
	for path, want := range map[string]string{"project/.loopx/registry.json": "agent-north", "project/.loopx/goals/shop/ACTIVE_GOAL_STATE.md": "> Ship it",
		"runtime/goals/shop/runs/index.jsonl": "state_refreshed"} {
		if text, err := os.ReadFile(w.path(path)); err != nil || !strings.Contains(string(text), want) {
			w.t.Errorf("%s lacks %q: %v", path, want, err)
		}
	}
}

func (w *backupGoal) onDrive() (names []string) {
	entries, err := os.ReadDir(w.path("drive"))
	w.check(err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// settled demands that a hand-over is either undone without a file, or done with every commit in its file.
func (w *backupGoal) settled() {
	w.t.Helper()
	if len(w.onDrive()) == 0 {
		w.requireGoalIntact()
		return
	}
	if r := w.tool("status"); r.Facts.State != "handed_over" || w.writes("too-late") || !slices.Equal(w.onDrive(), []string{"shop.tar.gz"}) {
		w.t.Fatalf("the Goal is %s, and the drive has %q", r.Facts.State, w.onDrive())
	}
	other := newBackupGoal(w.t)
	other.operations = w.operations
	goal, err := migrate.OpenBackup(w.t.Context(), w.file(), migrate.Options{Registry: other.path("project", ".loopx", "registry.json"), RuntimeRoot: other.place.Root(), LoopX: "none"})
	w.check(err)
	plan, err := goal.Preview(w.t.Context(), migrate.Request{Command: migrate.Restore, Backup: w.file(), Accept: []migrate.Acceptance{{Hold: "commands_in_backup", Reason: "test"}}})
	w.check(err)
	_, err = goal.Execute(w.t.Context(), plan)
	w.check(err)
	other.requireGoalIntact()
}

// transfers each prepare a workstation, and return the command that is to be broken there.
func transfers() map[string]func(w *backupGoal) []string {
	restore := func(w *backupGoal) []string { return []string{"restore", w.path("loopx.tar.gz")} }
	handOver := func(w *backupGoal) []string { return []string{"export", "--to", "backup:" + w.file(), "--hand-over"} }
	away := func(w *backupGoal) { w.perform(restore(w)...); w.perform(handOver(w)...) }
	return map[string]func(w *backupGoal) []string{
		"restore": restore,
		"restore a damaged store": func(w *backupGoal) []string {
			w.perform(restore(w)...)
			w.writes("lost")
			w.tool("status")
			w.operations = w.operations[:4]
			w.check(os.WriteFile(w.place.Database(), []byte("damaged"), 0o600))
			return restore(w)
		},
		"hand over": func(w *backupGoal) []string { w.perform(restore(w)...); return handOver(w) },
		"take back": func(w *backupGoal) []string { away(w); return []string{"abort"} },
		"hand back": func(w *backupGoal) []string {
			away(w)
			other := newBackupGoal(w.t)
			other.perform("restore", w.file())
			other.writes("on-the-road")
			w.check(os.WriteFile(w.note("plan"), []byte("only here"), 0o600))
			w.check(errors.Join(os.Mkdir(other.note("plan"), 0o700), os.WriteFile(other.note("plan/today"), []byte("theirs"), 0o600)))
			other.perform(handOver(other)...)
			w.operations = other.operations
			w.check(os.Remove(w.file()))
			return []string{"restore", other.file()}
		},
	}
}
