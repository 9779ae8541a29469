package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cmd/internal/words"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// env is what a command gets from outside: streams, clock, random numbers, stores,
// who runs it. Nothing else in this package touches the process.
type env struct {
	program []string // how it was invoked, to begin the lines it prints
	self    string   // the executable, for the probe's process
	stdout  io.Writer
	stderr  io.Writer
	now     func() time.Time
	random  io.Reader
	stores  side.Stores
	opener  store.Opener // beneath stores; a subcommand shares what it has proved
	getenv  func(name string) string
	// probe runs the writer that a fence is tried with; nil starts a process.
	probe func(ctx context.Context, command []string) ([]byte, error)

	// terminal is where answers are typed, nil if there is no terminal.
	terminal  io.Reader
	installed *installed
	// registryFrom names the variable or file that set --registry, if one did.
	registryFrom string
	// goal is the Goal of the flags, once it was opened.
	goal *migrate.Goal
	// base is the folder that paths are shown relative to, in a demo.
	base string
	// within is set for a command that another one runs.
	within *subcommand

	// given are the global flags as they were typed, to be repeated in printed lines.
	given []string
	// words are the command, its flags and arguments as they were read, globals its global flags.
	words   []string
	globals globals
	details bool // every hold and finding is listed, and not one row a kind
	// progress shows the signs of life of this command.
	progress *screen.Meter
	// answer is what the command that ran has to say.
	answer *answer.Answer
	// overdue is closed when the command goes on long after its --timeout.
	overdue chan struct{}
	// ends says who answers: the command, or whoever ends it when it is overdue.
	ends atomic.Int32
	mode string // how the answer is printed
	// grace is how long it has after its --timeout to stop at a safe point.
	grace time.Duration
}

func newEnv(arg0 string, stdout, stderr io.Writer) *env {
	opener := store.Remembering()
	return &env{program: invoked(arg0), self: executable(arg0), stdout: stdout, stderr: stderr,
		now: time.Now, random: rand.Reader, stores: opener, opener: opener, progress: screen.NewMeter(stderr, time.Now),
		terminal: terminal(stderr), installed: &installed{}, getenv: os.Getenv, overdue: make(chan struct{}), grace: 5 * time.Second}
}

// terminal is standard input, if both it and the stream for questions are terminals.
func terminal(questions io.Writer) io.Reader {
	if screen.Terminal(questions) && screen.Terminal(os.Stdin) {
		return os.Stdin
	}
	return nil
}

// goRun is how a program that `go run` made is called again: it is gone when it ends.
var goRun = []string{"go", "run", "./cmd/loopx-migrate"}

// invoked is the beginning of a line that can be pasted.
func invoked(arg0 string) []string {
	if path := filepath.ToSlash(arg0); strings.Contains(path, "/go-build") && (strings.Contains(path, "/exe/") || strings.Contains(path, "-d/")) { // linked anew, or cached
		return goRun
	}
	return []string{arg0}
}

func executable(arg0 string) string {
	if path, err := exec.LookPath(arg0); err == nil {
		if abs, err := filepath.Abs(path); err == nil {
			return abs
		}
	}
	path, err := os.Executable()
	if err != nil {
		return arg0
	}
	return path
}

// mintOperation returns a fresh operation id: op- and 16 hexadecimal digits.
func (e *env) mintOperation() (string, error) {
	var b [8]byte
	_, err := io.ReadFull(e.random, b[:])
	return "op-" + hex.EncodeToString(b[:]), err
}

// Values of env.ends.
const (
	endsItself int32 = iota + 1
	endsOverdue
)

// runInTime is run that ends even where something waits for what never comes, like a disk that is
// away. The process has to end then: every step survives that, and the kernel gives back its locks.
func (e *env) runInTime(ctx context.Context, args []string) int {
	done := make(chan int, 1)
	go func() { done <- e.run(ctx, args) }()
	select {
	case status := <-done:
		return status
	case <-e.overdue:
	}
	if !e.ends.CompareAndSwap(0, endsOverdue) {
		return <-done // it is just printing its answer
	}
	late := newEnv(e.program[0], e.stdout, e.stderr) // the other one is still in use
	late.program, late.given, late.words = e.program, e.given, e.words
	kind := hold.KindUnreachable
	if len(withoutFlags(e.words, "execute", "confirm", "yes")) < len(e.words) {
		kind = hold.KindUnproved // it may have changed something
	}
	return late.deliver(late.refused(nil, args, hold.Refuse(kind, "timeout",
		"the time of --timeout is over, and the command did not stop within %s; it was ended. status shows the Goal's state", e.grace)), e.mode)
}

