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
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// env holds the state of one command and its dependencies: streams, clock, random numbers, stores and
// environment variables. Tests replace them.
type env struct {
	program        []string // the program as it was invoked; printed commands begin with it
	executablePath string   // used to start child processes, such as the test writer
	stdout         io.Writer
	stderr         io.Writer
	now            func() time.Time
	random         io.Reader
	stores         driver.Drivers
	opener         stores.Opener // underlies stores; subcommands share its record of what was verified
	getenv         func(name string) string
	// probe runs the test writer that a fence must refuse. If it is nil, a child process is started.
	probe func(ctx context.Context, command []string) ([]byte, error)

	// terminal is the input from which replies to questions are read; nil if there is no terminal.
	terminal io.Reader
	cache    *sharedCache
	// origins names the variable or file that set each global flag which was not typed.
	origins map[string]string
	// configuredURL is the server in the environment or a configuration file, even if --postgres replaces it.
	configuredURL string
	// goal is the selected Goal; nil until openGoal has opened it.
	goal *migrate.Goal
	// displayRoot is the folder that paths are shown relative to, in a demo.
	displayRoot string
	// asSubcommand and parent are set if another command runs this one, and nil if the operator typed it.
	asSubcommand *dialog.Command
	parent       *env

	// declared has the properties of the typed command.
	declared command
	// typed is the command as it was parsed. globals are the values of the global flags, also the configured ones.
	typed   cmdline.Line
	globals globals
	details bool // --details: list every hold and finding, not one row for each kind
	// progress displays the progress of this command.
	progress *screen.Meter
	// outcome collects the results of the command, and finally its answer.
	outcome dialog.Outcome
	// overdue is closed if the command is still running when the grace period after --timeout ends.
	overdue chan struct{}
	// finishedBy records who prints the final output: the command itself, or runWithHardTimeout once the
	// command is overdue.
	finishedBy atomic.Int32
	outputMode string // outputTable or outputJSON
	// grace is how long the command may take after --timeout to stop at a safe point.
	grace time.Duration
}

func newEnv(arg0 string, stdout, stderr io.Writer) *env {
	opener := stores.Remembering()
	progress := screen.NewMeter(stderr, time.Now)
	return &env{
		program:        invocationPrefix(arg0),
		executablePath: findExecutable(arg0),
		stdout:         progress.Share(stdout),
		stderr:         progress.Share(stderr),
		now:            time.Now,
		random:         rand.Reader,
		stores:         opener,
		opener:         opener,
		progress:       progress,
		terminal:       terminalInput(stderr),
		cache:          &sharedCache{},
		getenv:         os.Getenv,
		overdue:        make(chan struct{}),
		grace:          5 * time.Second,
	}
}

// terminalInput returns standard input if both it and the stream for questions are terminals, and nil
// otherwise.
func terminalInput(questions io.Writer) io.Reader {
	if system.Terminal(questions) && system.Terminal(os.Stdin) {
		return os.Stdin
	}
	return nil
}

// goRunCommand invokes the program again after `go run`, whose temporary executable is deleted when it exits.
var goRunCommand = []string{"go", "run", "./cmd/loopx-migrate"}

// builtByGoRun matches a path in Go's work directory or in its build cache, which GOCACHE can put anywhere.
var builtByGoRun = regexp.MustCompile(`/go-build.*/exe/|/[0-9a-f]{64}-d/[^/]+$`)

// invocationPrefix returns the words with which a printed command must begin to run this program.
func invocationPrefix(arg0 string) []string {
	if builtByGoRun.MatchString(filepath.ToSlash(arg0)) {
		return goRunCommand
	}
	if path := findExecutable(arg0); hook.IsInRunCache(path) { // only this process has that folder on PATH
		return []string{path}
	}
	return []string{arg0}
}

