package rehearsal

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// preparedEdits has the prepared arguments of each operation, by its id. The arms share it, because they must all get
// the same request, and only the control knows what its Markdown files leave unwritten.
type preparedEdits = sync.Map

// prepareArguments returns an operation's arguments as LoopX's commands would pass them to a store. Package
// coordination stores what it is given, and must go on doing so for requests that were stored earlier.
func (h *workloadRunner) prepareArguments(ctx context.Context, o Operation) (json.RawMessage, error) {
	if o.Verb != coordination.CreateTodo && o.Verb != coordination.UpdateTodo || len(o.With) == 0 {
		return o.With, nil
	}
	if with, isPrepared := h.prepared.Load(o.ID); isPrepared {
		return with.([]byte), nil
	}
	now, err := h.store.Load(ctx)
	if err != nil {
		return nil, err
	}
	with, err := canonical.Append(nil, o.With)
	if err != nil {
		return nil, err
	}
	if state := head.Of(now.Projection); state.Members.Text("schema_version") == head.Schema {
		with = prepareEdit(o, canonical.MapOf(with), state)
	}
	first, _ := h.prepared.LoadOrStore(o.ID, with) // after the control has failed, any arm can be the first
	return first.([]byte), nil
}

// todoEdit is what one operation sets and clears in a Todo.
type todoEdit struct {
	todo  canonical.Map // before the operation; empty for a new one
	set   canonical.Map
	clear []string
}

// prepareEdit normalizes the values that an operation sets, and adds the fields that follow from them. What LoopX would
// refuse stays as it is, for the arms to refuse or store.
func prepareEdit(o Operation, with canonical.Map, state head.Head) []byte {
	e := todoEdit{
		todo:  state.Todos.Of(o.TodoID),
		set:   canonical.MapOf(with["set"]),
		clear: canonical.Texts(with["clear"]),
	}
	for key, value := range e.set {
		if normal := markdown.NormalizeField(key, value); normal != nil {
			e.set[key] = normal
		}
	}
	e.deriveWording()
	// Markdown infers an unwritten class at each read, while an import has stored the one of the old text.
	if e.todo["task_class"] == nil && (e.changes("text") || e.changes("action_kind")) {
		e.clearUnlessChanged("task_class")
	}
	if len(e.set) > 0 {
		with["set"] = e.set.Spell()
	}
	if o.Verb == coordination.UpdateTodo {
		with["clear"] = canonical.ListOfTexts(e.clear)
	}
	return with.Spell()
}

func (e *todoEdit) changes(key string) bool {
	return e.set[key] != nil || slices.Contains(e.clear, key)
}

func (e *todoEdit) clearUnlessChanged(key string) {
	if !e.changes(key) {
		e.clear = append(e.clear, key)
	}
}

// deriveWording makes the text, the priority and the title agree, by the rules of LoopX 1.2.0.
func (e *todoEdit) deriveWording() {
	if !e.changes("text") && !e.changes("priority") {
		return
	}
	text, isValid := e.textWithPriority()
	if !isValid {
		return
	}
	e.set.SetText("text", text)
	priority, title := markdown.Priority(markdown.Later, text)
	if priority == "" {
		e.clearUnlessChanged("priority")
		e.clearUnlessChanged("title")
		return
	}
	if !slices.Contains(e.clear, "priority") {
		e.set.SetText("priority", priority)
	}
	if !e.changes("title") {
		e.set.SetText("title", title)
	}
}

var priorities = []string{"P0", "P1", "P2", "P3", "P4"}

// textWithPriority returns the Todo's new text, which begins with its priority. A text without one keeps the Todo's. It
// is invalid if the text is empty, or if the priority is unknown or contradicts a new text.
func (e *todoEdit) textWithPriority() (text string, isValid bool) {
	priority, title := splitPriority(e.todo.Text("text"))
	if stored := e.todo.Text("priority"); stored != "" {
		priority, _ = splitPriority("[" + stored + "] title")
	}
	inNewText := ""
	if e.changes("text") {
		inNewText, title = splitPriority(e.set.Text("text"))
	}
	switch {
	case e.changes("priority"):
		priority = strings.ToUpper(strings.TrimSpace(e.set.Text("priority")))
		isUnknown := e.set["priority"] != nil && !slices.Contains(priorities, priority)
		if isUnknown || inNewText != "" && inNewText != priority {
			return "", false
		}
	case inNewText != "":
		priority = inNewText
	}
	if priority == "" {
		return title, title != ""
	}
	return "[" + priority + "] " + title, strings.TrimSpace(title) != ""
}

// splitPriority splits a text such as "[P1-urgent] Paint" into "P1" and "Paint".
func splitPriority(text string) (priority, title string) {
	label, title := markdown.Priority(markdown.Later, text)
	if label == "" {
		return "", text
	}
	return label[:len("P1")], title
}
