package evidence

// checklistSchema is the schema of checklist.json. Older bundles lack that file.
const checklistSchema = "loopx_migrate_checklist_v1"

// Checklist says which evidence a promotion had.
type Checklist struct {
	SchemaVersion string          `json:"schema_version"` // set by Contents.Files
	Items         []ChecklistItem `json:"items"`
}

// ChecklistItem is the state of one kind of evidence.
type ChecklistItem struct {
	// Evidence is "rehearsal", "comparison", "loopx_check", "qualification" or "soak".
	Evidence string `json:"evidence"`
	// State is "passed", "failed" or "missing". In a bundle it is "not_included" if the promotion used a result that
	// the bundle lacks. In a preview it is "scheduled" if the check runs during the move.
	State  string `json:"state"`
	Detail string `json:"detail"`
	// Unused is set for a result that is only attached to a bundle, and says that the promotion did not use it.
	Unused string `json:"unused,omitempty"`
}

// Cells returns the item's name, state and details for people.
func (i ChecklistItem) Cells() []string {
	name := i.Evidence
	if name == "loopx_check" {
		name = "LoopX's check"
	}
	state := i.State
	switch state {
	case "not_included":
		state = "used, not included"
	case "scheduled":
		state = "runs during the move"
	}
	if i.Unused != "" {
		return []string{name + " (attached)", state, i.Unused + "; " + i.Detail}
	}
	return []string{name, state, i.Detail}
}
