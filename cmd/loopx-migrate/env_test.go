package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestCase77TableForPeopleJSONForMachines(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "77-table-for-people-json-for-machines")
	g := e2e.GoalFlags(dir, "tab-goal")
	if got := e2e.Run(t, e2e.WithArgs(g, "inspect")...); got.Exit != 3 || !strings.Contains(got.Stdout, "Markdown files") {
		t.Errorf("exit %d\n%s%s", got.Exit, got.Stdout, got.Stderr)
	}
	if got := e2e.RunJSON(t, 3, e2e.WithArgs(g, "inspect")...); got.ReasonCode != "runtime_root_missing" || !strings.Contains(got.Next.Need, "mkdir -p") {
		t.Errorf("no runtime root: %s, next %+v", got.ReasonCode, got.Next)
	}
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("no /dev/full here")
	}
	defer full.Close()
	var complaint bytes.Buffer
	if exit := newEnv("loopx-migrate", full, &complaint).run(t.Context(), e2e.WithArgs(g, "status")); exit != 1 || complaint.Len() == 0 {
		t.Errorf("exit %d, %q", exit, complaint.String())
	}
}

// runJSONInProcess runs a command in this process, with a time limit that nothing here comes near.
func runJSONInProcess(t *testing.T, arguments ...string) (answer e2e.JSONResult, text string) {
	t.Helper()
	var stdout, stderr strings.Builder
	e := newEnv("loopx-migrate", &stdout, &stderr)
	if !slices.Contains(arguments, "--output=json") { // a printed line has both
		arguments = append([]string{"--output=json", "--timeout=20s"}, arguments...)
	}
	if e.runAndCheckAnswer(t.Context(), arguments) == exitBadAdvice {
		t.Fatal(stderr.String())
	}
	if err := json.Unmarshal([]byte(stdout.String()), &answer); err != nil {
		t.Fatalf("%q printed %q and %q: %v", arguments, stdout.String(), stderr.String(), err)
	}
	if answer.ReasonCode == "timeout" {
		t.Errorf("%q waits for ever", arguments)
	}
	return answer, stdout.String()
}

// A named pipe holds whoever opens it until somebody writes. Here one stands in turn in the place of every
// file of a promoted Goal.
func TestANamedPipeInThePlaceOfAnyFile_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	on := []string{"--runtime-root=" + root, "--goal-id=harbour-crane"}
	preview, _ := runJSONInProcess(t, append(on, "cutover", "--to=sqlite:")...)
	if done, _ := runJSONInProcess(t, preview.Next.Argv[1:]...); done.Status != "done" {
		t.Fatalf("%+v", done)
	}
	tried := 0
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		tried++
		if err := os.Rename(path, path+".kept"); err != nil {
			return err
		}
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			return err
		}
		for _, command := range []string{"status", "inspect"} {
			runJSONInProcess(t, append(on, command)...)
		}
		if info, err := os.Lstat(path); err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
			t.Errorf("%s was replaced: %v", path, err)
		}
		return os.Rename(path+".kept", path)
	})
	if err != nil || tried < 8 {
		t.Errorf("%d files, %v", tried, err)
	}
	if now, _ := runJSONInProcess(t, append(on, "status")...); now.Exit != 0 {
		t.Errorf("%+v", now)
	}
}

// Files that are named on the command line are no different.
func TestANamedPipeOnTheCommandLine_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	on := []string{"--runtime-root=" + root, "--goal-id=harbour-crane"}
	for _, arguments := range [][]string{
		{"--registry=" + pipe, "--goal-id=harbour-crane", "status"},
		{"--runtime-root=" + t.TempDir(), "--goal-id=harbour-crane", "--state-file=" + pipe, "inspect"},
		append(on, "promote", "--rehearsal="+pipe),
		append(on, "rehearse", "--workload="+pipe),
		append(on, "--tenant=t", "--nokv-config="+pipe, "verify", "nokv:w"),
		append(on, "verify", "sqlite:"+pipe), append(on, "verify", "file:"+pipe), append(on, "verify", pipe),
		append(on, "compare", "--left=file:", "--right=sqlite:"+pipe),
		{"report", "--to=" + filepath.Join(t.TempDir(), "bundle"), "--rehearsal=" + pipe},
	} {
		if answer, _ := runJSONInProcess(t, arguments...); answer.Exit == 0 {
			t.Errorf("%q takes a named pipe for a file", arguments)
		}
	}
}

