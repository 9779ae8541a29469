package findings

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/parity"
)

// The checks that judge the effects of LoopX's commands. The field of a difference begins with its command and a colon.
const (
	CheckWorks        = "loopx_works"
	CheckArchive      = "loopx_archive"
	CheckArchiveOrder = "loopx_archive_order" // compares the Todos that remain on two arms
	CheckRefusals     = "loopx_refusals"      // sends wrong and repeated requests
)

// RanCommand begins a check's note that names a command which LoopX ran, and whose effect was judged.
const RanCommand = "ran loopx "

// JudgedTurns begins a check's note that counts the turns in which LoopX obeyed a rule.
const JudgedTurns = "turns that obeyed their rule: "

func judgesCommands(v evidence.CheckVerdict) bool {
	return slices.Contains([]string{CheckWorks, CheckArchive, CheckArchiveOrder, CheckRefusals}, v.Check)
}

// The states of a command on an arm.
const (
	CommandChecked    = "checked"
	CommandDiffers    = "differs"
	CommandNotChecked = "not checked"
	// CommandDoesNotApply says that agents cannot run the command there either.
	CommandDoesNotApply = "does not apply"
)

// CommandCoverage has the state of a command on each of a rehearsal's arms, in their order.
type CommandCoverage struct {
	Command string
	States  []string
}

// Coverage lists the commands that a rehearsal has LoopX run. It returns nil for a result that names none, as those of
// earlier releases.
func Coverage(r *evidence.Rehearsal) (rows []CommandCoverage) {
	isRecorded := func(n evidence.NotChecked) bool { return n.What == notchecked.OtherCommands }
	if !slices.ContainsFunc(r.NotChecked, isRecorded) {
		return nil
	}
	for _, command := range slices.Concat(notchecked.WorkCommands, notchecked.ArchiveCommands) {
		row := CommandCoverage{Command: command}
		for _, arm := range r.Arms {
			state := findCommandState(r, command, arm.Name)
			if state == CommandNotChecked && !appliesTo(r, command, arm) {
				state = CommandDoesNotApply
			}
			row.States = append(row.States, state)
		}
		rows = append(rows, row)
	}
	return rows
}

// appliesTo is false for a lease command in a Goal with soft claims, and for Markdown files that LoopX only reads.
func appliesTo(r *evidence.Rehearsal, command string, arm evidence.RehearsedArm) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(r.NotChecked, func(n evidence.NotChecked) bool { return n.What == name })
	}
	lacksLeases := r.Plan.HandoffMode == "soft_claim" && isLeaseCommand(command)
	isReadOnly := arm.Kind == authority.KindLegacy && has(notchecked.Work(arm.Name)) && !has(notchecked.MarkdownWrites)
	return !lacksLeases && !isReadOnly
}

func findCommandState(r *evidence.Rehearsal, command, arm string) string {
	isOfCommand := func(d parity.Difference) bool { return d.Field == command || strings.HasPrefix(d.Field, command+": ") }
	state := CommandNotChecked
	for _, v := range r.Verdicts {
		switch {
		case !judgesCommands(v) || !slices.Contains(v.Arms, arm):
		case slices.ContainsFunc(v.Differences, isOfCommand):
			return CommandDiffers
		case slices.Contains(v.Commands, command):
			state = CommandChecked
		case r.SchemaVersion == evidence.RehearsalSchemaV2 && slices.Contains(v.Notes, RanCommand+command):
			state = CommandChecked
		}
	}
	return state
}
