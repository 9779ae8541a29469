//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// moves has LoopX move the Goal to another local store by its own migration.
func (g goal) moves(provider string) {
	g.t.Helper()
	plan := filepath.Join(g.t.TempDir(), "plan.json")
	planned := g.loopx("authority-archive", "plan-migration", "--plan", plan, "--provider", provider).OK(g.t)
	moved := g.loopx("authority-archive", "migrate", "--plan", plan, "--plan-sha256", planned.Str("plan_sha256"), "--execute").OK(g.t)
	if moved.Str("status") != "migrated" {
		g.t.Fatalf("LoopX's migration: %s", moved.Text)
	}
}

// A database that LoopX made is read here, and so is the journal it went back to. Both programs take
// turns with the Goal: what LoopX's migration leaves is out of the way while this tool's target stands
// there, and a plan of before LoopX acted is refused.
func TestInteropLoopXMigration_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.moves("sqlite")
	g.worksOn(g.list())
	g.stands("sqlite", "fence engaged, selector names sqlite")
	before := g.preview(built, "freeze", "--to", "file:")
	g.moves("file")
	g.addsOnce("after-both")
	g.stands("file", "fence engaged, selector names file")
	if a := testHost(t).RunJSON(before...); a.Exit != 3 || a.Reason() != "already_authority" {
		t.Errorf("a plan of before: %d %q: %s", a.Exit, a.Reason(), a.Text)
	}

	g.previewAndExecute("cutover", "--to", "sqlite:", "--max-stall", "2m")
	first := g.addsOnce("after-this-tool")
	g.moves("file")
	g.replays(first)
	g.add("after-loopx-again").OK(t)
	history := g.export()
	g.previewAndExecute("cutover", "--to", "sqlite:", "--max-stall", "2m")
	g.matches(history, "")
	g.add("in-sqlite").OK(t)
	history = g.export()
	g.previewAndExecute("rollback")
	g.matches(history, "")
	g.replays(first)
	g.verifyAll("file:")
}

// stands fails unless that store is the authority, for that reason, and what LoopX
// wrote into it is found good here, to the same end.
func (g goal) stands(kind, row string) {
	g.t.Helper()
	list := g.list().OK(g.t)
	found, seen := g.authority()
	if found != row || seen.Str("facts", "authority", "kind") != kind {
		g.t.Errorf("the authority is %q, want %q: %s", found, row, seen.Text)
	}
	verified := g.migrate("verify", kind+":").OK(g.t)
	if verified.Str("facts", "store", "cursor") != list.Str("authority_read", "cursor") ||
		verified.Str("facts", "store", "provider_revision") != list.Str("authority_read", "provider_revision") {
		g.t.Errorf("verified %s, LoopX reads %v", verified.Text, list.At("authority_read"))
	}
}

// Each way in which selector and stores can contradict each other is refused by LoopX
// for one reason, and here for the one that goes with it.
func TestInteropContradictions_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.moves("sqlite")
	selector, err := os.ReadFile(g.selector())
	clitest.Must(t, err)
	made := g.save()
	for _, c := range []struct {
		name, loopx, ours string
		spoil             func() error
	}{
		{"selector missing", "local_authority_selector_missing", "selector_missing",
			func() error { return os.Remove(g.selector()) }},
		{"store missing", "local_authority_provider_missing", "selected_store_missing",
			func() error { return os.Remove(g.database()) }},
		{"another identity", "local_authority_provider_identity_mismatch", "selected_store_mismatch", func() error {
			i := strings.Index(string(selector), "sqlite:")
			other := string(selector[:i]) + "sqlite:" + strings.Repeat("0", 32) + string(selector[i+len("sqlite:")+32:])
			return os.WriteFile(g.selector(), []byte(other), 0o600)
		}},
		{"selector empty", "local_authority_selector_invalid", "selector_unreadable",
			func() error { return os.WriteFile(g.selector(), nil, 0o600) }},
		{"selector of another goal", "local_authority_selector_invalid", "selector_unreadable", func() error {
			return os.WriteFile(g.selector(), []byte(strings.Replace(string(selector), goalID, "other-goal", 1)), 0o600)
		}},
	} {
		g.restore(made)
		clitest.Must(t, c.spoil())
		g.list().WantRefusal(t, 1, c.loopx)
		g.add("refused").WantRefusal(t, 1, c.loopx)
		_, seen := g.authority()
		if seen.Exit != 6 || seen.Reason() != c.ours {
			t.Errorf("%s: inspect ended with %d %q, want 6 %q: %s", c.name, seen.Exit, seen.Reason(), c.ours, seen.Text)
		}
	}
}

// A Goal that LoopX imported from its files itself is one like any other: nothing is unfinished, it
// moves, and comes back.
func TestInteropAfterLoopXsImport_Slow(t *testing.T) {
	t.Parallel()
	f := newFilesGoal(t)
	prepared := f.loopx("coordination-shadow", "prepare-import", "--operation-id", "import-1", "--provider", "sqlite",
		"--target-handoff-mode", "hard_lease").OK(t)
	f.loopx("coordination-shadow", "apply-import", "--operation-id", "import-1", "--plan-sha256", prepared.Str("cold_import", "plan_sha256"),
		"--execute", "--writers-stopped").OK(t)
	first := f.addsOnce("after-the-import")
	if a := f.migrate("inspect").OK(t); strings.Contains(a.Text, "cold_import") {
		t.Errorf("a completed import is unfinished\n%s", a)
	}
	f.previewAndExecute("cutover", "--to", "file:", "--max-stall", "2m")
	f.replays(first)
	second := f.addsOnce("in-the-journal")
	f.previewAndExecute("rollback")
	readBy(t, f.list(), "sqlite_v0")
	f.replays(second)
}
