package rehearsal

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// DefaultOperations is the default length of the built-in workload.
const DefaultOperations = 200

// syntheticTodoPrefix begins the id of each Todo that a rehearsal creates.
const syntheticTodoPrefix = "todo_rehearsal_"

// The agents of the built-in workload. agentOwner may transfer the claims of the others.
const (
	agentSouth = "agent-south"
	agentNorth = "agent-north"
	agentOwner = "agent-owner"
)

// BuiltIn generates the built-in workload for a head. In each cycle, Todos are created, leased, taken over,
// transferred, completed, superseded and archived; an existing Todo is updated; and operations are retried
// with the same and with conflicting content. On a projection head, the workload leaves no active lease.
func BuiltIn(projection authority.Canonical, operations int, begins time.Time) Workload {
	b := workloadBuilder{w: Workload{
		Name:      "turnover",
		Origin:    builtInOrigin,
		Begins:    begins.UTC().Truncate(time.Second),
		Delegates: []string{agentOwner},
	}}
	h := head.Of(projection)
	b.coordinationHead = h.Members.Text("schema_version") != head.Schema
	unfit := findTodosWithUnfitRules(projection)
	for _, r := range h.Todos {
		todo := canonical.MapOf(r.Text)
		lease := h.Leases.Of(r.TodoID)
		free := todo.Text("status") == "open" && todo.Text("claimed_by") == "" && lease.Text("status") != "active"
		if free && todo.Text("role") == "agent" && todo.Text("archive_state") == "active" && !unfit[r.TodoID] {
			b.existing = append(b.existing, r.TodoID)
		}
	}
	for cycle := 1; len(b.w.Operations) < operations; cycle++ {
		b.addTodoLifecycle(fmt.Sprintf(syntheticTodoPrefix+"%04d", cycle), cycle)
	}
	return b.w
}

// findTodosWithUnfitRules returns the unfinished Todos with a value that Markdown would omit, such as a scope. A lease
// takes its Todo's scopes, so it would differ on the legacy arm.
func findTodosWithUnfitRules(projection authority.Canonical) map[string]bool {
	if canonical.MapOf(projection).Text("schema_version") != head.Schema {
		return nil
	}
	unfit := map[string]bool{}
	_, findings := markdown.Fit(nil, projection, nil)
	for _, f := range findings {
		if f.Weight == markdown.Blocking && f.Code != reason.ValidationMissing { // no command was given to Fit
			unfit[f.TodoID] = true
		}
	}
	return unfit
}

type workloadBuilder struct {
	w                Workload
	existing         []string
	coordinationHead bool // a coordination head's Todos have different fields
}

func (b *workloadBuilder) addOperation(o Operation) string {
	o.ID = fmt.Sprintf("rehearsal-%06d", len(b.w.Operations)+1)
	b.w.Operations = append(b.w.Operations, o)
	return o.ID
}

// addCommand adds an agent's command and returns its operation id. with is the JSON of the command's other
// fields, without braces.
func (b *workloadBuilder) addCommand(agent string, verb Verb, todo, with string) string {
	o := Operation{Verb: verb, Agent: agent, TodoID: todo}
	if with != "" {
		o.With = json.RawMessage("{" + with + "}")
	}
	return b.addOperation(o)
}

func (b *workloadBuilder) addClaim(agent, todo string) string {
	return b.addCommand(agent, coordination.ClaimWork, todo, `"lease_ttl_seconds":600`)
}

func (b *workloadBuilder) addCreate(todo, members string) {
	set := `"text":"[P2] Rehearse ` + todo + `",` + members
	if b.coordinationHead {
		set = `"repository":"git:example.org/rehearsal","code_revision":"rehearsal",` +
			`"eligibility":{"allowed_agent_ids":["` + agentNorth + `","` + agentSouth + `"],` +
			`"authorization_projection_digest":"sha256:` + strings.Repeat("0", 64) + `",` +
			`"authorization_projection_revision":1,` +
			`"dependencies_satisfied":true,"dependency_revision":1,"gate_revision":1,"gates_open":true}`
	}
	b.addCommand(agentOwner, coordination.CreateTodo, todo, `"set":{`+set+`}`)
}

