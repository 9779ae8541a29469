package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
	"github.com/loopx-project/loopx-migrate/parity"
)

const nokvGoal = "goal-small"

// nokvUser types commands about a Goal that has a tenant in NoKV.
type nokvUser struct {
	*testing.T
	flags []string
}

func newNokvUser(t *testing.T, server nokvtest.Server) nokvUser {
	return nokvUser{t, []string{"--output=json", "--goal-id=" + nokvGoal, "--tenant=harbour", "--nokv-config=" + server.Config(t)}}
}

type nokvAnswer struct {
	Reason string `json:"reason_code"`
	Facts  struct {
		Store struct {
			Logical string `json:"logical_digest"`
		} `json:"store"`
	} `json:"facts"`
	Next struct {
		Argv []string `json:"argv"`
	} `json:"next"`
	Ways []struct {
		Argv []string `json:"argv"`
	} `json:"ways"`
}

func (u nokvUser) runJSON(words ...string) (a nokvAnswer, exit int) {
	u.Helper()
	said := Run(u.T, slices.Concat(u.flags, words)...)
	if said.Exit >= 0 {
		said.Decode(u.T, &a)
	}
	if said.Exit > 0 {
		u.Logf("%v: %s", words, said.Stdout)
	}
	return a, said.Exit
}

// exports previews, and runs the line that the preview printed, until no kill ends it.
func (u nokvUser) exports(from, to string) {
	u.Helper()
	preview, exit := u.runJSON("export", "--from", from, "--to", to)
	if exit != 0 {
		u.Fatalf("export from %s to %s: %+v", from, to, preview)
	}
	for range 3 {
		if said := Run(u.T, preview.Next.Argv[1:]...); said.Exit >= 0 {
			if said.Exit != 0 {
				u.Fatalf("%v: %s", preview.Next.Argv, said.Stdout)
			}
			return
		}
	}
	u.Fatal("it was killed three times")
}

func (u nokvUser) digest(url string) string {
	u.Helper()
	a, exit := u.runJSON("verify", url)
	if exit != 0 || a.Facts.Store.Logical == "" {
		u.Fatalf("verify %s: exit %d, %+v", url, exit, a)
	}
	return a.Facts.Store.Logical
}

// TestHistoryThroughNoKV_Slow goes from a journal through NoKV into SQLite and into a journal again.
func TestHistoryThroughNoKV_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	u, dir := newNokvUser(t, nokvtest.New(t)), t.TempDir()
	first := "file:" + fixture.Copy(t, "file-v1-small/store") + "/"
	database, last := "sqlite:"+filepath.Join(dir, "goal.db"), "file:"+filepath.Join(dir, "again", "goal.json")
	u.exports(first, "nokv:loopx")
	u.exports("nokv:loopx", database)
	u.exports(database, last)
	want := u.digest(first)
	for _, url := range []string{"nokv:loopx", database, last} {
		if got := u.digest(url); got != want {
			t.Errorf("%s has logical digest %s, want %s", url, got, want)
		}
	}
	if a, exit := u.runJSON("compare", "--left", first, "--right", "nokv:loopx"); exit != 0 {
		t.Errorf("compare: %+v", a)
	}
	archive := filepath.Join(dir, "goal.archive.jsonl")
	u.exports("nokv:loopx", "archive:"+archive)
	if got := u.digest("archive:" + archive); got != want {
		t.Errorf("the archive has logical digest %s, want %s", got, want)
	}
	for tenant, exit := range map[string]int{"harbour": 0, "another": 3, "": 0} {
		said := Run(t, "--output=json", "--tenant="+tenant, "verify", "archive:"+archive)
		if unchecked := strings.Contains(said.Stdout, "revisions_not_checked"); said.Exit != exit || unchecked != (tenant == "") {
			t.Errorf("tenant %q: exit %d, %s", tenant, said.Exit, said.Stdout)
		}
	}
}

