//go:build interop && linux

package interop

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

type difference struct{ command, path, why string }

// differences are those that an answer of LoopX may have after a move, by command and path of the field. Moments and
// hexadecimal digests are not compared at all.
var differences = []difference{
	{"", `(^|\.)(source_authority|provider_revision|\w+_provider_revision)$`, "names the store; the cursor beside it is compared"},
	{"", `\.staleness_seconds$`, "a clock"},
	{"todo add", `^projection_delivery$|^projection_outbox\.(status|changed)$`,
		"the state file names the revision it shows, so the first command on another store renders it again"},
}

// worker is a Goal that LoopX works on by the scripts of testdata/day.txtar.
type worker struct {
	goal
	loopx   string            // the release that works
	todos   map[string]string // by their names in the scripts
	scripts map[string][][]string
}

func newWorker(t testing.TB, loopx string, flags ...string) *worker {
	t.Helper()
	w := &worker{goal: bootstrapped(t, loopx, flags...), loopx: loopx, todos: map[string]string{}, scripts: map[string][][]string{}}
	archive, err := txtar.ParseFile(filepath.Join("testdata", "day.txtar"))
	clitest.Must(t, err)
	for _, file := range archive.Files {
		lines := csv.NewReader(strings.NewReader(string(file.Data))) // that knows quotes
		lines.Comma, lines.FieldsPerRecord, lines.TrimLeadingSpace = ' ', -1, true
		w.scripts[file.Name], err = lines.ReadAll()
		clitest.Must(t, err)
	}
	w.works("yesterday")
	return w
}

// works runs a script, and fails unless just the lines marked so are refused. The answer to a line that the release
// has no command for is empty.
func (w *worker) works(script string) []clitest.Result {
	w.t.Helper()
	answers := make([]clitest.Result, len(w.scripts[script]))
	for i, line := range w.scripts[script] {
		equals, loopx := slices.Index(line, "="), w.loopx
		marked := func(mark string) bool { return slices.Contains(line[:equals], mark) }
		switch {
		case marked("new") && loopx != installed.loopx:
			continue
		case marked("reads"):
			loopx = installed.loopx
		}
		if slices.Contains(line, "complete") || slices.Contains(line, "supersede") { // LoopX orders these by whole seconds
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		}
		a := runLoopX(w.t, w.releaseArgv(loopx, w.filledIn(line[equals+1:])...))
		if marked("refused") != (a.Exit != 0) {
			w.t.Errorf("%q ended with %d: %s", a.Argv, a.Exit, a.Text)
		}
		if equals > 0 {
			w.todos[line[0]] = a.Str("todo_id")
		}
		answers[i] = a
	}
	return answers
}

// filledIn is a command with the ids of Todos in place of their names, and without the flags that 0.5.2 does not know.
func (w *worker) filledIn(words []string) []string {
	var line []string
	for i, word := range words {
		before := words[max(i-1, 0)]
		unknown := func(flag string) bool {
			return w.loopx != installed.loopx && (flag == "--operation-id" || words[0] == "quota" && strings.HasPrefix(flag, "--task-lease"))
		}
		switch {
		case unknown(word), unknown(before):
		case before == "--todo-id":
			line = append(line, w.todos[word])
		case before == "--resume-when":
			line = append(line, "todo_done:"+w.todos[strings.TrimPrefix(word, "todo_done:")])
		default:
			line = append(line, word)
		}
	}
	return line
}

// lives works through a day, and does something before each part of it.
func (w *worker) lives(first, second, third func()) []clitest.Result {
	w.t.Helper()
	first()
	answers := w.works("day")
	second()
	answers = append(answers, w.works("evening")...)
	third()
	return append(answers, w.works("night")...)
}

// asPrinted runs a command by the lines that are printed alone. In one that accepts holds, owner and reason are filled in.
func (w *worker) asPrinted(words ...string) {
	w.t.Helper()
	a := w.migrate(words...)
	if a.Exit == 3 {
		a = testHost(w.t).RunJSON(a.NextAccepted(w.t)...)
	}
	testHost(w.t).RunJSON(a.OK(w.t).Next(w.t)...).OK(w.t)
}