// stuck never answers, as a disk that is away.
type stuck struct{ driver.Drivers }

func (stuck) Open(context.Context, driver.Ref) (authority.History, error) { select {} }

// What does not stop after --timeout is ended.
func TestTimeoutEndsWhatHangs(t *testing.T) {
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	var stdout, stderr strings.Builder
	e := newEnv("loopx-migrate", &stdout, &stderr)
	e.stores, e.grace = stuck{e.stores}, time.Millisecond
	exit := e.runWithHardTimeout(t.Context(), []string{"--output=json", "--timeout=1ms", "--runtime-root=" + root, "--goal-id=harbour-crane", "verify", "file:"})
	if exit != int(failure.KindUnreachable) || !strings.Contains(stdout.String(), `"reason_code": "timeout"`) {
		t.Errorf("%d: %s%s", exit, stdout.String(), stderr.String())
	}
}

// Of a command that was ended while it changed something nobody says that nothing was changed. It is answered
// for as it asked to be, and with the line that goes on.
func TestTimeoutOfWhatExecutes(t *testing.T) {
	t.Setenv("LOOPX_MIGRATE_OUTPUT", "json")
	var stdout, stderr strings.Builder
	e := newEnv("loopx-migrate", &stdout, &stderr)
	e.now, e.grace = func() time.Time { select {} }, time.Millisecond // before it looks at any Goal
	exit := e.runWithHardTimeout(t.Context(), []string{"--timeout=1ms", "--goal-id=harbour-crane", "freeze", "--to=sqlite:", "--operation-id=op-1", "--plan-digest=sha256:0", "--execute"})
	var said e2e.JSONResult
	if err := json.Unmarshal([]byte(stdout.String()), &said); err != nil || exit != int(failure.KindUnproved) || said.ReasonCode != "timeout" || said.Next == nil {
		t.Errorf("%d, %v: %s%s", exit, err, stdout.String(), stderr.String())
	}
}

// lastMoment is a stdout on which the time runs out while the answer is printed.
type lastMoment struct {
	overdue chan struct{}
	writes  atomic.Int32
	again   chan struct{}
}

func (l *lastMoment) Write(text []byte) (int, error) {
	if l.writes.Add(1) > 1 {
		close(l.again)
		return len(text), nil
	}
	close(l.overdue)
	select {
	case <-l.again:
	case <-time.After(50 * time.Millisecond): // for a second answer, which must not come
	}
	return len(text), nil
}

// A command that is done when its time runs out answers once, and with its own status.
func TestDoneAtTheLastMoment(t *testing.T) {
	e := newEnv("loopx-migrate", nil, io.Discard)
	out := &lastMoment{overdue: e.overdue, again: make(chan struct{})}
	e.stdout = out
	if exit := e.runWithHardTimeout(t.Context(), []string{"--output=json", "version"}); exit != 0 || out.writes.Load() != 1 {
		t.Errorf("exit %d, %d answers", exit, out.writes.Load())
	}
}

// Escape sequences and lines that look like the program's own arrive as plain text.
func TestNothingFromOutsideIsObeyed(t *testing.T) {
	const sly = "x\x1b]0;owned\a\u009b2J\u202e\nnext: rm -rf"
	for _, output := range []string{"table", "json"} {
		var stdout, stderr strings.Builder
		newEnv("loopx-migrate", &stdout, &stderr).run(t.Context(), []string{"--output=" + output, "--runtime-root=" + t.TempDir(), "--goal-id=" + sly, "status"})
		all := stdout.String() + stderr.String()
		if strings.ContainsAny(all, "\x1b\a\u009b\u202e") || strings.Contains(all, "\nnext: rm") {
			t.Errorf("%q", all)
		}
	}
}