// TestExportToNoKVKilled_Slow kills the program at each request that it has for NoKV, and after each publish. The
// same line, started again, ends with one history; until then no reader takes what stands there.
func TestExportToNoKVKilled_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const rows = 2
	dir, server, at := t.TempDir(), nokvtest.New(t), nokvstore.Path("harbour", nokvGoal)
	journal, _ := fixture.FileV0(t, dir, nokvGoal, fixture.History(1, rows, 1, 10))
	u := newNokvUser(t, server)
	u.exports("file:"+journal, "nokv:loopx")
	_, want := server.Document(t, at)
	if got, source := u.digest("nokv:loopx"), u.digest("file:"+journal); got != source {
		t.Fatalf("logical digest %s, want %s", got, source)
	}
	server.Remove(t, at)
	preview, _ := u.runJSON("export", "--from", "file:"+journal, "--to", "nokv:loopx")
	again := func(fault string) (killed bool) {
		server.Remove(t, at)
		server.Break(t, fault)
		killed = Run(t, preview.Next.Argv[1:]...).Exit < 0
		server.Break(t) // one that nothing came to
		if server.Generation(t, at) == 1 {
			if half := Run(t, append(slices.Clone(u.flags), "verify", "nokv:loopx")...); half.Exit != 3 || !strings.Contains(half.Stdout, "nokv_export_unfinished") {
				t.Errorf("%s: verify of an unfinished export: exit %d, %s", fault, half.Exit, half.Stdout)
			}
		}
		said := Run(t, preview.Next.Argv[1:]...)
		if generation, got := server.Document(t, at); said.Exit != 0 || generation != rows || string(got) != string(want) {
			t.Errorf("%s, then again: exit %d, generation %d\n%s", fault, said.Exit, generation, said.Stdout)
		}
		return killed
	}
	for generation := range rows {
		if fault := fmt.Sprintf("cas_publish_blob@%d:kill_after", generation); !again(fault) {
			t.Errorf("%s killed nothing", fault)
		}
	}
	request := 1
	for again(fmt.Sprintf("#%d:kill_before", request)) {
		request++
	}
	if request <= 3*rows {
		t.Errorf("an export had %d requests", request-1)
	}
}

// Whichever request fails, an export says that nothing was changed exactly when it has published nothing.
func TestExportThatLosesNoKV_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	journal, _ := fixture.FileV0(t, t.TempDir(), nokvGoal, fixture.History(1, 2, 1, 10))
	exits := map[int]bool{}
	for request := 1; ; request++ {
		server := nokvtest.New(t)
		preview, _ := newNokvUser(t, server).runJSON("export", "--from", "file:"+journal, "--to", "nokv:loopx")
		command := slices.DeleteFunc(preview.Next.Argv[1:], func(word string) bool { return strings.HasPrefix(word, "--output") || word == "json" })
		server.Break(t, fmt.Sprintf("#%d:unavailable", request))
		said := Run(t, command...)
		if server.Waits(t) {
			break
		}
		exits[said.Exit] = true
		written := server.Generation(t, nokvstore.Path("harbour", nokvGoal)) > 0
		unchanged := strings.Contains(said.Stderr, "Nothing was changed")
		if said.Exit != 0 && (written && said.Exit != 6 || unchanged == (said.Exit == 6) || len(server.Publishes(t)) == 0 && !unchanged) {
			t.Errorf("request %d fails, written %t: exit %d\n%s", request, written, said.Exit, said.Stderr)
		}
		if said.Exit == 6 && (!strings.Contains(said.Stderr, "--execute") || Run(t, command...).Exit != 0) {
			t.Errorf("request %d fails: the same command must be printed and finish the copy\n%s", request, said.Stderr)
		}
	}
	if !exits[6] || !exits[7] {
		t.Errorf("exit statuses %v, want failures before and after the first publish", exits)
	}
}

func TestNoKVAdviceFitsTheCase(t *testing.T) {
	t.Parallel()
	server := nokvtest.New(t)
	u := newNokvUser(t, server)
	journal, _ := fixture.FileV0(t, t.TempDir(), nokvGoal, fixture.History(1, 2, 1, 10))
	longer, _ := fixture.FileV0(t, t.TempDir(), nokvGoal, fixture.History(1, 3, 1, 10))
	for _, command := range [][]string{{"verify", "nokv:absent"}, {"export", "--from", "file:" + journal, "--to", "nokv:absent"}} {
		// The answer of LoopX 2.1.1's helper.
		server.Break(t, `store_identity:say {"status":"failed","reason_code":"provider_protocol_violation","reason":"workbench did not resolve to one incarnation identity"}`)
		if said := Run(t, slices.Concat(u.flags[1:], command)...); said.Exit != 3 || !strings.Contains(said.Stderr, "workbench_create") || strings.Contains(said.Stderr, "backup") {
			t.Errorf("%v: exit %d\n%s", command, said.Exit, said.Stderr)
		}
	}
	u.exports("file:"+journal, "nokv:loopx")
	if said := Run(t, append(u.flags[1:], "compare", "--left", "file:"+longer, "--right", "nokv:loopx")...); said.Exit != 4 || strings.Contains(said.Stderr, "abort") {
		t.Errorf("compare outside a migration: exit %d\n%s", said.Exit, said.Stderr)
	}
}

