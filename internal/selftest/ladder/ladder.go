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

	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// The outcomes of a claim.
const (
	Pass       = "pass"
	Fail       = "fail"
	Unverified = "unverified" // this machine lacks what the test needs, or LoopX was simulated
	Pending    = "pending"    // the program does not have the feature yet
)

// Standing is the outcome of testing a claim, with the reason for it.
type Standing struct {
	State, Why string
	// Log is the script's transcript, up to any failure.
	Log  string
	Took time.Duration

	testedBy string
}

// Program runs one loopx-migrate command with the given environment variables, and returns its exit status.
type Program func(ctx context.Context, environment, args []string, stdout, stderr io.Writer) (exit int)

// Ladder runs the scripts that test claims. Create one with New.
type Ladder struct {
	Program Program
	// Path is the loopx-migrate executable, for commands that must be killed or run as another user. Environment
	// is the environment of those processes.
	Path        string
	Environment []string
	// LoopX is the path of the loopx executable, or "" if there is none.
	LoopX  string
	Stores driver.Drivers
	// Operation returns a new operation id.
	Operation func() (string, error)
	// Fill replaces the placeholders in a printed command, such as the values of --owner and --reason.
	Fill *strings.Replacer

	shared *sharedState
}

// sharedState is shared by all scripts: the temporary folder, the prepared stages and the output so far.
type sharedState struct {
	sync.Mutex
	dir     string  // contains all temporary files
	program Program // runs the commands that build the stages
	printed strings.Builder
	stages  map[string]*preparedStage
	folders int
}

// New returns a copy of l with its own temporary folder. The caller must Close it.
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

// With returns a ladder that runs its scripts with another program. The stages are still built by the original
// program.
func (l *Ladder) With(p Program) *Ladder {
	other := *l
	other.Program = p
	return &other
}

// Try runs the script of a claim. A script that uses $N is repeated with N = 1, 2, 3 and so on, until its command
// finishes without opening an Nth store.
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
		standing.testedBy = s.testedBy
	case t.failed:
		standing.State, standing.Why = Fail, strings.ReplaceAll(t.failureReason(), l.shared.dir, "(ladder)")
	}
	return standing
}

// newFolder creates a numbered folder in the ladder's temporary folder.
func (l *Ladder) newFolder(name string) (string, error) {
	l.shared.Lock()
	l.shared.folders++
	dir := filepath.Join(l.shared.dir, fmt.Sprintf("%s-%d", name, l.shared.folders))
	l.shared.Unlock()
	return dir, faultio.MkdirAll(dir, 0o700)
}

// scriptReporter implements testscript.T, so that scripts can run outside go test.
type scriptReporter struct {
	log    strings.Builder
	failed bool
}

// errScriptEnded is the panic value that ends a script, because testscript requires that FailNow and Skip do not
// return.
var errScriptEnded = errors.New("the script has ended")

// Run runs a script, and recovers from the panic with which Skip and FailNow end it.
func (t *scriptReporter) Run(_ string, f func(testscript.T)) {
	defer func() {
		if r := recover(); r != nil && r != errScriptEnded { //nolint:errorlint // the sentinel is never wrapped; any other panic is passed on
			panic(r)
		}
	}()
	f(t)
}

// Log appends to the script's transcript.
func (t *scriptReporter) Log(args ...any) { fmt.Fprintln(&t.log, args...) }

// Skip ends the script without a failure.
func (t *scriptReporter) Skip(args ...any) { t.Log(args...); panic(errScriptEnded) }

// Fatal logs the reason for a failure and ends the script.
func (t *scriptReporter) Fatal(args ...any) { t.Log(args...); t.FailNow() }

// FailNow marks the script as failed and ends it.
func (t *scriptReporter) FailNow() { t.failed = true; panic(errScriptEnded) }

// Parallel does nothing, because Climb already runs the claims concurrently.
func (t *scriptReporter) Parallel() {}

// Verbose returns false: the transcript is shown only after a failure.
func (t *scriptReporter) Verbose() bool { return false }

var failureLine = regexp.MustCompile(`(?m)^FAIL: .*?([^/\\]+\.txtar:\d+: .*)`)

// failureReason returns the position and the message of the script's failure.
func (t *scriptReporter) failureReason() string {
	if found := failureLine.FindStringSubmatch(t.log.String()); found != nil {
		return found[1]
	}
	return "the script did not finish"
}
