package rehearsal

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// markdownFit is how the rendered arm differs from the source's head, which the other arms keep. It is zero if there
// is no such arm.
type markdownFit struct {
	validations []markdown.Validation
	// values are the values of Todos that were collapsed or omitted.
	values []markdown.Finding
	// members are the members of the head that Markdown has no place for, such as an acceptance contract.
	members []string
	// fields are the fields that no row has, such as a Todo's creator.
	fields []string
	// stateFile replaces the source's, if the arm could not have its prose.
	stateFile []byte
}

// newMarkdownFit sorts the findings of a rendering.
func newMarkdownFit(findings []markdown.Finding, validations []markdown.Validation) markdownFit {
	fit := markdownFit{validations: validations}
	for _, f := range findings {
		switch {
		case reason.Of(f.Code).OfValue:
			fit.values = append(fit.values, f)
		case f.Code != markdown.CodeFieldNotHeld:
		case f.TodoID == "":
			fit.members = append(fit.members, f.Key)
		case !slices.Contains(fit.fields, f.Key):
			fit.fields = append(fit.fields, f.Key)
		}
	}
	return fit
}

// changesAnswers reports whether LoopX may answer differently for what was fitted.
func (fit markdownFit) changesAnswers() bool {
	return len(fit.values) > 0 || len(fit.members) > 0 || fit.stateFile != nil
}

// fitToMarkdown gives a copy of a store the values and the prose of the rendered arm.
func (t *trial) fitToMarkdown(ctx context.Context) error {
	if state := t.run.fit.stateFile; state != nil {
		if err := t.at.writeFiles(markdown.Returned{State: state}); err != nil {
			return err
		}
	}
	return t.commitHead(ctx, "fitted", t.run.fit.apply)
}

// apply returns a store's head with the values of the rendered arm.
func (fit markdownFit) apply(projection authority.Canonical) authority.Canonical {
	if !fit.changesAnswers() {
		return projection
	}
	fitted, _ := markdown.Fit(nil, projection, fit.validations)
	state := head.Of(fitted)
	for _, member := range fit.members {
		delete(state.Members, member)
	}
	for i, record := range state.Todos { // a revision history must not outlive its validation command
		todo := canonical.MapOf(record.Text)
		maps.DeleteFunc(todo, func(field string, _ []byte) bool { return slices.Contains(fit.fields, field) })
		state.Todos[i].Text = todo.Spell()
	}
	return state.Spell()
}

// findChangedFields returns, by Todo, the fields of a store's head that apply changes.
func (fit markdownFit) findChangedFields(projection authority.Canonical) map[string][]string {
	changed := map[string][]string{}
	stored := head.Of(markdown.Compatible(projection))
	for _, record := range head.Of(markdown.Compatible(fit.apply(projection))).Todos {
		before, after := stored.Todos.Of(record.TodoID), canonical.MapOf(record.Text)
		either := maps.Clone(before)
		maps.Copy(either, after)
		for field := range either {
			if !bytes.Equal(before[field], after[field]) {
				changed[record.TodoID] = append(changed[record.TodoID], field)
			}
		}
	}
	return changed
}

// findDecisiveValue returns the name of a fitted value that can change the outcome of an operation on a Todo, or "".
func (fit markdownFit) findDecisiveValue(todo string) string {
	for _, f := range fit.values {
		if f.TodoID == todo && !slices.Contains(remarkFields, f.Key) {
			return f.Key
		}
	}
	return ""
}

// remarkFields are prose from which nothing is derived.
var remarkFields = []string{"note", "evidence", "reason", "validation_label"}

// noteFittedValues lists what the rendered arm does not have as the stores do.
func (r *run) noteFittedValues() {
	if r.fit.stateFile != nil {
		r.noteUnchecked(notchecked.FittedValue("prose"),
			"the state file is missing or damaged, or has lines that would cost agents their turns in Markdown")
	}
	for _, member := range r.fit.members {
		r.noteUnchecked(notchecked.FittedValue(member), "Markdown has no place for it, so that arm lacks it")
	}
	for _, f := range r.fit.values {
		r.noteUnchecked(notchecked.FittedValue(f.TodoID+"."+f.Key), explainFittedValue(f))
	}
	if len(r.fit.fields) > 0 {
		r.noteUnchecked(notchecked.StoreOnlyFields(r.fit.fields), "Markdown has no place for these fields")
	}
}

func explainFittedValue(f markdown.Finding) string {
	why := "Markdown cannot hold it, so that arm lacks it"
	switch {
	case f.Code == reason.ValidationMissing:
		why = "this host lacks the validation command, so that arm lacks it"
	case f.Key == "text" || slices.Contains(remarkFields, f.Key):
		why = "Markdown cannot hold its white space, so it was compared with that collapsed"
	}
	if f.Weight == markdown.Blocking {
		why += "; the Todo is unfinished, so an export would be refused"
	}
	return why
}