// TestInspectSaysWhatFitsIntoNoKV: what fits is exported, and the document has the length that was named.
func TestInspectSaysWhatFitsIntoNoKV(t *testing.T) {
	t.Parallel()
	server := nokvtest.New(t)
	root := fixture.ShortCopy(t, "goal-file-v1")
	flags := []string{"--output=json", "--goal-id=harbour-crane", "--runtime-root=" + filepath.Join(root, "runtime"), "--tenant=harbour", "--nokv-config=" + server.Config(t)}
	var seen struct {
		Facts struct {
			Stores []struct {
				NoKV struct {
					Fits  bool  `json:"fits"`
					Bytes int64 `json:"bytes"`
				} `json:"nokv"`
			} `json:"stores"`
		} `json:"facts"`
	}
	said := Run(t, append(flags, "inspect")...)
	if err := json.Unmarshal([]byte(said.Stdout), &seen); err != nil || len(seen.Facts.Stores) != 1 {
		t.Fatal(err, said.Stdout)
	}
	u, fits := nokvUser{t, flags}, seen.Facts.Stores[0].NoKV
	preview, _ := u.runJSON("export", "--to", "nokv:loopx")
	Run(t, preview.Next.Argv[1:]...).OK(t)
	_, text := server.Document(t, nokvstore.Path("harbour", "harbour-crane"))
	identity := int64(len("nokv:loopx:") + 32) // which nobody knows before
	if !fits.Fits || fits.Bytes+identity != int64(len(text)) {
		t.Errorf("inspect says %+v, the document has %d bytes", fits, len(text))
	}
}

// TestRehearsalWithNoKV_Slow: the arm takes the same work under a tenant of its own, and is compared with the control.
// A Goal that is too long for the document is refused before anything is published.
func TestRehearsalWithNoKV_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root, program := fixture.ShortCopy(t, "goal-file-v1"), BuiltProgram(t)
	flags := func(server nokvtest.Server, words ...string) []string {
		return append([]string{"--output=json", "--goal-id=harbour-crane", "--tenant=harbour", "--runtime-root=" + filepath.Join(root, "runtime"), "--nokv-config=" + server.Config(t)}, words...)
	}
	rehearse := []string{"rehearse", "--arms=sqlite,nokv:loopx", "--operations=4"}
	said := RunProgramJSON(t, program, 0, flags(nokvtest.New(t), rehearse...)...)
	r := said.Facts.Rehearsal
	compared := slices.ContainsFunc(r.Verdicts, func(v evidence.CheckVerdict) bool {
		return slices.Equal(v.Arms, []string{"file", "nokv"}) && v.Outcome == parity.Equal && int(v.Compared) > fixture.ShortRows
	})
	if r.Result != evidence.Passed || len(r.Arms) != 3 || !compared || slices.Contains(r.Plan.Targets, authority.KindNoKV) {
		t.Errorf("%s %v, arms %+v, targets %v, compared %t", r.Result, r.Reasons, r.Arms, r.Plan.Targets, compared)
	}

	full, server := tooLongForNoKV(t, filepath.Join(root, "runtime")), nokvtest.New(t)
	if refused := RunProgramJSON(t, program, 3, flags(server, rehearse...)...); refused.Reason != "store_capacity_exhausted" {
		t.Errorf("a rehearsal of a goal that is too long: %s", refused.Reason)
	}
	preview := Run(t, flags(server, "export", "--to=nokv:loopx")...)
	var told struct {
		Reason string `json:"reason_code"`
		Facts  struct {
			Holds []hold.Hold `json:"holds"`
		} `json:"facts"`
	}
	if err := json.Unmarshal([]byte(preview.Stdout), &told); err != nil || preview.Exit != 3 || told.Reason != "store_capacity_exhausted" ||
		len(told.Facts.Holds) != 1 || told.Facts.Holds[0].Cursor != full {
		t.Errorf("exit %d, want one hold at cursor %s: %v\n%s", preview.Exit, full, err, preview.Stdout)
	}
	if published := server.Publishes(t); len(published) != 0 {
		t.Errorf("published: %+v", published)
	}
}

