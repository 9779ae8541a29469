package cutover_test

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// A Todo that was added by hand to a rendered section is named by its line, and the file is saved
// before it is replaced. If that copy cannot be written, the file stays.
func TestProjectKeepsWhatItReplaces(t *testing.T) {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	project := func() (preview, done cutover.Result, err error) {
		t.Helper()
		if preview, err = beside.Project(context.Background(), r.flow, cutover.Request{OperationID: "show"}); err != nil {
			t.Fatal(err)
		}
		done, err = beside.Project(context.Background(), r.flow, cutover.Request{OperationID: "show", Execute: true, PlanDigest: preview.PlanDigest})
		return preview, done, err
	}
	if _, _, err := project(); err != nil {
		t.Fatal(err)
	}
	const end, added = "<!-- loopx:todo-region-v0 role=agent end -->", "- [ ] Added by hand\n"
	r.editFile(r.statePath(), end, added+end)
	edited := r.readFile(r.statePath())
	line := 1 + strings.Count(string(edited[:strings.Index(string(edited), added)]), "\n")

	preview, err := beside.Project(context.Background(), r.flow, cutover.Request{OperationID: "look"})
	if err != nil {
		t.Fatal(err)
	}
	effects := strings.Join(preview.Plan.Effects, "\n")
	if want := fmt.Sprintf("drop a Todo without an id from the file, because the store does not have it (line %d)\n", line); !strings.Contains(effects, want) {
		t.Errorf("the preview says\n%s", effects)
	}
	_, where, _ := strings.Cut(effects, "keep the state file as it is now in ")
	where, _, _ = strings.Cut(where, "\n")
	kept := filepath.Join(r.flow.Place.Root(), filepath.FromSlash(where))
	if err := os.Mkdir(kept, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, _, err := project(); err == nil || string(r.readFile(r.statePath())) != string(edited) {
		t.Errorf("without a copy: %v", err)
	}
	r.removeFiles(kept)

	_, done, err := project()
	if err != nil || done.Facts["kept"] != where {
		t.Errorf("%v, facts %v, not kept in %s", err, done.Facts, where)
	}
	if strings.Contains(string(r.readFile(r.statePath())), added) {
		t.Error("the display has the line still")
	}
	copied, err := legacy.DecodeKept(r.readFile(kept))
	if err != nil || string(copied.Files.State) != string(edited) || copied.OperationID != "show" {
		t.Errorf("%v, kept is\n%s", err, copied.Files.State)
	}
	if path.Dir(where) != path.Dir(r.readManifest().Kept.Where) {
		t.Errorf("%s is not beside what the freeze kept", where)
	}
}

// The state file shows what is committed, also when the Goal has moved to another store since. A
// commit that it does not show yet is said to be pending.
func TestDisplayAcrossStores(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	project := func() {
		t.Helper()
		request := cutover.Request{OperationID: "show"}
		preview, err := beside.Project(context.Background(), r.flow, request)
		if err != nil {
			t.Fatal(err)
		}
		request.Execute, request.PlanDigest = true, preview.PlanDigest
		if _, err := beside.Project(context.Background(), r.flow, request); err != nil {
			t.Fatal(err)
		}
	}
	shows := func(pending bool) {
		t.Helper()
		seen, err := beside.Display(context.Background(), r.flow)
		if err != nil || seen == nil || seen.Pending() != pending {
			t.Fatalf("%+v, %v, want pending %t", seen, err, pending)
		}
	}
	shows(false) // nothing was written since the file was imported
	r.appendCommits(authority.KindSQLite, "no-todo", 1)
	shows(false) // and no Todo is changed
	project()
	shows(false)
	r.migrateToJournal()
	shows(false)
	r.commitEditedHead("edited", `"status":"open"`, `"note":"later","status":"open"`)
	shows(true)
	status, err := r.flow.Status(t.Context())
	if got := fmt.Sprint(status.Health.Warnings); err != nil || !strings.Contains(got, "project --confirm") || strings.Contains(got, "next write") {
		t.Errorf("LoopX has failed to show a commit, and may fail again: %s, %v", got, err)
	}
	project()
	shows(false)
}

// LoopX adds a Todo with a note of two lines, which it then cannot show: neither its next write nor project can. The
// refusal names the Todo and what helps.
func TestProjectNamesWhatNoFileCanShow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	r.migrateToJournal()
	r.commitEditedHead("noted", `"status":"open"`, `"note":"two\nlines","status":"open"`)
	_, err := beside.Project(context.Background(), r.flow, cutover.Request{OperationID: "show"})
	refusal := hold.AsRefusal(err)
	if refusal.Reason != "field_not_expressible" || !regexp.MustCompile(`^no state file can hold the note of todo_\w+: change it with LoopX's todo update, `).MatchString(refusal.Sentence) {
		t.Errorf("%v", err)
	}
}

