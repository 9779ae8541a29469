package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Reader is one of the ways in which agents read a Goal.
type Reader string

// The readers. Their values end the names of a rehearsal's checks.
const (
	TodoList Reader = "todo_list"
	Status   Reader = "status"
	Quota    Reader = "quota"
	Leases   Reader = "leases"
)

// Readers are all readers, in the order in which they are asked. Quota comes last, because it
// appends to the Goal's event log, which status counts.
var Readers = []Reader{TodoList, Leases, Status, Quota}

// Question is one command of a reader.
type Question struct {
	Reader  Reader
	Command []string
}

// Filtered reports whether the question lists only some Todos.
func (q Question) Filtered() bool { return q.Reader == TodoList && len(q.Command) > 2 }

// sampleSize is how many archived Todos and ended leases are asked for: each takes a command of its own.
const sampleSize = 3

// Questions returns the read commands to try for a head and its agents. left describes what sampling left out.
func Questions(projection authority.Canonical, agents []string) (all []Question, left []string) {
	h := head.Of(projection)
	ask := func(r Reader, command ...string) { all = append(all, Question{r, command}) }
	list := func(filters ...string) { ask(TodoList, append([]string{"todo", "list"}, filters...)...) }
	sample := func(ids []string, what string) []string {
		if len(ids) <= sampleSize {
			return ids
		}
		left = append(left, fmt.Sprintf("%d of %d %s", len(ids)-sampleSize, len(ids), what))
		return []string{ids[0], ids[len(ids)/2], ids[len(ids)-1]}
	}

	var archived, statuses, active, ended, unleased []string
	for _, todo := range h.Todos {
		m := canonical.MapOf(todo.Text)
		if m.Text("archive_state") == "archive" {
			archived = append(archived, todo.TodoID)
			continue // an import from Markdown leaves its lease behind, as LoopX's own does
		}
		if status := m.Text("status"); status != "open" && !slices.Contains(statuses, status) {
			statuses = append(statuses, status)
		}
		if lease := h.Leases.Of(todo.TodoID); lease.Text("status") == "active" {
			active = append(active, todo.TodoID)
		} else if len(lease) > 0 {
			ended = append(ended, todo.TodoID)
		} else {
			unleased = append(unleased, todo.TodoID)
		}
	}
	list()
	list("--role=user")
	list("--role=agent", "--status=open", "--limit=3")
	for _, status := range slices.Sorted(slices.Values(statuses)) {
		list("--status=" + status)
	}
	for _, agent := range agents {
		list("--agent-id=" + agent)
	}
	for _, id := range sample(archived, "archived Todos") {
		list("--todo-id=" + id)
	}
	leases := append(active, sample(ended, "ended leases")...)
	if len(leases) == 0 && len(unleased) > 0 { // the absence of a lease is compared too
		leases = unleased[:1]
	}
	for _, id := range leases {
		ask(Leases, "task-lease", "inspect", "--todo-id="+id)
	}
	ask(Status, "status")
	for _, agent := range agents {
		ask(Quota, "quota", "should-run", "--agent-id="+agent)
	}
	if len(agents) == 0 {
		ask(Quota, "quota", "should-run")
	}
	return all, left
}

// Pair names two copies whose answers have to agree, by their index.
type Pair struct {
	Want, Got int
	Across    Across
	// MayBeHealedByMove and HasRepeatedSection are the results of those functions for a source in Markdown.
	MayBeHealedByMove, HasRepeatedSection bool
	// Archived has the ids of the Goal's archived Todos.
	Archived []string
	// WithoutRole is the result of [FindArchivedWithoutRole] for a source in Markdown.
	WithoutRole []string
	// BoundTodo is the Todo to which the Markdown files bind Next Action, or "".
	BoundTodo string
	// Reclassified has the ids of [markdown.Goal.Reclassifications] for a source in Markdown.
	Reclassified []string
}

