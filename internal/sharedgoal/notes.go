// Package sharedgoal tells users what a Goal in PostgreSQL or at a service requires of each host that works on it.
package sharedgoal

import "github.com/loopx-project/loopx-migrate/internal/plain"

// Note is a labelled row of a preview or a result.
type Note = struct{ Label, Text string }

// WithoutHook says what plain LoopX cannot do on a machine that has a shared Goal and no hook.
const WithoutHook = "Plain loopx cannot open shared Goals, and outside a project its status, quota plan and dashboard fail for all your Goals."

// Consequences are for the user who decides whether to put a Goal into PostgreSQL.
func Consequences() (notes []Note) {
	if u := plain.CurrentUser(); u.Home == "" || !u.Consented() {
		notes = []Note{
			{"Agents", "need a hook that LoopX does not support: install it with loopx-migrate hook --confirm, or use loopx-migrate exec -- COMMAND"},
			{"Listings", "without the hook, LoopX's status, quota plan and dashboard fail for all your Goals"},
		}
	}
	return append(notes, []Note{
		{"Server", "stores all Todo text, receipts and history"},
		{"Hosts", "that connect directly have no service to follow: stops, settings, gates and prose apply only where they are made"},
		{"Limits", "LoopX's shared-goal-alignment and checkpoint-context do not work; backup-state omits the server's rows"},
	}...)
}
