package cutover_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// proseOf are the lines of a state file that are neither Todo nor metadata.
func proseOf(state []byte) []string {
	var prose []string
	for line := range strings.Lines(string(state)) {
		if !strings.HasPrefix(line, "- [") && !strings.HasPrefix(line, "  <!-- loopx:todo") {
			prose = append(prose, line)
		}
	}
	return prose
}

// There and back with forty changes in between, and there again: the files say what the
// head said, prose keeps its bytes, and every old receipt is in the second store.
func TestFilesThereAndBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	prose := proseOf(r.readFile(r.statePath()))
	var operations []string
	before := r.leaseNow("todo_fce99541009e")
	for round := range 2 {
		r.migrateToSQLite()
		s := r.openSQLite(side.AccessWrite)
		r.commitTodoChanges(s, fmt.Sprintf("round%d", round), 40)
		last, err := s.Load(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		view, err := s.View(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		all, err := view.Operations(context.Background())
		if err = errors.Join(err, view.Close(), s.Close()); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(all[:len(operations)], operations) || len(all) != len(operations)+41 {
			t.Fatalf("%d operations begin with other ones than the %d before", len(all), len(operations))
		}
		operations = all
		result := r.run(rollbackToMarkdown())
		if result.Facts["exported_transactions"] != "40" || result.Facts["archive"] == "" {
			t.Errorf("%v", result.Facts)
		}
		r.requireAuthority(authority.KindLegacy)
		r.assertMarkdownMatches(last.Projection)
		lease := r.leaseNow("todo_fce99541009e")
		if lease.Version <= before.Version || lease.Epoch <= before.Epoch {
			t.Errorf("round %d: the lease was %+v and is %+v", round, before, lease)
		}
		before = lease
		if got := proseOf(r.readFile(r.statePath())); !slices.Equal(without(got, "## Completed Work Archive\n", "\n"), without(prose, "## Completed Work Archive\n", "\n")) {
			t.Errorf("prose is %q, was %q", got, prose)
		}
		if _, err := os.Stat(r.flow.Place.WriterFence()); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the writer fence: %v", err)
		}
	}
	if proof, err := r.flow.Goal().ProveRecord(context.Background()); err != nil || proof.Sides[0].Problem != "" {
		t.Errorf("%+v, %v", proof.Sides, err)
	}
}

// counters are what of a lease only ever goes up.
type counters struct {
	Version int `json:"version"`
	Epoch   int `json:"lease_epoch"`
}

func (r *markdownRig) leaseNow(id string) (c counters) {
	r.Helper()
	if err := json.Unmarshal(r.readFile(r.leasePath(id)), &c); err != nil {
		r.Fatal(err)
	}
	return c
}

func without(lines []string, drop ...string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(drop, line) })
}

// Prose that is written while the store is the authority comes along; an edit that cannot
// is held, and when it is accepted the edited file is kept in the migration's folder.
func TestFilesEditedAfterPromotion(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	r.editFile(r.statePath(), "- Nothing yet.", "- Prose of after the promotion.")
	s := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "a", 3)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "legacy_read_only_in_loopx_2_1")
	r.run(rollbackToMarkdown())
	if !bytes.Contains(r.readFile(r.statePath()), []byte("- Prose of after the promotion.\n")) {
		t.Errorf("the prose is lost:\n%s", r.readFile(r.statePath()))
	}
	r.migrateToSQLite()
	r.editFile(r.statePath(), "todo_id=todo_fce99541009e", "todo_id=todo_of_nobody")
	r.editFile(r.statePath(), "Small goal\n\n", "Another goal\n\n")
	refusal := r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "state_file_edited")
	r.run(rollbackToMarkdown(manifest.Accepted{Hold: refusal.Holds[0].Code, Record: refusal.Holds[0].Record, Owner: "ops", Reason: "a stray edit"}))
	r.requireAuthority(authority.KindLegacy)
	if bytes.Contains(r.readFile(r.statePath()), []byte("todo_of_nobody")) {
		t.Error("the stray edit came back")
	}
	kept, err := filepath.Glob(filepath.Join(r.flow.Folder.Frozen(r.readManifest().MigrationID), "before-rollback-*.json"))
	if err != nil || len(kept) != 1 {
		t.Fatalf("%v %v", kept, err)
	}
	if before, err := legacy.DecodeKept(r.readFile(kept[0])); err != nil || !bytes.Contains(before.Files.State, []byte("todo_of_nobody")) {
		t.Errorf("the edited file was not kept: %v", err)
	}
}

// A rollback that died behind the fence is taken back, with every commit, or finished.
func TestFilesUndoAndResume(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	s := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "a", 8)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	before := r.readFile(r.statePath())
	r.killBehindFence(rollbackToMarkdown())
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindSQLite)
	if !bytes.Equal(before, r.readFile(r.statePath())) {
		t.Error("the state file changed")
	}
	s = r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "b", 8)
	last, err := s.Load(context.Background())
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	r.killBehindFence(rollbackToMarkdown())
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindLegacy)
	r.assertMarkdownMatches(last.Projection)
}

