package ladder

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// watchedProcess is a real process of the program. Its log says each time that it opens a store.
type watchedProcess struct {
	command      *exec.Cmd
	log          *bufio.Scanner
	storesOpened int
}

// startAndAwaitStore starts a line as a process and waits until it opens a store for the nth time. reached
// is whether it does.
func (s *script) startAndAwaitStore(ts *testscript.TestScript, n int, line []string) (w *watchedProcess, reached bool) {
	w = &watchedProcess{command: exec.CommandContext(s.ctx, s.l.Path, append([]string{"--log-level=debug"}, line...)...)}
	w.command.Env = slices.Concat(s.l.Environment, programEnvironment(ts))
	log, err := w.command.StderrPipe()
	ts.Check(err)
	ts.Check(w.command.Start())
	ts.Defer(func() {
		if w.command.ProcessState == nil { // a script that ends here leaves no process behind
			_ = errors.Join(w.command.Process.Kill(), w.command.Wait())
		}
	})
	w.log = bufio.NewScanner(log)
	for w.storesOpened < n && w.log.Scan() {
		if strings.Contains(w.log.Text(), " store=") {
			w.storesOpened++
		}
	}
	return w, w.storesOpened == n
}

// waitForExit reads the log to its end, so that the process is not held up by it, and returns the exit
// status, -1 after a kill.
func (w *watchedProcess) waitForExit(ts *testscript.TestScript) int {
	for w.log.Scan() {
		continue
	}
	ts.Check(w.log.Err())
	var exit *exec.ExitError
	if err := w.command.Wait(); err != nil && !errors.As(err, &exit) {
		ts.Fatalf("the program could not be run")
	}
	return w.command.ProcessState.ExitCode()
}

// signalAtStore runs the printed line and sends it a signal where it opens its nth store. Without an
// nth store the script is over: every place was tried.
func (s *script) signalAtStore(ts *testscript.TestScript, n int, signal os.Signal) (exit int) {
	s.stoppedArgs = s.nextCommandArgs(ts, loadAnswer(ts, nil))
	w, reached := s.startAndAwaitStore(ts, n, s.stoppedArgs)
	if reached {
		if err := w.command.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			ts.Fatalf("the program could not be sent a signal")
		}
	}
	exit = w.waitForExit(ts)
	if !reached {
		s.noMoreStores = true
		s.endScript(ts, Pass, "")
	}
	return exit
}

// killAtStore kills the line that the last answer printed, without a warning: kill-at N [EVERY] at
// its Nth store, or at its N times EVERYth.
func (s *script) killAtStore(ts *testscript.TestScript, args []string) {
	s.wasStopped = s.signalAtStore(ts, multiplyArgs(ts, args), os.Kill) == -1
}

func multiplyArgs(ts *testscript.TestScript, args []string) int {
	n := 1
	for _, arg := range args {
		factor, err := strconv.Atoi(arg)
		ts.Check(err)
		n *= factor
	}
	return n
}

// interruptAtStore sends that line a Ctrl-C at its Nth store, and demands that it ends at a safe
// point. One that is past its last safe point ends well.
func (s *script) interruptAtStore(ts *testscript.TestScript, args []string) {
	switch exit := s.signalAtStore(ts, multiplyArgs(ts, args), os.Interrupt); exit {
	case int(hold.KindInterrupted):
		s.wasStopped, s.noMoreStores = true, true // one place is enough
	case 0:
		s.endScript(ts, Pass, "")
	default:
		ts.Fatalf("it ended with %d", exit)
	}
}

// pauseAtStore stops that line where it opens its Nth store. $PID is its process.
func (s *script) pauseAtStore(ts *testscript.TestScript, args []string) {
	w, reached := s.startAndAwaitStore(ts, multiplyArgs(ts, args), s.nextCommandArgs(ts, loadAnswer(ts, nil)))
	if !reached {
		ts.Fatalf("it opened %d stores", w.storesOpened)
	}
	ts.Check(system.Pause(w.command.Process))
	ts.Setenv("PID", strconv.Itoa(w.command.Process.Pid))
	s.paused = w
}

// continuePaused lets the line that was stopped go on, and demands that it ends well.
func (s *script) continuePaused(ts *testscript.TestScript, _ []string) {
	ts.Check(system.Continue(s.paused.command.Process))
	if exit := s.paused.waitForExit(ts); exit != 0 {
		ts.Fatalf("it ended with %d", exit)
	}
}

// checkRecoveryAfterKill demands after a kill that at most one store takes writes, that status says which,
// that resume finishes a step on record, and that the same line then ends well.
func (s *script) checkRecoveryAfterKill(ts *testscript.TestScript, _ []string) {
	status := s.runIgnoringExit(ts, "status")
	if exit := status.field("exit"); exit != "0" && exit != "6" {
		ts.Fatalf("status answered %s %s", exit, status.field("reason_code"))
	}
	said := status.field("authority.kind")
	if status.field("authority.blocked") == "true" {
		said = "nobody"
		s.runAndCheck(ts, true, []string{"probe-writer"}, io.Discard)
	}
	if found := s.writableStore(); found != said {
		ts.Fatalf("%s takes writes and status says %s", found, said)
	}
	if status.field("state") == "unfinished" {
		preview := s.runAndCheck(ts, false, []string{"resume"}, io.Discard)
		s.runAndCheck(ts, false, s.nextCommandArgs(ts, preview), io.Discard)
	}
	s.runAndCheck(ts, false, s.stoppedArgs, io.Discard)
}

// runIgnoringExit runs a command whose exit status is not judged.
func (s *script) runIgnoringExit(ts *testscript.TestScript, words ...string) answer {
	var out bytes.Buffer
	s.l.Program(s.ctx, programEnvironment(ts), words, &out, io.Discard)
	a := answer{}
	ts.Check(a.decode(out.Bytes()))
	return a
}

// otherUserID is a user id that no system gives to anybody by itself.
const otherUserID = 54321

// chownToOtherUser makes another user the owner of the Goal, which only root can.
func (s *script) chownToOtherUser(ts *testscript.TestScript, _ []string) {
	if os.Geteuid() != 0 {
		s.endScript(ts, Unverified, "only root can run the program as a second user")
	}
	program, err := system.ReadFile(s.l.Path)
	ts.Check(err)
	ts.Check(atomicfile.Create(filepath.Join(s.dir, "loopx-migrate"), 0o755, program))
	ts.Check(os.Chmod(s.l.shared.dir, 0o711)) // the other user has to get through it
	ts.Check(filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, otherUserID, otherUserID))
	}))
}

// runAsOtherUser runs a line as that user, in a process of its own: owner loopx-migrate ARGS, owner next.
func (s *script) runAsOtherUser(ts *testscript.TestScript, negated bool, args []string) {
	if len(args) == 0 {
		ts.Fatalf("usage: owner loopx-migrate ARGS..., or owner next")
	}
	line := args[1:]
	if args[0] == "next" {
		line = s.nextCommandArgs(ts, loadAnswer(ts, line))
	}
	command := exec.CommandContext(s.ctx, filepath.Join(s.dir, "loopx-migrate"), line...)
	command.Env = slices.Concat(s.l.Environment, programEnvironment(ts))
	system.As(command, system.Account{UID: otherUserID, GID: otherUserID})
	var out bytes.Buffer
	command.Stdout = io.MultiWriter(&out, ts.Stdout())
	var exit *exec.ExitError
	if err := command.Run(); err != nil && !errors.As(err, &exit) {
		ts.Fatalf("the program could not be run")
	}
	s.checkAnswer(ts, negated, command.ProcessState.ExitCode(), out.Bytes())
}
