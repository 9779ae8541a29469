package findings

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Gaps lists what a strict rehearsal must have checked, and this one has not. It needs a result of version 3.
func Gaps(r *evidence.Rehearsal) (gaps []evidence.NotChecked) {
	for _, n := range r.NotChecked {
		if n.Required {
			gaps = append(gaps, n)
		}
	}
	if r.Environment.LoopX == "" {
		return gaps
	}
	for _, arm := range r.Arms {
		if command := findUnexplainedCommand(r, arm); command != "" {
			gaps = append(gaps, evidence.NotChecked{
				What:     notchecked.Command(command, arm.Name),
				Why:      "LoopX did not run it",
				Kind:     evidence.UncheckedCommand,
				Arm:      arm.Name,
				Command:  command,
				Required: true,
			})
		}
	}
	return gaps
}

// findUnexplainedCommand returns a command that was not checked on an arm, and that no entry covers, or "".
func findUnexplainedCommand(r *evidence.Rehearsal, arm evidence.RehearsedArm) string {
	required := notchecked.ArchiveCommands
	if arm.Kind != authority.KindLegacy {
		required = slices.Concat(notchecked.WorkCommands, required)
	}
	for _, command := range required {
		covers := func(n evidence.NotChecked) bool {
			return n.Arm == arm.Name && (n.Kind == evidence.UncheckedWork || n.Command == command)
		}
		if !slices.ContainsFunc(r.NotChecked, covers) && findCommandState(r, command, arm.Name) == CommandNotChecked {
			return command
		}
	}
	return ""
}

// GapError is the refusal of a strict rehearsal. Its sentence and its remedy are about the first gap.
type GapError struct {
	*failure.Refusal
	Gaps []evidence.NotChecked
}

// Unwrap returns the refusal.
func (e GapError) Unwrap() error { return e.Refusal }

// CheckNoGaps returns a GapError if a rehearsal has gaps. server is the URL that was given for the copies, if any.
func CheckNoGaps(r *evidence.Rehearsal, server string, names reason.OptionNames) error {
	gaps := Gaps(r)
	if len(gaps) == 0 {
		return nil
	}
	refusal := failure.Refuse(failure.KindRefused, "rehearsal_incomplete",
		"nothing differs, but %s was not checked: %s", gaps[0].What, gaps[0].Why).
		WithRemedy(chooseRemedyForGap(gaps[0], server, names))
	return GapError{refusal, gaps}
}

// RefuseKnownGap returns the GapError for a rehearsal that has not started.
func RefuseKnownGap(gap evidence.NotChecked, server string, names reason.OptionNames) error {
	refusal := failure.Refuse(failure.KindRefused, "rehearsal_incomplete",
		"a strict rehearsal must check %s, and this one could not: %s", gap.What, gap.Why).
		WithRemedy(chooseRemedyForGap(gap, server, names))
	return GapError{refusal, []evidence.NotChecked{gap}}
}

func chooseRemedyForGap(gap evidence.NotChecked, server string, names reason.OptionNames) string {
	switch {
	case gap.Kind == evidence.UncheckedCommand:
		return "correct that command in LoopX; if it was changed on purpose, upgrade loopx-migrate"
	case gap.Kind == evidence.UncheckedWork:
		return "leave that store out of `" + names.Arms + "`"
	case gap.Kind == evidence.UncheckedSchema && server != "":
		return "omit `" + names.Server + "`, so that a private server is started"
	}
	return "rehearse a Goal and arms that this LoopX can open; if its code has moved, upgrade loopx-migrate"
}