// LoopX 0.5 heeds no fence, and adds Todos to the state file of a Goal that has left it. They are named before LoopX's
// next write drops them.
func TestDisplayNamesWhatTheGoalLacks(t *testing.T) {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	unknown := func() []string {
		t.Helper()
		seen, err := beside.Display(context.Background(), r.flow)
		if err != nil || seen == nil {
			t.Fatalf("%+v, %v", seen, err)
		}
		return seen.Unknown
	}
	if got := unknown(); got != nil {
		t.Errorf("the file that was imported has %q besides", got)
	}
	r.editFile(r.statePath(), "## Agent Todo\n", "## Agent Todo\n\n- [ ] By 0.5\n  <!-- loopx:todo todo_id=todo_by_old status=open -->\n")
	if got := unknown(); !slices.Equal(got, []string{"todo_by_old"}) {
		t.Errorf("it names %q", got)
	}
}

// A project that was renamed has its state file where the registry does not look.
func TestDisplayOfARenamedProject(t *testing.T) {
	r := newMarkdownRig(t)
	seen := func() *beside.Displayed {
		t.Helper()
		seen, err := beside.Display(context.Background(), r.flow)
		if err != nil {
			t.Fatal(err)
		}
		return seen
	}
	if got := seen(); got != nil {
		t.Errorf("files that are the authority display %+v", got)
	}
	state := r.readFile(r.statePath())
	r.removeFiles(r.statePath())
	if got := seen(); got == nil || !got.Missing {
		t.Errorf("without the file: %+v", got)
	}
	if err := os.WriteFile(r.statePath(), state, 0o600); err != nil {
		t.Fatal(err)
	}
	r.migrateToSQLite()
	if err := os.Rename(r.flow.Registration.Project, r.flow.Registration.Project+"-renamed"); err != nil {
		t.Fatal(err)
	}
	_, err := beside.Project(context.Background(), r.flow, cutover.Request{OperationID: "show"})
	if refusal := hold.AsRefusal(err); refusal.Reason != legacy.CodeStateMissing {
		t.Errorf("%v", err)
	}
}

// The runtime root was restored from before the migration, and the state file was not: it names the store that is gone.
func TestDisplayOfAStoreThatIsGone(t *testing.T) {
	r := newMarkdownRig(t)
	shown := r.readFile(filepath.Join("..", "testdata", "fixtures", "legacy-2.1.1", "small", "display.md"))
	if err := os.WriteFile(r.statePath(), shown, 0o600); err != nil {
		t.Fatal(err)
	}
	seen, err := beside.Display(context.Background(), r.flow)
	if err != nil || seen == nil || !strings.Contains(string(shown), " provider_revision="+string(seen.Elsewhere)+" ") {
		t.Errorf("%+v, %v", seen, err)
	}
}

// A quick look at a database, which `status` takes thrice, counts only the commits that came since the last one.
func TestQuickLookCountsWhatIsNew(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v1", 70)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "since", 5)
	status, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, side.Remember(t.Context(), r.flow.Goal(), status.Position.Newest()))
	live := manifest.Binding{Kind: authority.KindSQLite, Identity: status.Verdict.Identity}
	if look := side.Beside(r.flow.Goal(), live); look.Proved != 70+5 {
		t.Errorf("it passes over %s commits", look.Proved)
	}
}
