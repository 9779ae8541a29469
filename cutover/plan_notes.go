package cutover

import (
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// findingNotes are the preview's notes for harmless findings in Markdown files. They name no Todo,
// so that a preview of many Goals can show each note once; inspect lists the details.
var findingNotes = map[string]Note{
	legacy.CodeTextOver500:   {"Texts", "long texts move in full; LoopX shows 500 characters"},
	legacy.CodeTodoIDMissing: {"Todo ids", "rows without an id keep the one that LoopX derives"},
	legacy.CodeLeaseExpired:  {"Leases", "some expired without release; stop their agents too"},
}

// clonesNote is shown if git tracks the state file. If several clones of the repository each migrated the
// Goal, each would get a separate Goal.
var clonesNote = Note{"git", "clones stop sharing the Goal: migrate one; invite and join the rest"}

// previewNotesOnMarkdown returns a preview's notes about Markdown files: findings that do not block
// the migration.
func previewNotesOnMarkdown(g *side.Goal, goal *legacy.Goal) (notes []Note) {
	for _, f := range goal.Findings {
		if f.Code == legacy.CodeRowsUnlisted {
			notes = append(notes, Note{"Not migrated", f.Detail})
		}
		if f.Code == "box_contradicts_status" {
			notes = append(notes, Note{"Box", f.TodoID + " in line " + strconv.Itoa(f.Line) + ": " + f.Detail})
		}
		if note, worth := findingNotes[f.Code]; worth && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	for _, h := range side.Irreplaceable(g) {
		notes = append(notes, Note{"Warning", h.Detail + ", so LoopX will not update it and a rollback may be refused. " + reason.Of(h.Code).Remedy})
	}
	return append(notes, previewNotesOnCopies(goal)...)
}

// retiredModeNote is for a store in the handoff mode legacy, which LoopX's own promotion can preserve.
func retiredModeNote(goal string, unregistered []string) Note {
	command := func(verb string, flags ...string) string {
		return "`" + screen.Shell(append([]string{"loopx", "handoff-mode", verb, "--goal-id=" + goal, "--plan=mode.json"}, flags...)) + "`"
	}
	registrations := ""
	for _, agent := range unregistered { // LoopX keeps the mode while such an agent has a claim
		registrations += "`" + screen.Shell([]string{"loopx", "register-agent", "--goal-id=" + goal, "--agent-id=" + agent, "--execute"}) + "`, "
	}
	return Note{"Handoff", "the mode stays legacy, in which LoopX 2 refuses claims. To change it, run " + registrations + command("plan-migration", "--mode=hard_lease") +
		", and then " + command("migrate", "--plan-sha256=DIGEST", "--execute") + " with the digest that it prints"}
}

// findUnregisteredClaimants returns the agents that have claimed an open Todo, but are not registered.
func findUnregisteredClaimants(projection authority.Canonical, registered []string) (agents []string) {
	for text := range canonical.Elements(canonical.Member(projection, "todos")) {
		todo := canonical.MapOf(text)
		if agent := todo.Text("claimed_by"); agent != "" && string(todo["done"]) != "true" && !slices.Contains(registered, agent) {
			agents = append(agents, agent)
		}
	}
	slices.Sort(agents)
	return slices.Compact(agents)
}
