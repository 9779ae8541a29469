// Package dialog implements --confirm, --yes and --all. It previews commands, asks for what they need, and executes the
// commands that their previews print. It reaches them only through Env.Run.
//
// It also chains the commands that lead back from a failed move (rollback_chain.go).
package dialog

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Env is what dialogs need of the running program.
type Env struct {
	Program []string     // the program as it was invoked
	Typed   cmdline.Line // the operator's command
	// Run runs a command as if it had been typed, and prints nothing but its progress.
	Run func(context.Context, *Command) *Outcome
	// OpenFlow returns the engine for a command's Goal.
	OpenFlow func(*Command) (*cutover.Flow, error)
	// IsDefaultGoal reports whether the typed global flags select a Goal. SelectGoals returns what they select with --all.
	IsDefaultGoal    func(locate.Choice) bool
	SelectGoals      func() (selected, others []discovery.Found, err error)
	NoteOtherProject func(locate.Home) []cutover.Note
	ShortenPath      func(string) string
	LoopX            *loopx.Installation
	Servers          *serversetup.Examiner
	Progress         *screen.Meter
}

// Command is a command that is run for the operator.
type Command struct {
	Line   cmdline.Line
	Choice locate.Choice // selects the Goal; the first run fills in the defaults
	Set    *locate.Set   // the registry, if it need not be read again

	env *Env
	// What the preview has assumed and the dialog must still ask about: a handoff mode, and the codes of the
	// holds about running writers.
	suggestedMode string
	unattested    []string
	// wait is the value of --wait, which is omitted from previews and added to the execution.
	wait time.Duration
}

// NewCommand returns the typed command for a Goal, without the named flags. set may be nil.
func (e *Env) NewCommand(choice locate.Choice, set *locate.Set, omitted ...string) *Command {
	return &Command{Line: e.Typed.Without(omitted...), Choice: choice, Set: set, env: e}
}

// Derive returns a different command for the same Goal, with the same global flags.
func (s *Command) Derive(line cmdline.Line) *Command {
	return &Command{Line: line.WithGlobalsOf(s.Line), Choice: s.Choice, Set: s.Set, env: s.env}
}

// step returns the command as a next step, to which the printer adds the global flags.
func (s *Command) step() cmdline.Line { return s.Line.WithoutGlobals() }

// addFlags adds the flags that the command lacks, and reports whether there were any.
func (s *Command) addFlags(options ...cmdline.Option) (added bool) {
	for _, option := range options {
		if !s.Line.HasValue(option.Name, option.Value) {
			s.Line = s.Line.With(option)
			added = true
		}
	}
	return added
}

// accepts reports whether the command accepts a hold with this code.
func (s *Command) accepts(code string) bool {
	return slices.ContainsFunc(s.Line.Select("accept"), func(o cmdline.Option) bool {
		return o.Value == code || strings.HasPrefix(o.Value, code+":")
	})
}

// Run runs the command.
func (s *Command) Run(ctx context.Context) *Outcome {
	outcome := s.env.Run(ctx, s)
	s.Choice = cmp.Or(outcome.Choice, s.Choice)
	return outcome
}

// ExecutePreview runs the --execute command that a preview has printed.
func (s *Command) ExecutePreview(ctx context.Context, preview *Outcome) *Outcome {
	next := s.Derive(preview.NextLine)
	next.addFlags(s.Line.Select("details")...)
	if s.wait > 0 && !next.Line.Has("wait") && preview.Command != request.CommandResume {
		next.addFlags(cmdline.Attached("wait", s.wait.String()))
	}
	return next.Run(ctx)
}

// Outcome is what a command has found or done. Decisions use its fields; the Answer's facts and tables are only for
// printing. A field is zero if the command has no such value.
type Outcome struct {
	*output.Answer
	NextLine cmdline.Line   // the command that it advises first
	Choice   locate.Choice  // the Goal that it has opened
	Result   cutover.Result // of a command that can change a Goal
	Health   health.Health
	Notes    []cutover.Note
	Database string // the PostgreSQL database that it has used, for the terminal only
	// TargetServer is the URL of the server that a previewed move goes to, also if an earlier import has named it.
	TargetServer string

	Store      authority.Kind      // status and inspect: the authority
	Leftovers  []prune.Leftover    // prune
	Rehearsal  *evidence.Rehearsal // rehearse
	Hosts      []string            // pg rotate-identity: those that must adopt afterwards
	TakeOthers *cmdline.Line       // restore: the command that takes the versions which it did not choose
	BetterFile string              // restore: another file that a refusal advises
	Server     manifest.Binding    // restore: the store in PostgreSQL that the Goal depended on

	// Unfinished is the move that has kept a rollback from being planned, if that rollback is meant to undo it.
	Unfinished *records.UnfinishedMove
}

// failedOutcome stands for a command that could not be started.
func failedOutcome(err error) *Outcome {
	o := &Outcome{Answer: &output.Answer{}}
	o.Refuse(err)
	return o
}

// CanExecute reports whether the outcome is a preview that nothing blocks.
func (o *Outcome) CanExecute() bool { return o.Refusal == nil && o.NextLine.Has("execute") }

// wasExecuted reports whether the command has done its work, even if a check has failed afterwards.
func (o *Outcome) wasExecuted() bool { return o.Result.Plan == nil && o.Result.Command != "" }

// Plan returns the plan of a preview, or the zero value.
func (o *Outcome) Plan() cutover.Plan { return *cmp.Or(o.Result.Plan, &cutover.Plan{}) }

// holds returns the holds that block a preview.
func (o *Outcome) holds() []hold.Hold {
	if o.Refusal == nil {
		return nil
	}
	return hold.Blocking(o.Refusal.Holds)
}

func (o *Outcome) holdsExcept(codes ...string) []hold.Hold {
	return slices.DeleteFunc(o.holds(), func(h hold.Hold) bool { return slices.Contains(codes, h.Code) })
}

func (o *Outcome) hasHold(code string) bool {
	return slices.ContainsFunc(o.holds(), func(h hold.Hold) bool { return h.Code == code })
}

// Summary returns the first table, which describes a plan without its holds, or none.
func (o *Outcome) Summary() []screen.Table { return o.Tables[:min(1, len(o.Tables))] }
