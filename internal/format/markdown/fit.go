package markdown

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Fit returns a head without the values that a store takes and Markdown cannot hold, and a finding for each. It looks
// for validation commands in known, and in the rows of the state file.
//
// The white space of prose is collapsed. Any other value is omitted and never altered, since a script that fails on two
// lines can pass on one. The finding for an omitted value is blocking unless its Todo is finished, or it is a
// resume condition of a later LoopX.
func Fit(state []byte, projection authority.Canonical, known []Validation) (authority.Canonical, []Finding) {
	f := newFitter(state, known)
	fitted := f.fitHead(projection)
	return fitted, f.findings
}

// proseFields are read by people and agents, and never run or matched.
var proseFields = map[string]bool{"note": true, "evidence": true, "reason": true}

// Where the original of a changed value stays.
const (
	inRetainedArchive = "the retained archive keeps the original"
	inDeclarationFile = "its file in todo-validation-declarations keeps the original"
)

type fitter struct {
	known      map[string]Validation
	relabelled []Validation // the commands whose labels were collapsed, and which have new digests
	findings   []Finding
}

func newFitter(state []byte, known []Validation) *fitter {
	if listing, err := Parse(state).Read(Later); err == nil {
		known = append(validationsOf(listing.Rows), known...)
	}
	return &fitter{known: indexByDigest(known)}
}

func (f *fitter) fitHead(projection authority.Canonical) authority.Canonical {
	h := head.Of(projection)
	for i, record := range h.Todos {
		before := len(f.findings)
		todo := canonical.MapOf(record.Text)
		f.fitText(todo)
		f.fitMetadata(todo)
		f.fitValidation(todo)
		if len(f.findings) > before {
			h.Todos[i].Text = todo.Spell()
		}
	}
	return h.Spell()
}

// fitText also removes a priority or title that the text contradicts, since a row has only the text.
func (f *fitter) fitText(todo canonical.Map) {
	text := collapseSpaces(todo.Text("text"))
	switch {
	case text == "":
		text = todo.Text("todo_id") // LoopX does not read a row without a text
		f.reportOmitted(todo, reason.TextNotExpressible, "text", inRetainedArchive)
	case text != todo.Text("text"):
		f.reportCollapsed(todo, reason.TextNotExpressible, "text", inRetainedArchive)
	}
	todo.SetText("text", text)
	priority, title := Priority(Later, text)
	if contradicts(todo["priority"], priority) {
		f.reportOmitted(todo, reason.FieldNotExpressible, "priority", inRetainedArchive)
		delete(todo, "priority")
	}
	if !contradicts(todo["title"], title) {
		return
	}
	if collapseSpaces(todo.Text("title")) == title {
		f.reportCollapsed(todo, reason.FieldNotExpressible, "title", inRetainedArchive)
	} else {
		f.reportOmitted(todo, reason.FieldNotExpressible, "title", inRetainedArchive)
	}
	delete(todo, "title")
}

func contradicts(stored []byte, implied string) bool {
	return !head.Absent(stored) && !bytes.Equal(stored, readText(implied))
}

func (f *fitter) fitMetadata(todo canonical.Map) {
	for _, field := range fields {
		value := todo[field.key]
		identifiesRow := field.key == "todo_id" || field.key == "status" || field.key == "role"
		if field.private || identifiesRow || field.holds(value) {
			continue
		}
		if field.key == resumeKey && hasLaterCondition(todo) && isUnfinished(todo) {
			f.findings = append(f.findings, newOmittedConditionFinding(todo))
			delete(todo, resumeKey)
			continue
		}
		if proseFields[field.key] && canonical.Kind(value) == canonical.String {
			f.reportCollapsed(todo, reason.FieldNotExpressible, field.key, inRetainedArchive)
			todo[field.key] = orNull(collapseSpaces(canonical.Text(value)))
			continue
		}
		f.reportOmitted(todo, reason.FieldNotExpressible, field.key, inRetainedArchive)
		delete(todo, field.key)
	}
}

// holds reports whether a row can have this value of the field.
func (f *field) holds(value []byte) bool {
	if head.Absent(value) {
		return true
	}
	_, ok := f.encodeToken(value)
	return ok
}

func (f *fitter) fitValidation(todo canonical.Map) {
	v, missing := findDeclaration(todo, f.known)
	switch unfit := v.findUnfitKey(); {
	case missing != nil:
		const original = "only the host that added it has the original"
		f.reportOmitted(todo, reason.ValidationMissing, validationDigestKey, original)
	case unfit != "":
		f.reportOmitted(todo, reason.FieldNotExpressible, unfit, inDeclarationFile)
	case v.Label != collapseSpaces(v.Label):
		f.reportCollapsed(todo, reason.FieldNotExpressible, "validation_label", inDeclarationFile)
		v.Label = collapseSpaces(v.Label)
		f.relabelled = append(f.relabelled, v)
		todo.SetText(validationDigestKey, v.Digest())
		return
	default:
		return
	}
	delete(todo, "completion_validation_required")
	delete(todo, validationDigestKey)
}

// findUnfitKey returns the key of a part that is run and that no row can have, or "".
func (v Validation) findUnfitKey() string {
	for _, key := range []string{"validation_command", "validation_command_argv", "validation_timeout_seconds"} {
		if !fieldOf(Later, key).holds(orNull(v.field(key))) {
			return key
		}
	}
	return ""
}

func (f *fitter) reportCollapsed(todo canonical.Map, code, key, original string) {
	f.findings = append(f.findings, Finding{
		Code: code, Weight: Acceptable, TodoID: todo.Text("todo_id"), Key: key,
		Detail: "Markdown cannot hold this white space: it is collapsed, and " + original,
	})
}

func (f *fitter) reportOmitted(todo canonical.Map, code, key, original string) {
	cause := "Markdown cannot hold this value"
	if code == reason.ValidationMissing {
		cause = "this host lacks the validation command"
	}
	found := Finding{Code: code, Weight: Blocking, TodoID: todo.Text("todo_id"), Key: key}
	found.Detail = cause + " of an unfinished Todo"
	if isFinished(todo) {
		found.Weight = Acceptable
		found.Detail = cause + " of a finished Todo: it is omitted, and " + original
	}
	f.findings = append(f.findings, found)
}
