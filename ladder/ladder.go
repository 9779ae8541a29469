package ladder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/side"
)

// How a claim stands.
const (
	Pass       = "pass"
	Fail       = "fail"
	Unverified = "unverified" // its environment is missing, or a model stood in for LoopX
	Pending    = "pending"    // not built
)

// Standing is how a claim stands, and why.
type Standing struct {
	State, Why string
	// Log is what the script did, up to its failure.
	Log  string
	Took time.Duration
}

// Program runs one command line of this program, as a process with these variables would,
// and returns its exit status.
type Program func(ctx context.Context, environment, args []string, stdout, stderr io.Writer) (exit int)

// Ladder tries claims.
type Ladder struct {
	Program Program
	// Path is the program's file, for what has to be killed or is run by another user, and
	// Environment what such a process gets.
	Path        string
	Environment []string
	// LoopX is LoopX's own program, "" when there is none.
	LoopX  string
	Stores side.Stores
	// Operation returns a new operation id.
	Operation func() (string, error)
	// Fill fills in what a printed line leaves to a person.
	Fill *strings.Replacer

	shared *sharedState
}

// sharedState is what all claims leave for those that come after them.
type sharedState struct {
	sync.Mutex
	dir     string  // everything is below it
	program Program // brings Goals to their stages
	printed strings.Builder
	stages  map[string]*preparedStage
	folders int
}

// New makes a ladder ready. The caller closes it.
func New(l Ladder) (*Ladder, error) {
	dir, err := os.MkdirTemp("", "loopx-migrate-ladder-")
	if err != nil {
		return nil, err
	}
	real, err := filepath.EvalSymlinks(dir)
	if err == nil {
		real, err = filepath.Abs(real) // TMPDIR may be a relative path
	}
	if err != nil {
		return nil, errors.Join(err, faultio.RemoveAll(dir))
	}
	l.shared = &sharedState{dir: real, program: l.Program, stages: map[string]*preparedStage{}}
	return &l, nil
}

// Close removes every disposable Goal.
func (l *Ladder) Close() error { return faultio.RemoveAll(l.shared.dir) }

// With is the same ladder with another program; the stages of Goals stay those of the first.
func (l *Ladder) With(p Program) *Ladder {
	other := *l
	other.Program = p
	return &other
}

// Try runs the script of a claim. One that says $N runs again and again, with N from 1, until
// its command is at its end before the Nth store.
func (l *Ladder) Try(ctx context.Context, c Claim) (standing Standing) {
	began := time.Now()
	defer func() { standing.Took = time.Since(began) }()
	if !strings.Contains(string(c.script), "$N") {
		return l.runScript(c, &script{l: l, ctx: ctx})
	}
	hits, rounds := 0, 1
	for n := 1; ; n++ {
		s := &script{l: l, ctx: ctx, n: n}
		standing = l.runScript(c, s)
		if s.wasStopped {
			hits++
		}
		switch {
		case standing.State != Pass:
			standing.Why = fmt.Sprintf("N=%d: %s", n, standing.Why)
			return standing
		case !s.noMoreStores:
			continue
		case hits == 0 && rounds < 3: // on a busy machine each signal can come too late
			n, rounds = 0, rounds+1
			continue
		case hits == 0:
			return Standing{State: Unverified, Why: "the command was at its end before it could be stopped"}
		}
		standing.Why = fmt.Sprintf("stopped at %d places, and led to its end each time", hits)
		return standing
	}
}

func (l *Ladder) runScript(c Claim, s *script) (standing Standing) {
	dir, err := l.newFolder("script")
	if err != nil {
		return Standing{State: Fail, Why: "a folder cannot be made"}
	}
	file := filepath.Join(dir, c.ID+".txtar")
	if err := atomicfile.Create(file, 0o600, c.script); err != nil {
		return Standing{State: Fail, Why: "the script cannot be written"}
	}
	t := &scriptReporter{}
	defer func() {
		if err := faultio.RemoveAll(dir); err != nil && standing.State == Pass {
			standing = Standing{State: Fail, Why: "what the script left cannot be removed"}
		}
	}()
	t.Run(c.ID, func(testscript.T) {
		testscript.RunT(t, testscript.Params{Files: []string{file}, WorkdirRoot: dir, Cmds: commands, Condition: s.evalCondition, Setup: s.setup})
	})
	standing = Standing{State: Pass, Log: t.log.String()}
	switch {
	case s.state != "":
		standing.State, standing.Why = s.state, s.why
	case t.failed:
		standing.State, standing.Why = Fail, strings.ReplaceAll(t.failureReason(), l.shared.dir, "(ladder)")
	}
	return standing
}

// newFolder is a new one below the ladder's own.
func (l *Ladder) newFolder(name string) (string, error) {
	l.shared.Lock()
	l.shared.folders++
	dir := filepath.Join(l.shared.dir, fmt.Sprintf("%s-%d", name, l.shared.folders))
	l.shared.Unlock()
	return dir, faultio.MkdirAll(dir, 0o700)
}

// scriptReporter is what testscript takes for a test.
type scriptReporter struct {
	log    strings.Builder
	failed bool
}

// errScriptEnded leaves a script. Testscript demands that FailNow and Skip do not return.
var errScriptEnded = errors.New("the script has ended")

// Run runs a script until it ends or is left.
func (t *scriptReporter) Run(_ string, f func(testscript.T)) {
	defer func() {
		if r := recover(); r != nil && r != errScriptEnded { //nolint:errorlint // it is this very value, or a panic of somebody else
			panic(r)
		}
	}()
	f(t)
}

// Log keeps what the script did.
func (t *scriptReporter) Log(args ...any) { fmt.Fprintln(&t.log, args...) }

// Skip leaves the script without a failure.
func (t *scriptReporter) Skip(args ...any) { t.Log(args...); panic(errScriptEnded) }

// Fatal says why the script fails, and leaves it.
func (t *scriptReporter) Fatal(args ...any) { t.Log(args...); t.FailNow() }

// FailNow leaves the script as one that failed.
func (t *scriptReporter) FailNow() { t.failed = true; panic(errScriptEnded) }

// Parallel has nothing to do: a ladder runs its claims side by side itself.
func (t *scriptReporter) Parallel() {}

// Verbose is off: the log is shown for a failure only.
func (t *scriptReporter) Verbose() bool { return false }

var failureLine = regexp.MustCompile(`(?m)^FAIL: .*?([^/\\]+\.txtar:\d+: .*)`)

// failureReason is the line of the script that failed, and its reason.
func (t *scriptReporter) failureReason() string {
	if found := failureLine.FindStringSubmatch(t.log.String()); found != nil {
		return found[1]
	}
	return "the script did not finish"
}
