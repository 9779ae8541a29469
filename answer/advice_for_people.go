package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/position"
)

// confirmableCommands take --confirm, and may be advised as the next step after a different
// command.
var confirmableCommands = []string{cutover.CommandCutover, cutover.CommandFreeze, cutover.CommandImport, cutover.CommandCompare,
	cutover.CommandPromote, cutover.CommandRollback, cutover.CommandAbort, cutover.CommandResume, position.CommandAdopt}

// adaptCommandForPeople rewrites a next command for text output. JSON output gives every flag that
// the command needs, and the calling program must satisfy NextStep.Need. A person gets --confirm
// instead, which asks questions, because only the operator can attest that the writers are stopped.
func (l Lines) adaptCommandForPeople(argv []string) []string {
	next, typed := cmdline.Split(argv), l.typed()
	command := commandOf(next)
	mistyped := len(l.Words) == 0 // a command that could not be parsed is only corrected
	if command == "" || mistyped || next.Has("help") {
		return argv
	}
	if next = l.withStoreNamesForPeople(next); next.Has("execute") {
		return next.Argv()
	}
	repeats := l.isRepeatedBy(next)
	if repeats {
		next = l.withServerAsTyped(next)
	}
	attests := next.Has("writers-stopped") && !typed.Has("writers-stopped")
	startsCutover := command == cutover.CommandCutover && !repeats
	confirming := typed.Has("confirm") && (repeats || slices.Contains(confirmableCommands, command))
	restoresCopies := command == "restore" && typed.Name() == "status" && typed.Has("all")
	switch {
	case command == cutover.CommandCompare && typed.Name() == cutover.CommandPromote && !confirming:
		return next.With(cmdline.On("yes")).Argv() // promote needs a recorded comparison, and a preview records none
	case attests || startsCutover || confirming || restoresCopies:
		return l.convertToDialog(next).Argv()
	}
	return l.matchStyleOfTypedCommand(next).Argv()
}

// withStoreNamesForPeople replaces the stored names of kinds by the manual's, unless the operator has typed them.
func (l Lines) withStoreNamesForPeople(next cmdline.Line) cmdline.Line {
	for _, option := range next.Select("to", "arms") {
		isFolder := option.Name == "to" && (next.Name() == "export" || next.Name() == "report")
		isAsTyped := strings.TrimSuffix(option.Value, ":") == strings.TrimSuffix(l.typed().Value(option.Name), ":")
		if isFolder || isAsTyped {
			continue
		}
		option.Value = storename.ListForPeople(option.Value, ",")
		next = next.Replace(option.Name, option)
	}
	return next
}

// stageCommands continue or undo a move that has begun.
var stageCommands = []string{
	cutover.CommandImport,
	cutover.CommandCompare,
	cutover.CommandPromote,
	cutover.CommandAbort,
	cutover.CommandResume,
	cutover.CommandRollback,
}

// withConfirmation adds --confirm to a stage of a move, or to one of the other commands, if it would only be previewed
// and accepts no hold.
func withConfirmation(argv []string, others ...string) []string {
	line := cmdline.Split(argv)
	takesConfirm := slices.Contains(slices.Concat(stageCommands, others), commandOf(line))
	if !takesConfirm || line.Has("confirm", "yes", "execute", "accept", "follow") {
		return argv
	}
	return line.With(cmdline.On("confirm")).Argv()
}

// convertToDialog returns a command with --confirm, and without the answers that the operator has not given.
func (l Lines) convertToDialog(next cmdline.Line) cmdline.Line {
	if kind, path, hasColon := strings.Cut(next.Value("to"), ":"); hasColon && path == "" {
		next = next.Replace("to", cmdline.Separate("to", kind))
	}
	dialog := next.Without("yes", "confirm", "owner", "reason").WithoutFunc(func(o cmdline.Option) bool {
		if o.Name == "accept" {
			return !acceptsLoss(o) && !l.wasAccepted(o)
		}
		return (o.Name == "writers-stopped" || o.Name == "handoff-mode") && !l.typed().Has(o.Name)
	})
	if dialog.Has("accept") {
		dialog = dialog.With(next.Select("owner", "reason")...)
	}
	return dialog.With(cmdline.On("confirm"))
}

// matchStyleOfTypedCommand makes a next command resemble the one that the operator typed. A repeated command
// keeps its --yes, unless it guesses a Goal or a target, or accepts a loss: the operator must read those in a
// preview. A store's name without a path loses its colon, as people type it.
func (l Lines) matchStyleOfTypedCommand(next cmdline.Line) cmdline.Line {
	guessesGoal := next.Has("goal-id") && !l.typed().Has("all")
	needsReading := guessesGoal || l.changesKindOfTarget(next) || next.Has("without-record") ||
		len(next.Arguments) > 0 || slices.ContainsFunc(next.Select("accept"), acceptsLoss)
	for _, to := range next.Select("to") {
		if slices.Contains([]string{"sqlite:", "file:", "legacy:"}, to.Value) && next.Name() != "export" {
			to.Value = strings.TrimSuffix(to.Value, ":")
			next = next.Replace("to", to)
		}
	}
	if l.typed().Has("yes") && l.isRepeatedBy(next) && !needsReading && !next.Has("yes", "confirm") {
		return next.With(cmdline.On("yes"))
	}
	return next
}

// typed returns the operator's command, without the global flags.
func (l Lines) typed() cmdline.Line { return cmdline.Split(l.Words) }

func (l Lines) isRepeatedBy(next cmdline.Line) bool { return commandOf(next) == commandOf(l.typed()) }

// withServerAsTyped puts "postgres" back in place of the configured URL that it stood for, so that the command sees a
// correction of that URL.
func (l Lines) withServerAsTyped(next cmdline.Line) cmdline.Line {
	to, typed := next.Value("to"), l.typed().Value("to")
	name := strings.TrimSuffix(typed, ":")
	if to == typed || !strings.HasPrefix(to, "postgres") || name != "postgres" && name != "postgresql" {
		return next
	}
	return next.Replace("to", cmdline.Separate("to", name))
}

// changesKindOfTarget reports whether a next command moves to a local store that the operator did not name.
func (l Lines) changesKindOfTarget(next cmdline.Line) bool {
	kind, _, _ := strings.Cut(next.Value("to"), ":")
	if kind != string(authority.KindSQLite) && kind != string(authority.KindFile) {
		return next.Has("to") && !l.typed().Has("to")
	}
	return !strings.HasPrefix(l.typed().Value("to"), kind)
}