// sameDay fails unless two days had the same answers: the same exit statuses, and the same in every field for as long as
// the same release worked in both. After that the lists of Todos have to say the same.
func sameDay(t *testing.T, want, got []clitest.Result) {
	t.Helper()
	alike := true
	for i := range want {
		w, g := want[i], got[i]
		if w.Argv == nil || g.Argv == nil {
			continue
		}
		line := strings.Join(g.Argv[7:], " ")
		alike = alike && w.Argv[0] == g.Argv[0]
		switch {
		case w.Exit != g.Exit:
			t.Errorf("%s ended with %d, and with %d after the move: %s", line, w.Exit, g.Exit, g.Text)
		case alike:
			sameFields(t, line, w, g)
		case strings.HasPrefix(line, "todo list") && !reflect.DeepEqual(standing(w), standing(g)):
			t.Errorf("%s: the Todos stand as\n%v\nand after the move as\n%v", line, standing(w), standing(g))
		}
	}
}

// sameFields fails for each field of two answers that differs, unless that is a declared difference.
func sameFields(t *testing.T, line string, want, got clitest.Result) {
	t.Helper()
	w, g := fields(t, want), fields(t, got)
	all := maps.Clone(w)
	maps.Copy(all, g)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		declared := slices.ContainsFunc(differences, func(d difference) bool {
			return strings.HasPrefix(line, d.command) && regexp.MustCompile(d.path).MatchString(path)
		})
		if w[path] != g[path] && !declared {
			t.Errorf("%s: %s was %s, and is %s after the move", line, path, w[path], g[path])
		}
	}
}

var passing = regexp.MustCompile(`\d{4}-\d\d-\d\d[T-]\d\d[:-]\d\d[:-]\d\d[0-9.]*(Z|[+-]00[:-]00)?|\b[0-9a-f]{12,}\b`)

// fields are the values of an answer by their paths.
func fields(t *testing.T, a clitest.Result) map[string]string {
	t.Helper()
	text, err := json.Marshal(a.Fields)
	clitest.Must(t, err)
	var all any
	clitest.Must(t, json.Unmarshal(passing.ReplaceAll(text, []byte("#")), &all))
	found := map[string]string{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		object, _ := value.(map[string]any)
		for key, inner := range object {
			walk(strings.TrimPrefix(path+"."+key, "."), inner)
		}
		list, _ := value.([]any)
		for i, inner := range list {
			walk(fmt.Sprintf("%s[%d]", path, i), inner)
		}
		if len(object)+len(list) == 0 {
			found[path] = fmt.Sprintf("%#v", value)
		}
	}
	walk("", all)
	return found
}

// standing is what a list says of each Todo, whichever release made it.
func standing(list clitest.Result) map[string]string {
	todos, _ := list.At("todos").([]any)
	found := map[string]string{}
	for _, todo := range todos {
		a := clitest.Result{Fields: todo.(map[string]any)}
		found[a.Str("text")] = a.Str("role") + " " + a.Str("status") + " " + a.Str("claimed_by")
	}
	return found
}

// TestInteropUsersDay_Slow: LoopX gives the same answers to some forty ordinary commands on a Goal that stays, and on a copy
// that this program moves, takes back in the evening, and moves again for the night. A Goal that was born in 0.5.2 is also
// compared with what LoopX's own import makes of it; one born in 2.1.1 is in a store of LoopX from the beginning.
func TestInteropUsersDay_Slow(t *testing.T) {
	t.Parallel()
	stays := func() {}
	t.Run("born in 2.1.1", func(t *testing.T) {
		t.Parallel()
		w := newWorker(t, installed.loopx)
		morning := w.save()
		want := w.lives(stays, stays, stays)
		w.restore(morning)
		moves := func() { w.previewAndExecute("cutover", "--to", "file:", "--max-stall", "5m") }
		sameDay(t, want, w.lives(moves, func() { w.previewAndExecute("rollback") }, moves))
		w.verifyAll("file:")
	})
	t.Run("born in 0.5.2", func(t *testing.T) {
		t.Parallel()
		w := newWorker(t, earlier("0.5.2"), "--no-onboarding-scan", "--codex-app-heartbeat", "no")
		morning := w.save()
		files := w.lives(stays, stays, stays)
		w.restore(morning)
		w.loopx = installed.loopx
		w.loopxImports("sqlite", "hard_lease")
		theirs := w.works("day")
		w.restore(morning)
		moves := func() {
			w.asPrinted("cutover", "--to", "sqlite:", "--max-stall", "5m", "--writers-stopped", "--handoff-mode", "hard_lease")
			w.loopx = installed.loopx
		}
		ours := w.lives(moves, func() { w.asPrinted("rollback"); w.loopx = earlier("0.5.2") }, moves)
		sameDay(t, files, ours)
		sameDay(t, theirs, ours)
		w.verifyAll("sqlite:")
	})
}