func findExecutable(arg0 string) string {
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

// newOperationID returns a fresh operation id: op- and 16 hexadecimal digits.
func (e *env) newOperationID() (string, error) {
	var b [8]byte
	_, err := io.ReadFull(e.random, b[:])
	return "op-" + hex.EncodeToString(b[:]), err
}

// Values of env.finishedBy.
const (
	finishedByCommand int32 = iota + 1
	finishedByTimeout
)

// runWithHardTimeout calls run, but returns after --timeout and the grace period even if the command hangs,
// for example on an unreachable disk. The process must then exit. That is safe: every step survives a crash,
// and the kernel releases the locks.
func (e *env) runWithHardTimeout(ctx context.Context, args []string) int {
	done := make(chan int, 1)
	go func() { done <- e.run(ctx, args) }()
	select {
	case status := <-done:
		return status
	case <-e.overdue:
	}
	if !e.finishedBy.CompareAndSwap(0, finishedByTimeout) {
		return <-done // the command has finished and is printing its answer
	}
	late := newEnv(e.program[0], e.stdout, e.stderr) // the hung command still uses e
	late.program, late.typed = e.program, e.typed
	kind := failure.KindUnreachable
	if e.typed.Has("execute", "confirm", "yes") {
		kind = failure.KindUnproved // it may have changed something
	}
	return late.printAnswerAndExitStatus(late.failureAnswer(nil, args, failure.Refuse(kind, "timeout",
		"the time of --timeout is over, and the command did not stop within %s; it was ended. status shows the Goal's state", e.grace)), e.outputMode)
}

// run parses the arguments, runs the command and prints the answer. It returns the exit status.
func (e *env) run(ctx context.Context, args []string) int {
	if len(args) > 0 && args[0] == completionArgument {
		_ = e.printCompletions(describeProgram(e.app()), args[1:]) // shell completion must not print errors
		return 0
	}
	a := e.parseAndRun(ctx, args)
	if !e.finishedBy.CompareAndSwap(0, finishedByCommand) && e.finishedBy.Load() == finishedByTimeout {
		select {} // the timeout was already reported, and the process is exiting
	}
	return e.printAnswerAndExitStatus(a, e.outputMode)
}

// parseAndRun parses the arguments, runs the command, and returns its answer, which may describe a failure.
func (e *env) parseAndRun(ctx context.Context, args []string) *output.Answer {
	root := e.rootCommand()
	app := e.newApp(root)
	program := describeProgram(app)
	end := len(args) // what follows -- belongs to another program
	if i := slices.Index(args, "--"); i >= 0 {
		end = i
	}
	own, invitationErr := rejectInvitationArgument(pgurl.ConcealArguments(args[:end]))
	args, end = slices.Concat(own, args[end:]), len(own)
	line, err := argparse.Read(program, args, e.goalIDSuggestions(program, args[:end]))
	if err == nil {
		line = argparse.ExpandPaths(program, line, e.warnOfLiteralPath)
	}
	e.typed, e.declared = line, *root.find(line.Words)
	if e.declared.SharesConnections && e.asSubcommand != nil && e.asSubcommand.Set != nil {
		e.stores = e.parent.stores
	} else if opener, is := e.stores.(stores.Opener); is {
		pooled := opener.Pooled()
		defer pooled.Close()
		e.stores = pooled
	}
	set, configErr := e.configuredFlags(program, line)
	urlErr := checkTypedURLs(line, &e.declared)
	mode := outputTable
	if argparse.WantsJSON(args[:end], set) {
		mode = outputJSON
	}
	e.outputMode = mode
	if mode == outputJSON {
		e.progress.Mute()
	}
	isHelpTopic := slices.Equal(line.Words, []string{flagsTopic}) || slices.Equal(line.Words, []string{commandsTopic})
	switch {
	case invitationErr != nil:
		err = invitationErr
	case err != nil:
	case line.Help, isHelpTopic:
		e.outcome.Answer, e.outputMode = &output.Answer{Raw: []byte(helpText(program, line.Words))}, outputTable
	case configErr != nil:
		err = configErr
	case urlErr != nil:
		err = urlErr
	default:
		defer e.breakSilence()()
		err = app.RunContext(ctx, slices.Concat([]string{app.Name}, cmdline.Spell(e.typed.Globals), set, e.retry().Argv()))
	}
	if err != nil {
		e.outcome.Answer = e.failureAnswer(e.outcome.Answer, args, err)
		e.nameOriginsOfLocation(e.outcome.Answer)
	}
	showWorkAtRiskIfUnchanged(e.outcome.Answer, e.outcome.Health)
	return e.outcome.Answer
}

// printAnswerAndExitStatus prints an answer and returns its exit status. If a successful answer cannot be printed, the
// status is 1. A closed pipe does not count as a failure.
func (e *env) printAnswerAndExitStatus(a *output.Answer, mode string) int {
	err := e.printAnswer(a, mode)
	if err == nil || output.IsBrokenPipe(err) {
		return a.Exit()
	}
	message := "loopx-migrate: the answer could not be written: " + err.Error() + "\n"
	if a.Status == output.Done {
		message += "the command itself is done and its outcome is stored; the same command line prints it again\n"
	}
	_, stderrErr := io.WriteString(e.stderr, message)
	if errors.Join(err, stderrErr) != nil && a.Exit() == 0 {
		return int(failure.KindOther)
	}
	return a.Exit()
}

// printAnswer prints an answer as text or JSON, unless the command has already displayed it.
func (e *env) printAnswer(a *output.Answer, mode string) error {
	e.progress.Done()
	switch {
	case a.Shown:
		return nil
	case mode == outputJSON:
		return e.printer().JSON(a)
	}
	return e.printer().Text(a)
}

// retry returns the typed command as a next step, to which the printer adds the global flags.
func (e *env) retry() cmdline.Line { return e.typed.WithoutGlobals() }

func (e *env) printer() output.Printer {
	return output.Printer{Stdout: e.stdout, Stderr: e.stderr, Now: e.now, Lines: e.commandFormatter()}
}

// commandFormatter returns the formatter for the next commands that this command advises.
func (e *env) commandFormatter() output.Lines {
	g := e.globals
	return output.Lines{
		Program: e.program,
		Globals: cmdline.Spell(e.typed.Globals),
		Words:   e.retry().Argv(),
		Goal:    g.GoalID,
		Tenant:  g.tenant,
		Placed:  g.GoalID != "" && (g.RuntimeRoot != "" || g.Registry != ""),
		Served: func() (url, tenant string) {
			url, tenant = g.Served(g.postgres, g.tenant)
			return pgurl.Conceal(url), tenant
		},
		TakesConfirm:    func(words []string) bool { return e.rootCommand().find(words).hasFlag("confirm") },
		SkipsLoopXCheck: g.installation != nil && g.installation.SkipCheck,
	}
}
