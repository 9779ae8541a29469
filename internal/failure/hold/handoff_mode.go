package hold

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopX's handoff modes, which decide how agents hand over Todos.
const (
	modeLegacy = "legacy" // only in Markdown files
	softClaim  = "soft_claim"
	hardLease  = "hard_lease"
)

// ModeUnsaid is the code of the hold that blocks a migration until the operator chooses a handoff
// mode for the store.
const ModeUnsaid = "handoff_mode_unsaid"

// modeProposals gives, for each result of SuggestMode, its reason and the alternative.
var modeProposals = map[string]string{
	softClaim: "add `--handoff-mode soft_claim`, since agents have taken no leases; with `hard_lease` they would have to lease each Todo",
	hardLease: "add `--handoff-mode hard_lease`, since agents have taken leases; with `soft_claim` they would only claim Todos",
}

// TakesMode reports whether mode is a handoff mode that a Goal can have in a store.
func TakesMode(mode string) bool { return mode == softClaim || mode == hardLease }

// RefuseMarkdownFlags returns a usage error if --writers-stopped or --handoff-mode was given. Call it for a
// Goal that is not in Markdown files, where neither flag applies.
func RefuseMarkdownFlags(writersStopped bool, mode string) error {
	switch {
	case writersStopped:
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--writers-stopped is only for a Goal in the Markdown files; "+
			"in a store, LoopX's own locks stop the writers")
	case mode != "":
		return failure.Refuse(failure.KindUsage, "flag_without_effect", "--handoff-mode is only for a Goal in the Markdown files; a store keeps its mode")
	}
	return nil
}

// ChangeOfMode returns the change of handoff mode that was requested for a migration of Markdown
// files, or nil.
func ChangeOfMode(goal *markdown.Goal) *manifest.Mode {
	from, _ := goal.Document.HandoffMode(markdown.Later)
	if to := goal.Files.Mode; to != "" && to != from {
		return &manifest.Mode{From: from, To: to}
	}
	return nil
}

// handoffModeHolds returns the holds against the handoff mode that the Goal would have in the store. It
// applies the two rules of LoopX's own import. Each agent that has claimed an open Todo must be registered,
// because the claims are kept. And the mode soft_claim allows no leases.
func handoffModeHolds(goal *markdown.Goal, registered fence.Registration) (holds []Hold) {
	change := ChangeOfMode(goal)
	if from, _ := goal.Document.HandoffMode(markdown.Later); from == modeLegacy && change == nil {
		return []Hold{{Code: ModeUnsaid, Record: from,
			Detail: "no handoff mode has been chosen, and a store needs one",
			Remedy: modeProposals[SuggestMode(goal.Files)]}}
	}
	if change == nil {
		return nil
	}
	staysBehind := map[string]bool{}
	for _, f := range goal.Findings {
		if f.Code == markdown.CodeLeaseOutside {
			staysBehind[f.TodoID] = true
		}
	}
	for _, lease := range goal.Leases {
		if change.To == softClaim && lease.Status() == "active" && !staysBehind[lease.TodoID] {
			holds = append(holds, Hold{Code: "lease_in_soft_claim", Record: lease.TodoID,
				Detail: "the lease was never released, so under soft_claim no agent could update its Todo"})
		}
	}
	if goal.Listing == nil || registered.Path == "" {
		return holds
	}
	return append(holds, unregisteredOwnerHolds(goal, registered.Agents)...)
}

// unregisteredOwnerHolds returns a hold for each open Todo that an unregistered agent has claimed. The claim moves
// as it is, so only the owner can say whether that matters.
func unregisteredOwnerHolds(goal *markdown.Goal, agents []string) (holds []Hold) {
	for _, row := range goal.Listing.Rows {
		if owner := row.Fields.Text("claimed_by"); owner != "" && !row.Archived && !row.Done && !slices.Contains(agents, owner) {
			holds = append(holds, Hold{Code: "claim_owner_not_registered", Record: row.TodoID, Acceptable: true,
				Detail: "the agent " + owner + " claimed this Todo but is not registered; the claim stays, and keeps other agents from the Todo"})
		}
	}
	return holds
}

// ModeMeans returns the plan's line about what a change of handoff mode means for agents, or nil if
// m is nil.
func ModeMeans(m *manifest.Mode) []string {
	if m == nil {
		return nil
	}
	means := map[string]string{
		softClaim: "claims are kept, and agents can no longer take leases",
		hardLease: "claims are kept, and an agent must take the lease of a Todo before it claims, changes or completes it",
	}
	return []string{"after the promotion agents hand over work in mode " + m.To + " instead of " + m.From + ": " + means[m.To]}
}

// SuggestMode returns the handoff mode to request when these Markdown files are migrated, or "" if
// the Goal can keep its mode. It suggests hard_lease if agents have used leases, and soft_claim
// otherwise.
func SuggestMode(files markdown.Files) string {
	current, known := markdown.Parse(files.State).HandoffMode(markdown.Later)
	switch {
	case !known || current != modeLegacy:
		return ""
	case slices.ContainsFunc(files.Leases, func(e markdown.LeaseEntry) bool { return strings.HasPrefix(e.Name, "todo_") }):
		return hardLease
	}
	return softClaim
}