// addTransfer adds a command that gives a claim to another agent. A coordination head has no claims without
// a lease, so there the command only removes the current claim.
func (b *workloadBuilder) addTransfer(todo, to string) {
	with := `"reason_code":"agent_absent"`
	if !b.coordinationHead {
		with += `,"new_owner":"` + to + `"`
	}
	b.addCommand(agentOwner, coordination.OverrideClaim, todo, with)
}

func (b *workloadBuilder) addNote(agent, todo, text string) {
	b.addCommand(agent, coordination.UpdateTodo, todo, `"set":{"note":"`+text+`"}`)
}

// addTodoLifecycle adds the operations for the whole life of a Todo and its successor. They are one minute apart.
func (b *workloadBuilder) addTodoLifecycle(id string, n int) {
	next, gate, watch := id+"_next", id+"_gate", id+"_watch"
	const work = `"role":"agent","task_class":"advancement_task"`
	b.addCreate(id, work+`,"required_write_scopes":["rehearsal/`+id+`/**"]`)
	claimed := b.addClaim(agentSouth, id)
	b.addClaim(agentNorth, id) // refused: another agent has claimed it
	b.addNote(agentSouth, id, fmt.Sprintf("turn %d began", n))
	b.addCommand(agentSouth, coordination.RenewWork, id, `"lease_ttl_seconds":90`)
	b.addOperation(Operation{Verb: Replay, Of: claimed})
	b.addCommand(agentNorth, coordination.ReclaimWork, id, `"lease_ttl_seconds":3600`) // the lease has expired
	// Refused: this is the previous holder.
	b.addCommand(agentSouth, coordination.RenewWork, id, `"lease_ttl_seconds":600`)
	b.addTransfer(id, agentSouth)
	b.addClaim(agentSouth, id)
	b.addOperation(Operation{Verb: ContentConflict, Of: claimed})
	b.addOperation(Operation{Verb: RevisionConflict})
	b.addCommand(agentSouth, coordination.CompleteWork, id, `"successor_todo_ids":["`+next+`"]`)
	b.addCreate(gate, `"role":"user","task_class":"user_gate","unblocks_todo_id":"`+next+`"`)
	b.addCreate(watch, `"role":"agent","task_class":"continuous_monitor","target_key":"crane","cadence":"2h",`+
		`"resume_when":"todo_done:`+gate+`"`)
	b.addClaim(agentNorth, watch) // the Todo is waiting for the gate
	b.addCommand(agentOwner, coordination.CompleteWork, gate, `"no_followup":true`)
	b.addClaim(agentNorth, next)
	b.addCommand(agentNorth, coordination.SupersedeTodo, next, `"superseded_by":"`+watch+`"`)
	b.addCommand(agentNorth, coordination.ArchiveTodo, id, "")
	b.addOperation(Operation{Verb: Lag, Rows: 50, Page: 7})
	if len(b.existing) == 0 {
		return
	}
	old := b.existing[n%len(b.existing)]
	b.addClaim(agentNorth, old)
	b.addNote(agentNorth, old, fmt.Sprintf("looked at in turn %d", n))
	b.addCommand(agentNorth, coordination.ReleaseWork, old, "")
}

// Recorded returns a workload that commits the content of a history's last transactions again, in order. It
// leaves the head's content as it was.
func Recorded(ctx context.Context, from authority.Reader, transactions int, begins time.Time) (Workload, error) {
	if from == nil {
		return Workload{}, omittedError("Recorded", "a store")
	}
	w := Workload{Name: "recorded", Origin: "recorded", Begins: begins.UTC().Truncate(time.Second)}
	now, err := from.Load(ctx)
	first := now.Cursor - min(now.Cursor, authority.Cursor(transactions)) + 1
	for cursor := first; cursor <= now.Cursor; cursor++ {
		w.Operations = append(w.Operations, Operation{
			ID:     "recorded-" + cursor.String(),
			Verb:   CommitAgain,
			Cursor: cursor,
		})
	}
	return w, err
}
