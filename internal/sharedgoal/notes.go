// Package sharedgoal tells users what a Goal in PostgreSQL or at a service requires of each host that works on it.
package sharedgoal

// Note is a labelled row of a preview, a result or a status.
type Note = struct{ Label, Text string }

// Consequences are true of every Goal in PostgreSQL.
func Consequences() []Note {
	return []Note{
		{"Agents", "need a hook that LoopX does not support: install it with loopx-migrate hook --confirm, or use loopx-migrate exec -- COMMAND"},
		{"Listings", "without the hook, LoopX's status, quota plan and dashboard fail for all your Goals"},
		{"Server", "stores all Todo text, receipts and history"},
		{"Hosts", "that connect directly have no service to follow: stops, settings, gates and prose apply only where they are made"},
		{"Limits", "LoopX's shared-goal-alignment and checkpoint-context do not work; backup-state omits the server's rows"},
	}
}
