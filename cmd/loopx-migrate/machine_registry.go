package main

import (
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
)

// adviseMachineRegistry leads to a Goal that the project's registry lacks, if the machine's registry has it. That may
// be another project's Goal, so the command only previews.
func (e *env) adviseMachineRegistry(a *output.Answer) {
	choice := e.globals.Choice
	set, err := locate.Open(choice, e.readSurroundings)
	if err != nil || choice.Registry != "" || slices.Contains(set.IDs, choice.GoalID) {
		return
	}
	machine := filepath.Join(set.Root, registry.Global)
	if _, err := fence.ReadRegistry(machine, choice.GoalID); err != nil || len(e.findUnlistedFiles(choice)) > 0 {
		return
	}
	a.Refuse(failure.Refuse(a.Refusal.Kind, a.Refusal.Reason,
		"this project's registry has no Goal %q, but the machine's has", choice.GoalID).
		WithRemedy("name the machine's registry"))
	a.Next = e.typed.Without("yes").WithGlobal("registry", machine).Argv()
	a.Alone = true
}