// tooLongForNoKV commits as much as a document can have, and one small transaction more. It returns the
// cursor of the first.
func tooLongForNoKV(t *testing.T, runtime string) authority.Cursor {
	t.Helper()
	place, err := authority.NewPlace(runtime, "harbour-crane")
	if err != nil {
		t.Fatal(err)
	}
	journal, err := filestore.OpenDocument(place.Journal(), place.StoreIdentity(), filestore.Options{GoalID: "harbour-crane", Mode: filestore.ReadWrite})
	if err != nil {
		t.Fatal(err)
	}
	defer journal.Close()
	now, err := journal.Load(t.Context())
	var first authority.Cursor
	for i, event := range []string{strings.Repeat("x", authority.NoKVLimit), "x"} {
		if err != nil {
			t.Fatal(err)
		}
		var applied authority.Applied
		applied, err = journal.Commit(t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: fmt.Sprint("long-", i),
			Events: []byte(`[{"text":"` + event + `"}]`), Projection: now.Projection, Receipts: []byte("[]")})
		now.Revision, first = applied.Revision, cmp.Or(first, applied.Cursor)
	}
	if err != nil {
		t.Fatal(err)
	}
	return first
}

// TestNoKVIsNoAuthority: whoever could move a Goal there is refused before anything is done.
func TestNoKVIsNoAuthority(t *testing.T) {
	t.Parallel()
	u := newNokvUser(t, nokvtest.New(t))
	root := fixture.ShortCopy(t, "goal-file-v1")
	before := fixture.TreeHash(t, root)
	for _, command := range []string{"freeze", "cutover", "import"} {
		a, exit := u.runJSON("--runtime-root="+filepath.Join(root, "runtime"), command, "--to", "nokv:loopx")
		if exit != 3 || a.Reason != "nokv_not_selectable" || !strings.Contains(strings.Join(a.Next.Argv, " "), "explain") {
			t.Errorf("%s: exit %d, %+v", command, exit, a)
		}
	}
	fixture.Unchanged(t, root, before)
}

// TestNoKVToPostgreSQL_Slow: no copy goes into a server. The refusal has the two lines that bring the history there,
// for a Goal whose own store is away.
func TestNoKVToPostgreSQL_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	c, dir := NewServerCase(t, "60-commit-answer-lost", "pg-amb")
	u := nokvUser{t, append(c.Flags(dir, "t1"), "--output=json", "--nokv-config="+nokvtest.New(t).Config(t))}
	into := c.URLForRole(c.Operator)
	u.exports("file:", "nokv:loopx")
	refused, exit := u.runJSON("export", "--from", "nokv:loopx", "--to", into)
	if want := []string{"cutover", "--to", into}; exit != 3 || refused.Reason != "pair_not_supported" || !slices.Equal(refused.Next.Argv[len(refused.Next.Argv)-3:], want) {
		t.Errorf("while the journal is the authority: exit %d, %+v", exit, refused)
	}
	if err := os.RemoveAll(filepath.Join(dir, "runtime", "authority", "file-v0")); err != nil {
		t.Fatal(err)
	}
	refused, _ = u.runJSON("export", "--from", "nokv:loopx", "--to", into)
	if len(refused.Ways) != 2 {
		t.Fatalf("while no store is there: %+v", refused)
	}
	for i, way := range refused.Ways {
		line := way.Argv[1:]
		if i == 1 { // what every cutover into a server has to accept
			line = append(line, "--accept=needs_service_runtime:t1", "--accept=rehearsal_missing:postgresql", "--owner=ops", "--reason=it is a test")
		}
		preview := nokvUser{T: t}
		said, exit := preview.runJSON(line...)
		if exit == 0 {
			_, exit = preview.runJSON(said.Next.Argv[1:]...)
		}
		if exit != 0 {
			t.Fatalf("%v: exit %d", line, exit)
		}
	}
	if got := c.Count(t); got != "2 rows, last 2" {
		t.Errorf("the server holds %s", got)
	}
}