// Ask runs a question on the copies that the pairs name, and returns one Comparison for each pair.
//
// Answers depend on the clock: a lease ends, a monitor falls due. So after a difference all copies
// are asked again. Some texts also depend on a copy's path, which a control measures.
func Ask(ctx context.Context, q Question, copies []Driver, pairs []Pair, duplicate Duplicator) ([]Comparison, error) {
	answers, err := askCopies(ctx, q, copies, pairs)
	if err != nil {
		return nil, err
	}
	found := comparePairs(q.Reader, answers, pairs)
	excuseUnhealthyArchives(ctx, q.Reader, copies, pairs, answers, found)
	if !slices.ContainsFunc(found, func(c Comparison) bool { return len(c.Differences) > 0 }) {
		return found, nil
	}
	ticked := time.After(clockTick)
	// The controls come between the two rounds. A text that both rounds share has not changed with time meanwhile.
	controls := askControls(ctx, q, pairs, found, duplicate)
	select {
	case <-ticked:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if answers, err = askCopies(ctx, q, copies, pairs); err != nil {
		return nil, err
	}
	again := comparePairs(q.Reader, answers, pairs)
	for i, p := range pairs {
		found[i].dropClockDifferences(again[i])
		if control, isAsked := controls[p.Want]; isAsked {
			found[i].dropPathDependentTexts(q.Reader, answers[p.Want], control)
		}
		if p.Across.HasMarkdown() {
			found[i].classifyChanges(q.Reader, answers[p.Want], answers[p.Got])
		}
	}
	return found, nil
}

func askCopies(ctx context.Context, q Question, copies []Driver, pairs []Pair) ([]answer, error) {
	answers := make([]answer, len(copies))
	failures, slots := make([]error, len(copies)), make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))
	var group sync.WaitGroup
	for i, d := range copies {
		if !slices.ContainsFunc(pairs, func(p Pair) bool { return p.Want == i || p.Got == i }) {
			continue
		}
		slots <- struct{}{}
		group.Go(func() {
			answers[i], failures[i] = d.askQuestion(ctx, q)
			<-slots
		})
	}
	group.Wait()
	return answers, cmp.Or(failures...)
}

func comparePairs(reader Reader, answers []answer, pairs []Pair) []Comparison {
	found := make([]Comparison, len(pairs))
	for i, p := range pairs {
		if p.hidesRowWithoutRole(answers[p.Want], answers[p.Got]) {
			found[i] = Comparison{Excepted: []string{exceptNoRole}}
			continue
		}
		found[i] = compareAnswers(reader, p.Across, answers[p.Want], answers[p.Got])
		found[i].AdviceMayDiffer = answers[p.Want].partial || p.BoundTodo != "" || len(p.Reclassified) > 0
		if p.MayBeHealedByMove {
			found[i].dropBetterHealth(reader, p, answers[p.Want], answers[p.Got])
		}
		if p.Across == FromMarkdown {
			found[i].excuseInferredClasses(p.Reclassified)
		}
		found[i].withdrawExcuses(p, answers[p.Want], answers[p.Got])
		if p.Across.HasMarkdown() && p.BoundTodo != "" {
			found[i].excuseBinding(reader, p.BoundTodo)
		}
	}
	return found
}

// askQuestion runs a question on this copy. A crash or a usage message counts as a refusal, because a release may
// lack a flag, and then fails alike on every copy.
func (d Driver) askQuestion(ctx context.Context, q Question) (answer, error) {
	reply, err := d.run(ctx, q.Command...)
	if run, is := errors.AsType[*loopx.RunError](err); is && run.Unreadable {
		return answer{value: map[string]any{"ok": false, "error": run.Err.Error()}, refusal: run.Err.Error()}, nil
	}
	if err != nil {
		return answer{}, err
	}
	a, err := decodeAnswer(reply.Text, d.withoutPaths)
	if reply.Message != nil { // status and quota also say "ok": false of a Goal that needs attention
		a.refusal = d.Refusal(reply)
	}
	return a, err
}
