package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// subcommand is a command that --confirm or --all runs for the operator. It goes through the same code as a
// typed command, so what is executed is exactly the command that its preview would have printed.
type subcommand struct {
	parent       *env
	typedGlobals []string // global flags
	words        []string
	choice       goals.Choice // selects the Goal; the first run fills in the defaults
	set          *goals.Set   // the registry, if it need not be read again

	// What the preview has assumed and the dialog must still ask about: a handoff mode, and the codes of the
	// holds about running writers.
	suggestedMode string
	unattested    []string
	// wait is the value of --wait, which is omitted from previews and added to the execution.
	wait time.Duration
}

// newSubcommand returns the typed command as a subcommand, without the named flags.
func (e *env) newSubcommand(choice goals.Choice, flags ...string) *subcommand {
	return &subcommand{parent: e, typedGlobals: e.typedGlobals, words: withoutFlags(e.words, flags...), choice: choice}
}

// withoutFlags returns words without the named flags. Each flag must be one word, as package cmdline returns
// it.
func withoutFlags(words []string, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		flag, _, _ := strings.Cut(word, "=")
		name, is := strings.CutPrefix(flag, "--")
		return is && slices.Contains(names, name)
	})
}

// withWords returns a different command for the same Goal, with the same global flags.
func (s *subcommand) withWords(words ...string) *subcommand {
	return &subcommand{parent: s.parent, typedGlobals: s.typedGlobals, words: words, choice: s.choice, set: s.set}
}

// addFlags adds the flags that the command lacks, and reports whether there were any.
func (s *subcommand) addFlags(flags ...string) (added bool) {
	for _, flag := range flags {
		if !slices.Contains(s.words, flag) {
			end := slices.Index(append(slices.Clone(s.words), "--"), "--") // flags must come before the "--" that precedes the arguments
			s.words, added = slices.Insert(s.words, end, flag), true
		}
	}
	return added
}

// run runs the command and prints nothing but its progress.
func (s *subcommand) run(ctx context.Context) *answer.Answer {
	p := s.parent
	e := newEnv(p.executablePath, p.stdout, p.stderr)
	e.program, e.now, e.random, e.getenv, e.probe = p.program, p.now, p.random, p.getenv, p.probe
	e.progress, e.cache, e.asSubcommand, e.displayRoot = p.progress, p.cache, s, p.displayRoot
	e.stores, e.opener = p.opener, p.opener
	if s.isReadOfOneGoalInBatch() {
		e.stores = p.stores
	}
	a := e.parseAndRun(ctx, slices.Concat(s.typedGlobals, s.words))
	e.progress.Done()
	s.choice = cmp.Or(e.globals.Choice, s.choice)
	return a
}

// isReadOfOneGoalInBatch reports whether the command is status or inspect for one of several Goals. Such commands
// share their parent's connections, so that an unresponsive server delays the list only once.
func (s *subcommand) isReadOfOneGoalInBatch() bool {
	return s != nil && s.set != nil && (s.words[0] == "status" || s.words[0] == "inspect")
}

// executePreview runs the --execute command that a preview has advised.
func (s *subcommand) executePreview(ctx context.Context, preview *answer.Answer) *answer.Answer {
	next := s.withWords(slices.Clone(preview.Next)...)
	if slices.Contains(s.words, "--details") {
		next.addFlags("--details")
	}
	if s.wait > 0 && len(withoutFlags(next.words, "wait")) == len(next.words) && preview.Command != cutover.CommandResume {
		next.addFlags("--wait=" + s.wait.String())
	}
	return next.run(ctx)
}

func canExecute(a *answer.Answer) bool {
	return a.Refusal == nil && slices.Contains(a.Next, "--execute")
}

// planOf returns the plan of a preview, or the zero value.
func planOf(a *answer.Answer) cutover.Plan {
	if plan, ok := a.Facts["plan"].(*cutover.Plan); ok {
		return *plan
	}
	return cutover.Plan{}
}

// holdsOf returns the holds that block a preview.
func holdsOf(a *answer.Answer) []hold.Hold {
	if a.Refusal == nil {
		return nil
	}
	return hold.Standing(a.Refusal.Holds)
}

// shareLoopX lets the subcommands under a context share LoopX's background process and its answers.
func (e *env) shareLoopX(ctx context.Context) (_ context.Context, end func()) {
	ctx, endLoopX := check.Share(ctx)
	return ctx, func() {
		if err := endLoopX(); err != nil {
			e.progress.Warn("Warning: could not clean up after LoopX: " + hold.FirstLine(err))
		}
	}
}
