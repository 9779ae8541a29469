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
)

// subcommand is a command that --confirm or --all runs for the operator. It takes the same path as
// a typed one, so what is executed is exactly the command that its preview would have printed.
type subcommand struct {
	parent       *env
	typedGlobals []string // global flags
	words        []string
	choice       goals.Choice // the Goal; the first run completes it
	set          *goals.Set   // the registry, if it need not be read again

	// What a dialog has assumed and must still ask: a handoff mode, and the holds about running writers.
	suggestedMode string
	unattested    []string
	// wait is a --wait that previews leave out.
	wait time.Duration
}

// newSubcommand is the typed command without the named flags.
func (e *env) newSubcommand(choice goals.Choice, flags ...string) *subcommand {
	return &subcommand{parent: e, typedGlobals: e.typedGlobals, words: withoutFlags(e.words, flags...), choice: choice}
}

// withoutFlags removes flags from words in the form that package cmdline gives them.
func withoutFlags(words []string, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		flag, _, _ := strings.Cut(word, "=")
		name, is := strings.CutPrefix(flag, "--")
		return is && slices.Contains(names, name)
	})
}

// withWords is another command on the same Goal.
func (s *subcommand) withWords(words ...string) *subcommand {
	return &subcommand{parent: s.parent, typedGlobals: s.typedGlobals, words: words, choice: s.choice, set: s.set}
}

// addFlags adds the flags that the command lacks, and reports whether there were any.
func (s *subcommand) addFlags(flags ...string) (added bool) {
	for _, flag := range flags {
		if !slices.Contains(s.words, flag) {
			end := slices.Index(append(slices.Clone(s.words), "--"), "--") // arguments follow it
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
	if e.stores, e.opener = p.opener, p.opener; s.examinesOneOfMany() {
		e.stores = p.stores
	}
	a := e.parseAndRun(ctx, slices.Concat(s.typedGlobals, s.words))
	e.progress.Done()
	s.choice = cmp.Or(e.globals.Choice, s.choice)
	return a
}

// examinesOneOfMany reports whether the command only looks at one of several Goals. Such commands share the connections of
// their parent, so that a silent server is not waited for with each Goal.
func (s *subcommand) examinesOneOfMany() bool {
	return s != nil && s.set != nil && (s.words[0] == "status" || s.words[0] == "inspect")
}

// executePreview runs the command that a preview ends with.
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
