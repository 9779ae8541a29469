//go:build unix

package crashtest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Names below a runtime root. Each stands for one file or folder of the Goal.
const (
	theSelector  = "authority/provider-*.json"
	theJournal   = "authority/file-v0/authority-store-*.json"
	theDatabase  = "authority/sqlite-v0/authority-*.sqlite"
	theFence     = "authority-transition/file-v0/legacy-writer-fence-*.json"
	theRecord    = "authority-transition/loopx-migrate/*/manifest.json"
	theFolder    = "authority-transition/loopx-migrate"
	theCandidate = "authority-transition/loopx-migrate/*/staging/mig-*/authority-*"
	theExport    = "authority-transition/loopx-migrate/*/staging/mig-*/export"
	theRetired   = "authority-transition/loopx-migrate/*/retired/mig-*/authority-*"
)

// files are the files below the root, with what is in them.
func (o *operator) files() map[string]string {
	all := map[string]string{}
	err := filepath.WalkDir(o.world.root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			all[path] = string(o.read(path))
		}
		return err
	})
	if err != nil {
		o.t.Fatal(err)
	}
	return all
}

func (o operator) read(path string) []byte {
	o.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		o.t.Fatal(err)
	}
	return text
}

// operator runs one command and from then on pastes what is printed to be run next. He knows
// nothing else.
type operator struct {
	t            *testing.T
	world        observer
	acknowledged []string
	// meet does what only a person can do before a printed line works: it takes back what was
	// done to the Goal. Nil where nobody can.
	meet         func()
	surroundings Surroundings
	// end looks at a Goal that was led out to the store that accepts writes; nil is write.
	end func(kind string)
	// server is typed with each command. A copy of a runtime root remembers the original's.
	server string
}

// mostChanges is how many lines that change something may be needed until a writer can write.
// The stops of a migration that goes on step by step are free, each of them once.
const mostChanges = 3

var stops = []string{"import", "compare", "promote"}

// followAdvice follows the printed lines until a writer that keeps LoopX's rules can write, nothing is
// left to be executed or resumed, and status says that all is well. It returns what is in the way,
// empty where that was reached.
func (o *operator) followAdvice(first string) (deadEnd string) {
	o.t.Helper()
	var changes []string
	seen := map[string]bool{} // what was answered since a line changed something
	for line := o.line(first); ; {
		answer := o.runCommand(line)
		if answer.Exit == int(failure.KindUsage) {
			o.t.Errorf("%s was printed to be run next, and is no line that this program takes", e2e.CommandIn(line))
		}
		said := e2e.CommandIn(line) + " " + answer.ReasonCode
		if slices.Contains(line, "--execute") {
			changes, seen = append(changes, e2e.CommandIn(line)), map[string]bool{}
		}
		writable := o.world.writable()
		if told := answer.Facts.Result["authority"]; told != nil && told != writable {
			o.t.Errorf("%s says that %v is the authority, and %q takes writes", e2e.CommandIn(line), told, writable)
		}
		live := writable != "" && answer.Exit == 0 && !isUnfinished(answer)
		switch {
		case live && e2e.CommandIn(line) == "status":
			if o.end == nil {
				o.end = o.write
			}
			o.end(writable)
			return ""
		case live:
			line = o.line("status")
			continue
		case answer.Next == nil:
			return fmt.Sprintf("after %s nothing is printed to be run next: %s", e2e.CommandIn(line), answer.ReasonCode)
		case tooMany(changes):
			return fmt.Sprintf("after %s still %s", strings.Join(changes, ", "), answer.ReasonCode)
		case seen[said]:
			return "a circle: again " + said
		}
		seen[said] = true
		line = o.chosen(answer)
	}
}

// chosen is the line that the operator pastes: the first one that he can, once its need is met.
func (o *operator) chosen(answer e2e.JSONResult) []string {
	for _, way := range answer.Ways {
		if way.Need != "" && o.meet == nil {
			continue
		}
		if way.Need != "" {
			o.t.Logf("met: %s", way.Need)
			o.meet()
			o.meet = func() {}
		}
		return way.Argv
	}
	return answer.Next.Argv
}

// line is a command on this Goal as it is typed.
func (o operator) line(command string) []string {
	line := []string{"loopx-migrate", "--output=json", "--goal-id=" + fixture.HistoryGoal}
	line = append(line, "--runtime-root="+o.world.root)
	if o.world.files {
		line = append(line, "--state-file="+o.world.state())
	}
	if o.server != "" {
		line = append(line, "--postgres="+o.server)
	}
	return append(line, command)
}

// isUnfinished reports whether the line to run next finishes something.
func isUnfinished(o e2e.JSONResult) bool {
	return o.Next != nil && (o.Facts.State == "unfinished" || e2e.CommandIn(o.Next.Argv) == "resume" || slices.Contains(o.Next.Argv, "--execute"))
}

// tooMany reports whether more lines changed something than may be needed.
func tooMany(changes []string) bool {
	counted := len(changes)
	for _, stop := range stops {
		if slices.Contains(changes, stop) {
			counted--
		}
	}
	return counted >= mostChanges
}

// runCommand runs a line in this process.
func (o operator) runCommand(line []string) (answer e2e.JSONResult) {
	o.t.Helper()
	line = e2e.AllFilledIn(line)
	r := runProgramWith(o.t, o.surroundings, line)
	r.Decode(o.t, &answer)
	if answer.Facts.Position != "" {
		e2e.PositionsMet.Store(answer.Facts.Position, true)
	}
	shown := strings.ReplaceAll(cmdline.Shell(line), o.world.root, "$ROOT")
	o.t.Logf("$ %s\n%d %s: %s %v", shown, r.Exit, answer.ReasonCode, answer.Sentence, answer.Facts.Where)
	return answer
}

// writable is the store that a LoopX which looks at the selector first, as it does today, would
// write to now, or "".
func (w observer) writable() string {
	accepting := w.acceptingStore()
	text, err := os.ReadFile(w.selector())
	selection := strings.Contains(string(text), "loopx_local_authority_provider_v0")
	if accepting == "legacy" && !selection && !os.IsNotExist(err) {
		return "" // only an old LoopX would write
	}
	return accepting
}

// write lets a LoopX-like writer write, and fails unless that and all that was acknowledged
// before is in the store that accepts writes.
func (o operator) write(kind string) {
	o.t.Helper()
	const id = "todo_zz_written"
	acknowledged := append(slices.Clone(o.acknowledged), id)
	if kind == string(authority.KindLegacy) {
		o.world.addTodo(id)
		o.world.check(acknowledged)
		return
	}
	store := o.world.openStore(kind)
	now, err := store.Load(o.t.Context())
	if err != nil {
		o.t.Fatal(err)
	}
	_, err = store.Commit(o.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: id,
		Events: []byte("[]"), Projection: now.Projection, Receipts: []byte("[]")})
	if err != nil {
		o.t.Fatalf("%s accepts writes by LoopX's rule, and refused one: %v", kind, err)
	}
	if err := store.Close(); err != nil {
		o.t.Fatal(err)
	}
	if o.world.files { // a Goal from the files is known by its Todos, and this commit made none
		acknowledged = o.acknowledged
	}
	if o.world.check(acknowledged) != kind || !slices.Contains(operations(o.t, o.world.path(kind)), id) {
		o.t.Fatalf("%s took a commit, and does not hold it", kind)
	}
}

// path is where a store that is a file has its place.
func (w observer) path(kind string) string {
	return map[string]string{"file": w.journal(), "sqlite": w.sqlite()}[kind]
}
