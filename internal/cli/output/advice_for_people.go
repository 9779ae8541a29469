package output

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// adaptCommandForPeople returns a next command as a screen offers it. JSON output gives every flag that the command
// needs, and the calling program must satisfy NextStep.Need. A person gets --confirm instead, which shows the preview
// and asks, so that a pasted command does what its label says.
func (l Lines) adaptCommandForPeople(argv []string) []string {
	next, typed := cmdline.Split(argv), l.typed()
	mistyped := len(l.Words) == 0 // a command that could not be parsed is only corrected
	if next.Name() == "" || mistyped || next.Has("help") {
		return argv
	}
	next = l.withStoreNamesForPeople(next)
	repeats := l.isRepeatedBy(next)
	if repeats && !next.Has("execute") {
		next = l.withServerAsTyped(next)
	}
	attests := next.Has("writers-stopped") && !typed.Has("writers-stopped") // only the operator can
	switch {
	case !l.canAsk(next):
		return next.Argv()
	case attests, !repeats, typed.Has("confirm"):
		return l.convertToDialog(next).Argv()
	case typed.Has("yes") && !next.Has("confirm") && !l.needsReading(next):
		return next.Without("yes").With(cmdline.On("yes")).Argv()
	}
	return withConfirm(next).Argv()
}

// canAsk reports whether --confirm can be added to a command.
func (l Lines) canAsk(next cmdline.Line) bool {
	return !next.Has("execute", "left") && !readsPipe(next) && l.TakesConfirm != nil && l.TakesConfirm(next.Words)
}

// readsPipe reports whether a command's file comes from standard input, which then cannot carry answers.
func readsPipe(command cmdline.Line) bool { return slices.Contains(command.Argv(), "-") }

func withConfirm(next cmdline.Line) cmdline.Line {
	return next.Without("yes", "confirm").With(cmdline.On("confirm"))
}

// needsReading reports whether a repeated command guesses a Goal, a target or a file, or gives something up. The
// operator must read those in a preview.
func (l Lines) needsReading(next cmdline.Line) bool {
	guessesGoal := next.Has("goal-id") && !l.typed().Has("all")
	guessesFile := !slices.Equal(next.ForPeople().Words, l.typed().ForPeople().Words)
	discards := next.Has("without-record") || (next.Has("take") && !l.typed().Has("take"))
	isNewOrLoss := func(accept cmdline.Option) bool { return acceptsLoss(accept) || !l.wasAccepted(accept) }
	accepts := slices.ContainsFunc(next.Select("accept"), isNewOrLoss)
	return guessesGoal || guessesFile || l.changesKindOfTarget(next) || discards || accepts
}

// spellOffer returns a next command with the program and the global flags, ready to paste.
func (l Lines) spellOffer(a *Answer, argv []string) string {
	if len(l.Words) == 0 { // the correction of a mistyped command keeps its spelling
		return cmdline.Shell(l.nextCommand(a, argv))
	}
	return cmdline.Split(slices.Concat(l.globalsOfNext(a, argv), argv)).Offer(l.Program...)
}

// withStoreNamesForPeople replaces the stored names of kinds by the manual's, unless the operator has typed them.
// A name without a path loses its colon, as people type it.
func (l Lines) withStoreNamesForPeople(next cmdline.Line) cmdline.Line {
	for _, option := range next.Select("to", "arms") {
		isFolder := option.Name == "to" && (next.Name() == "export" || next.Name() == "report")
		isAsTyped := strings.TrimSuffix(option.Value, ":") == strings.TrimSuffix(l.typed().Value(option.Name), ":")
		if isFolder {
			continue
		}
		if !isAsTyped {
			option.Value = storename.ListForPeople(option.Value, ",")
		}
		if kind, path, _ := strings.Cut(option.Value, ":"); path == "" && !next.Has("execute") {
			option.Value = kind
		}
		next = next.Replace(option.Name, option)
	}
	return next
}

// convertToDialog returns a command with --confirm, and without the answers that the operator has not given.
func (l Lines) convertToDialog(next cmdline.Line) cmdline.Line {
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

// typed returns the operator's command, without the global flags.
func (l Lines) typed() cmdline.Line { return cmdline.Split(l.Words) }

func (l Lines) isRepeatedBy(next cmdline.Line) bool { return next.FullName() == l.typed().FullName() }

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
