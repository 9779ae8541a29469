package hold

import (
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// How agents hand work over, as LoopX spells it.
const (
	modeLegacy = "legacy" // of files alone
	softClaim  = "soft_claim"
	hardLease  = "hard_lease"
)

// ModeUnsaid stands until an operator says how agents of a Goal hand work over in a store.
const ModeUnsaid = "handoff_mode_unsaid"

// TakesMode reports whether a Goal can leave its files for that mode.
func TakesMode(mode string) bool { return mode == softClaim || mode == hardLease }

// FilesAlone refuses what can be said of a Goal in the legacy files, and of no other; nil where nothing was.
func FilesAlone(writersStopped bool, mode string) error {
	switch {
	case writersStopped:
		return Refuse(KindUsage, "flag_without_effect", "--writers-stopped is only for a goal in the Markdown files; "+
			"LoopX's own locks keep the writers of a store out")
	case mode != "":
		return Refuse(KindUsage, "flag_without_effect", "--handoff-mode is only for a goal in the Markdown files; a store keeps its mode")
	}
	return nil
}

// ChangeOfMode is the change that files were asked to go through with their Goal, nil for none.
func ChangeOfMode(goal *legacy.Goal) *manifest.Mode {
	from, _ := goal.Document.HandoffMode(legacy.Later)
	if to := goal.Files.Mode; to != "" && to != from {
		return &manifest.Mode{From: from, To: to}
	}
	return nil
}

// handoffModeHolds is what stands against the mode that a Goal leaves its files with. The rules are those of LoopX's own
// import: claims of open Todos stay, so that their owners have to be agents of the Goal, and soft_claim knows
// no leases.
func handoffModeHolds(goal *legacy.Goal, registered fence.Registration) (holds []Hold) {
	change := ChangeOfMode(goal)
	if from, _ := goal.Document.HandoffMode(legacy.Later); from == modeLegacy && change == nil {
		return []Hold{{Code: ModeUnsaid, Record: from,
			Detail: "no handoff mode has been chosen, and a store needs one"}}
	}
	if change == nil {
		return nil
	}
	for _, lease := range goal.Leases {
		if change.To == softClaim && lease.Status() == "active" {
			holds = append(holds, Hold{Code: "lease_in_soft_claim", Record: lease.TodoID,
				Detail: "the lease was never released, so under soft_claim nobody could update its Todo"})
		}
	}
	if goal.Listing == nil || registered.Path == "" {
		return holds
	}
	return append(holds, unregisteredOwnerHolds(goal, registered.Agents)...)
}

// unregisteredOwnerHolds holds the claims of agents that the Goal does not have. LoopX's command replaces
// the list of agents, so it has to name them all.
func unregisteredOwnerHolds(goal *legacy.Goal, agents []string) (holds []Hold) {
	var claims []*legacy.Row
	all := slices.Clone(agents)
	for _, row := range goal.Listing.Rows {
		if owner := row.Fields.Text("claimed_by"); owner != "" && !row.Archived && !row.Done && !slices.Contains(agents, owner) {
			claims, all = append(claims, row), append(all, owner)
		}
	}
	slices.Sort(all)
	flags := strings.Join(slices.Compact(all), " --registered-agent ")
	for _, row := range claims {
		holds = append(holds, Hold{Code: "claim_owner_not_registered", Record: row.TodoID,
			Detail: fmt.Sprintf("%s claimed it and is not an agent of the Goal: loopx configure-goal --goal-id %s --registered-agent %s --execute",
				row.Fields.Text("claimed_by"), goal.Files.Goal, flags)})
	}
	return holds
}

// ModeMeans says what a change of mode is for the agents, nothing where there is none.
func ModeMeans(m *manifest.Mode) []string {
	if m == nil {
		return nil
	}
	means := map[string]string{
		softClaim: "claims are kept, and nobody can take a lease any more",
		hardLease: "claims are kept, and an agent must take the lease of a claimed Todo before it changes or completes it",
	}
	return []string{"after the promotion agents hand over work in mode " + m.To + " and no longer in mode " + m.From + ": " + means[m.To]}
}

// SuggestMode is the mode to ask for when a Goal leaves these files, empty where it can keep its own: with
// leases if agents took any, as they are used to.
func SuggestMode(files legacy.Files) string {
	current, known := legacy.Parse(files.State).HandoffMode(legacy.Later)
	switch {
	case !known || current != modeLegacy:
		return ""
	case slices.ContainsFunc(files.Leases, func(e legacy.LeaseEntry) bool { return strings.HasPrefix(e.Name, "todo_") }):
		return hardLease
	}
	return softClaim
}
