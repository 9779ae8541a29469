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

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// watchedProcess is a loopx-migrate process whose debug log is read to count the stores that it opens.
type watchedProcess struct {
	command      *exec.Cmd
	log          *bufio.Scanner
	storesOpened int
}

// startAndAwaitNthStoreOpen starts a command as a process and waits until it opens a store for the nth time. reached is
// false if the process ended before that.
func (s *script) startAndAwaitNthStoreOpen(ts *testscript.TestScript, n int, line []string) (w *watchedProcess, reached bool) {
	w = &watchedProcess{command: exec.CommandContext(s.ctx, s.l.Path, append([]string{"--log-level=debug"}, line...)...)}
	w.command.Env = slices.Concat(s.l.Environment, programEnvironment(ts))
	log, err := w.command.StderrPipe()
	ts.Check(err)
	ts.Check(w.command.Start())
	ts.Defer(func() {
		if w.command.ProcessState == nil { // kill the process if the script ends before it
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

// waitForExit returns the process's exit status, or -1 if it was killed. It drains the log first, so that the
// process does not block on a full pipe.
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

// signalAtNthStoreOpen runs the next command that the last output printed, and sends it a signal when it opens its nth
// store. If it opens fewer stores, every point has been tested and the script ends as passed.
func (s *script) signalAtNthStoreOpen(ts *testscript.TestScript, n int, signal os.Signal) (exit int) {
	s.stoppedArgs = s.nextCommandArgs(ts, loadAnswer(ts, nil))
	w, reached := s.startAndAwaitNthStoreOpen(ts, n, s.stoppedArgs)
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

// killAtNthStoreOpen implements "kill-at N [EVERY]": it runs the printed next command, and kills it when it opens its Nth
// store, or store number N times EVERY.
func (s *script) killAtNthStoreOpen(ts *testscript.TestScript, args []string) {
	s.wasStopped = s.signalAtNthStoreOpen(ts, multiplyArgs(ts, args), os.Kill) == -1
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

// interruptAtNthStoreOpen implements "interrupt-at N": it sends the printed next command a Ctrl-C at its Nth store, and
// requires it to stop at a safe point. A command that has passed its last safe point must succeed.
func (s *script) interruptAtNthStoreOpen(ts *testscript.TestScript, args []string) {
	switch exit := s.signalAtNthStoreOpen(ts, multiplyArgs(ts, args), os.Interrupt); exit {
	case int(failure.KindInterrupted):
		s.wasStopped, s.noMoreStores = true, true // one successful interruption is enough
	case 0:
		s.endScript(ts, Pass, "")
	default:
		ts.Fatalf("it ended with %d", exit)
	}
}

// pauseAtNthStoreOpen implements "pause-at N": it suspends the printed next command when it opens its Nth store, and sets
// $PID to its process id.
func (s *script) pauseAtNthStoreOpen(ts *testscript.TestScript, args []string) {
	w, reached := s.startAndAwaitNthStoreOpen(ts, multiplyArgs(ts, args), s.nextCommandArgs(ts, loadAnswer(ts, nil)))
	if !reached {
		ts.Fatalf("it opened %d stores", w.storesOpened)
	}
	ts.Check(system.Pause(w.command.Process))
	ts.Setenv("PID", strconv.Itoa(w.command.Process.Pid))
	s.paused = w
}

// continuePausedCommand implements "continue": it resumes the suspended command and requires it to succeed.
func (s *script) continuePausedCommand(ts *testscript.TestScript, _ []string) {
	ts.Check(system.Continue(s.paused.command.Process))
	if exit := s.paused.waitForExit(ts); exit != 0 {
		ts.Fatalf("it ended with %d", exit)
	}
}

// checkRecoveryAfterKill implements "survives". It requires that at most one store takes writes, that status names
// that store, that resume finishes any unfinished command, and that the killed command succeeds when it is
// repeated.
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

// runIgnoringExit runs a command and returns its output, whatever its exit status.
func (s *script) runIgnoringExit(ts *testscript.TestScript, words ...string) answer {
	var out bytes.Buffer
	s.l.Program(s.ctx, programEnvironment(ts), words, &out, io.Discard)
	a := answer{}
	ts.Check(a.decode(out.Bytes()))
	return a
}

// otherUserID is a user id that systems do not assign by default.
const otherUserID = 54321

// chownToOtherUser implements "give-away": it makes another user the owner of the Goal's files. It needs root.
func (s *script) chownToOtherUser(ts *testscript.TestScript, _ []string) {
	if os.Geteuid() != 0 {
		s.endScript(ts, Unverified, "only root can run the program as a second user")
	}
	program, err := system.ReadFile(s.l.Path)
	ts.Check(err)
	ts.Check(atomicfile.Create(filepath.Join(s.dir, "loopx-migrate"), 0o755, program))
	ts.Check(os.Chmod(s.l.shared.dir, 0o711)) // the other user must be able to traverse it
	ts.Check(filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, otherUserID, otherUserID))
	}))
}

// runAsOtherUser implements "owner loopx-migrate ARGS..." and "owner next": it runs the command in a separate
// process, as the user to whom give-away gave the files.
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