// What Markdown cannot hold is refused before the fence, Todo and field named; an active
// lease too.
func TestFilesRollbackHolds(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	s := r.openSQLite(side.AccessWrite)
	commit := func(id string, change func(h decodedHead)) {
		now, err := s.Load(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		var h decodedHead
		if err := json.Unmarshal(now.Projection, &h); err != nil {
			t.Fatal(err)
		}
		change(h)
		h.applyChange("x", 0)
		if _, err := s.Commit(context.Background(), authority.CommitRequest{Expected: now.Revision, OperationID: id, Events: []byte("[]"),
			Projection: fixture.Canonical(map[string]any(h)), Receipts: []byte("[]")}); err != nil {
			t.Fatal(err)
		}
	}
	commit("lease", func(h decodedHead) {
		lease := h.records("leases")["todo_fce99541009e"]
		lease["status"], lease["expires_at"] = "active", "2099-01-01T00:00:00Z"
	})
	r.requireRefusal(rollbackRequest(), hold.KindRefused, "lease_active")
	commit("release", func(h decodedHead) { h.records("leases")["todo_fce99541009e"]["status"] = "released" })
	commit("scope", func(h decodedHead) {
		h.records("todos")["todo_ea9f53d270de"]["decision_scope"].(map[string]any)["decision_id"] = "d-1"
	})
	refusal := r.requireRefusal(rollbackRequest(), hold.KindRefused, "field_not_expressible")
	if len(refusal.Holds) == 0 || !strings.HasPrefix(refusal.Holds[0].Record, "todo_ea9f53d270de.") {
		t.Errorf("%+v", refusal.Holds)
	}
	r.requireAuthority(authority.KindSQLite)
}

// The history that came back must be the one that was written, or nothing moves forward;
// a command that names another state file than the migration began with is refused, and
// one that names none works on that.
func TestFilesAreTheSameAllTheWay(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	registered := r.flow.Registration.StateFile
	other := filepath.Join(r.dir, "other.md")
	if err := os.WriteFile(other, r.readFile(r.statePath()), 0o600); err != nil {
		t.Fatal(err)
	}
	r.flow.Registration.StateFile = other
	r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "two_state_files")
	r.flow.Registration.StateFile = ""
	s := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(s, "a", 2)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	r.run(rollbackToMarkdown())
	if r.flow.Registration.StateFile != registered || !bytes.Contains(r.readFile(registered), []byte("part 1")) {
		t.Error("the rollback did not work on the state file of the freeze")
	}
	archive := filepath.Join(r.flow.Place.Root(), r.readManifest().Rollback.Archive.Where)
	text := r.readFile(archive)
	if err := os.WriteFile(archive, text[:len(text)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	r.requireRefusal(freezeMarkdown(), hold.KindUnproved, "retained_history_damaged")
	if err := os.WriteFile(archive, text, 0o600); err != nil {
		t.Fatal(err)
	}
	r.migrateToSQLite()
}

// What a display made of the file is taken back: it comes back byte for byte, also with a second
// section of the agents, and what LoopX 0.5 adds at the end of a section goes along the next time.
// A Todo that was written into the display by hand is named before anything is fenced.
func TestFilesBackAfterADisplay_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	const end, hand = "<!-- loopx:todo-region-v0 role=agent end -->\n", "- [ ] By hand\n"
	const further = "- [ ] Further\n  <!-- loopx:todo todo_id=todo_further status=open task_class=advancement_task -->\n"
	r.editFile(r.statePath(), "## Next Action\n", "## Agent Todo of old\n\nProse.\n\n"+further+"\n## Next Action\n")
	for round := range 2 {
		before := string(r.readFile(r.statePath()))
		r.freezeAcceptingHolds()
		if head := r.finishMigration(); strings.Contains(head, "todo_by_old") != (round > 0) || !strings.Contains(head, "todo_further") {
			t.Fatalf("round %d: the head is %s", round, head)
		}
		shown, err := beside.Project(context.Background(), r.flow, cutover.Request{OperationID: fmt.Sprint("show", round)})
		if err != nil || shown.Status != "nothing_to_do" || strings.Count(string(r.readFile(r.statePath())), "todo_further") != 1 {
			t.Fatalf("%v: the display is\n%s", err, r.readFile(r.statePath()))
		}
		if round > 0 { // release 0.6.0 left the row there
			r.editFile(r.statePath(), "Prose.\n\n", "Prose.\n\n"+further)
		}
		r.editFile(r.statePath(), end, end+hand)
		back := rollbackToMarkdown()
		if round == 0 {
			back.Accept = back.Accept[1:] // no receipt but that of the import
		}
		r.requireRefusal(back, hold.KindRefused, "state_file_edited")
		r.editFile(r.statePath(), end+hand, end)
		r.run(back)
		if after := string(r.readFile(r.statePath())); after != before {
			t.Fatalf("round %d: the file is\n%s\nwas\n%s", round, after, before)
		}
		r.editFile(r.statePath(), "\n## Agent Todo of old", "- [ ] By LoopX 0.5\n  <!-- loopx:todo todo_id=todo_by_old status=open task_class=advancement_task -->\n\n## Agent Todo of old")
	}
}