// run reads the line, runs its command and prints the answer. It returns the exit status.
func (e *env) run(ctx context.Context, args []string) int {
	if len(args) > 0 && args[0] == completeWord {
		_ = e.complete(described(e.app()), args[1:]) // a shell that asks is told nothing rather than an error
		return 0
	}
	a := e.evaluate(ctx, args)
	if !e.ends.CompareAndSwap(0, endsItself) && e.ends.Load() == endsOverdue {
		select {} // it was answered for, and the process ends
	}
	return e.deliver(a, e.mode)
}

// evaluate runs a command and returns its answer, which may be a refusal.
func (e *env) evaluate(ctx context.Context, args []string) *answer.Answer {
	app := e.app()
	program := described(app)
	if opener, is := e.stores.(store.Opener); is && !e.within.isListEntry() {
		pooled := opener.Pooled()
		defer pooled.Close()
		e.stores = pooled
	}
	end := len(args) // what follows -- belongs to another program
	if i := slices.Index(args, "--"); i >= 0 {
		end = i
	}
	own, secret := withoutInvitation(pgurl.ConcealArguments(args[:end]))
	args, end = slices.Concat(own, args[end:]), len(own)
	line, err := cmdline.Read(program, args, e.known(program, args[:end]))
	e.given, e.words = line.Globals, line.Words
	set, unusable := e.settings(program, line.Globals)
	mode := outputTable
	if words.WantsJSON(args[:end], set) {
		mode = outputJSON
	}
	if e.mode = mode; mode == outputJSON {
		e.progress.Mute()
	}
	switch {
	case secret != nil:
		err = secret
	case err != nil:
	case line.Help || slices.Equal(line.Path, []string{flagsTopic}) || slices.Equal(line.Path, []string{commandsTopic}):
		e.answer, e.mode = &answer.Answer{Raw: []byte(help(program, line.Path))}, outputTable
	case unusable != nil:
		err = unusable
	default:
		err = app.RunContext(ctx, slices.Concat([]string{app.Name}, line.Globals, set, line.Words))
	}
	if err != nil {
		e.answer = e.refused(e.answer, args, err)
	}
	return e.answer
}

// deliver prints an answer and returns the exit status: the answer's own, or 1 if
// it could not be printed. A reader that went away is no trouble.
func (e *env) deliver(a *answer.Answer, mode string) int {
	err := e.print(a, mode)
	if err == nil || answer.IsBrokenPipe(err) {
		return a.Exit()
	}
	complaint := "loopx-migrate: the answer could not be written: " + err.Error() + "\n"
	if a.Status == answer.Done {
		complaint += "the command itself is done and its outcome is stored; the same command line prints it again\n"
	}
	_, failed := io.WriteString(e.stderr, complaint)
	if errors.Join(err, failed) != nil && a.Exit() == 0 {
		return int(hold.KindOther)
	}
	return a.Exit()
}

// print writes an answer once.
func (e *env) print(a *answer.Answer, mode string) error {
	e.progress.Done()
	switch {
	case a.Shown:
		return nil
	case mode == outputJSON:
		return e.printer().JSON(a)
	}
	return e.printer().Text(a)
}

func (e *env) printer() answer.Printer {
	return answer.Printer{Stdout: e.stdout, Stderr: e.stderr, Now: e.now, Lines: e.lines()}
}

// lines writes those that lead on from this one.
func (e *env) lines() answer.Lines {
	g := e.globals
	return answer.Lines{Program: e.program, Globals: e.given, Words: e.words, Goal: g.GoalID, Tenant: g.tenant,
		Placed: g.GoalID != "" && (g.RuntimeRoot != "" || g.Registry != ""),
		Served: func() (url, tenant string) {
			url, tenant = g.Served(g.postgres, g.tenant)
			return pgurl.Conceal(url), tenant
		}}
}
