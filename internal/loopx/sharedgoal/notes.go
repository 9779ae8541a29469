// Package sharedgoal checks what a host needs to work on a shared Goal, in PostgreSQL or at a service, and produces
// the warnings about what it lacks.
package sharedgoal

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
)

// Note is a labelled row of a preview or a result.
type Note = struct{ Label, Text string }

// WithoutHook is the warning for a machine that has a shared Goal but no hook.
const WithoutHook = "Plain loopx cannot open shared Goals, and outside a project its status, quota plan and dashboard fail for all your Goals."

// Limits says what stops working in PostgreSQL, even with the hook.
var Limits = Note{"Limits",
	"in PostgreSQL, `loopx shared-goal-alignment` and `checkpoint-context` do not work, " +
		"and LoopX cannot close out or continue work that has lost its lease, or attach an Explore finding to work; " +
		"an agent without network access cannot reach the Goal; `backup-state` does not back it up"}

// NotesWithoutHook returns those of the Consequences that the hook ends.
func NotesWithoutHook() []Note {
	return []Note{
		{"Agents", "need a hook that LoopX does not support: install it with loopx-migrate hook --confirm, or use loopx-migrate exec -- COMMAND"},
		{"Listings", "without the hook, LoopX's status, quota plan and dashboard fail for all your Goals"},
	}
}

// Consequences returns the notes that a preview shows before a Goal is moved to PostgreSQL.
func Consequences() (notes []Note) {
	if u := hook.CurrentUser(); u.Home == "" || !u.Consented() {
		notes = NotesWithoutHook()
	}
	return append(notes, []Note{
		{"Server", "stores all Todo text, receipts and history"},
		{"Hosts", "another machine that uses the database gets Todos and leases, but no stop, setting, gate or prose"},
		Limits,
	}...)
}

// IsConsequence reports whether a note is one of Consequences.
func IsConsequence(label, text string) bool {
	return slices.Contains(Consequences(), Note{Label: label, Text: text})
}

// HookRemedy follows a sentence which says that plain LoopX cannot open a Goal.
const HookRemedy = " Run `loopx-migrate hook --confirm`, or run all of LoopX under `loopx-migrate exec`."
