package check

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// answer is what LoopX printed, decoded.
type answer struct {
	value   any
	refusal string
	partial bool // LoopX says that it counted only some Todos
}

func (a answer) valueAt(names ...string) any {
	value := a.value
	for _, name := range names {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return value
}

func decodeAnswer(text []byte, clean func(string) string) (a answer, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&a.value); err != nil {
		return a, err
	}
	var visit func(key string, value any) any
	visit = func(key string, value any) any {
		switch v := value.(type) {
		case string:
			return clean(v)
		case []any:
			for i := range v {
				v[i] = visit(key, v[i])
			}
		case map[string]any:
			a.partial = a.partial || key == "work_counts" && v["complete"] == false
			for name := range v {
				v[name] = visit(name, v[name])
			}
		}
		return value
	}
	a.value = visit("", a.value)
	return a, nil
}

// Comparison is how two answers to one question differ.
type Comparison struct {
	Differences []Difference
	// ExcusedChanges are the differences that an exception allows, but of which an operator has to know.
	ExcusedChanges []Difference
	// Excepted lists the reasons for the differences that were allowed.
	Excepted []string
	// Refusal is set if LoopX refused alike on both copies, so that nothing was compared.
	Refusal string
	// ControlError says why a control could not be asked, so that nothing was excused as depending on the path.
	ControlError error
	// AdviceMayDiffer is set if a sound LoopX may advise differently: for a long list, a binding or a new task class.
	AdviceMayDiffer bool
}

// Difference is a JSON member in which two answers differ.
type Difference struct {
	Field, TodoID string
	// Want and Got contain no Todo text: each is LoopX's refusal, or the value as formatted by jsondiff.Shareable.
	Want, Got string
	// WantText and GotText are the values themselves, for the terminal only. They are "" for a refusal.
	WantText, GotText string
	Change            Change

	member                string           // Field without list indexes
	wantDigest, gotDigest authority.Digest // of the whole values, which the texts above only describe
	isRefusal             bool
	mayDependOnPath       bool
}

func (c *Comparison) noteException(reason string) {
	if !slices.Contains(c.Excepted, reason) {
		c.Excepted = append(c.Excepted, reason)
	}
}

// memberPath is the position of a JSON member in an answer.
type memberPath struct {
	names []string // the keys that lead to it
	field string   // the path for display, with list indexes
	todo  string   // the Todo that it belongs to
}

// absent stands for a member that one answer lacks.
type absent struct{}

type comparer struct {
	Comparison
	reader  Reader
	across  Across
	partial bool
}

func compareAnswers(reader Reader, across Across, want, got answer) Comparison {
	switch {
	case across == WithoutStateFile && got.hasNoDecision() && !want.hasNoDecision():
		return Comparison{Excepted: []string{exceptNoTurnWithoutFile}}
	case want.refusal != got.refusal:
		return Comparison{Differences: []Difference{newRefusalDifference(want.refusal, got.refusal)}}
	case want.refusal != "":
		return Comparison{Refusal: want.refusal}
	}
	c := comparer{reader: reader, across: across, partial: want.partial}
	c.compareValues(memberPath{}, want.value, got.value)
	return c.Comparison
}

func newRefusalDifference(want, got string) Difference {
	return Difference{
		Field:      "error",
		Want:       want,
		Got:        got,
		wantDigest: authority.DigestOf([]byte(want)),
		gotDigest:  authority.DigestOf([]byte(got)),
		isRefusal:  true,
	}
}

func (c *comparer) compareValues(at memberPath, want, got any) {
	if reflect.DeepEqual(want, got) {
		return
	}
	reason := c.reasonMemberMayDiffer(at.names, want, got)
	if reason != "" {
		c.noteException(reason)
	}
	if reason != "" && reason != exceptPartialView {
		return
	}
	if c.across.HasMarkdown() && slices.Contains(selections, at.field) && todoID(want) != todoID(got) {
		want, got = keepOnlyID(want), keepOnlyID(got) // one of them may select nothing
	}
	if c.across.HasMarkdown() && at.field == openGates && c.compareGateIDs(at, want, got) {
		return
	}
	switch w := want.(type) {
	case map[string]any:
		if g, is := got.(map[string]any); is {
			c.compareObjects(at, w, g)
			return
		}
	case []any:
		if g, is := got.([]any); is && len(g) == len(w) {
			c.compareLists(at, w, g)
			return
		}
	}
	if d := c.newDifference(at, want, got); reason == exceptPartialView {
		c.addExcusedChange(d, OtherAdvice)
	} else {
		c.Differences = append(c.Differences, d)
	}
}

func (c *comparer) newDifference(at memberPath, want, got any) Difference {
	left, right := encode(want), encode(got)
	wantText, gotText := jsondiff.ReadablePair(left, right)
	return Difference{
		Field:           at.field,
		TodoID:          at.todo,
		Want:            jsondiff.Shareable(at.field, left),
		Got:             jsondiff.Shareable(at.field, right),
		WantText:        wantText,
		GotText:         gotText,
		member:          strings.Join(at.names, "."),
		wantDigest:      authority.DigestOf(left),
		gotDigest:       authority.DigestOf(right),
		mayDependOnPath: c.mayDependOnPath(at.names, want, got),
	}
}

var plainName = regexp.MustCompile(`^[a-z_$][a-z0-9_]{0,63}$`)

func (c *comparer) compareObjects(at memberPath, want, got map[string]any) {
	if id := todoID(want); id != "" {
		at.todo = id
		if id != todoID(got) { // all other members differ because of that
			want, got = keepOnlyID(want), keepOnlyID(got)
		}
	}
	all := maps.Clone(want)
	maps.Copy(all, got)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := func(of map[string]any) any {
			if v, there := of[name]; there {
				return v
			}
			return absent{}
		}
		if name == "index" && c.across.HasMarkdown() && want["archive_state"] == "archive" && want[name] != got[name] {
			c.noteException(exceptArchivedIndex)
			continue
		}
		if reason := c.reasonRenderedFieldMayDiffer(name, want, got); reason != "" {
			c.noteException(reason)
			continue
		}
		label := name
		if !plainName.MatchString(name) { // it may be the user's text
			label = authority.DigestOf([]byte(name)).String()[:12]
		}
		c.compareValues(memberPath{append(slices.Clip(at.names), name), strings.TrimPrefix(at.field+"."+label, "."), at.todo}, value(want), value(got))
	}
}

func (c *comparer) compareLists(at memberPath, want, got []any) {
	if c.across.HasMarkdown() {
		before := slices.Clone(got)
		if want, got = sortCompletedTodosByID(want), sortCompletedTodosByID(got); !reflect.DeepEqual(before, got) {
			c.noteException(exceptDoneOrder)
		}
	}
	for i := range want {
		c.compareValues(memberPath{at.names, at.field + "[" + strconv.Itoa(i) + "]", at.todo}, want[i], got[i])
	}
}

// compareGateIDs adds a difference for each gate that only one list has, and reports whether there is any.
func (c *comparer) compareGateIDs(at memberPath, want, got any) (differ bool) {
	wanted, found := indexIDs(want), indexIDs(got)
	all := maps.Clone(wanted)
	maps.Copy(all, found)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if wanted[id] == nil || found[id] == nil {
			differ = true
			at.todo = id
			c.compareObjects(at, keepOnlyID(wanted[id]), keepOnlyID(found[id]))
		}
	}
	return differ
}

func indexIDs(list any) map[string]any {
	items, _ := list.([]any)
	byID := map[string]any{}
	for _, item := range items {
		if id := todoID(item); id != "" {
			byID[id] = item
		}
	}
	return byID
}

// sortCompletedTodosByID returns a copy of the list with its completed Todos sorted by id. Other items keep their
// positions.
func sortCompletedTodosByID(list []any) []any {
	isDone := func(item any) bool { todo, _ := item.(map[string]any); return todo["status"] == "done" }
	done := slices.DeleteFunc(slices.Clone(list), func(item any) bool { return !isDone(item) })
	slices.SortStableFunc(done, func(a, b any) int { return cmp.Compare(todoID(a), todoID(b)) })
	list = slices.Clone(list)
	for i, item := range list {
		if isDone(item) {
			list[i], done = done[0], done[1:]
		}
	}
	return list
}

func todoID(item any) string {
	todo, _ := item.(map[string]any)
	id, _ := todo["todo_id"].(string)
	return id
}

func keepOnlyID(item any) map[string]any {
	if id := todoID(item); id != "" {
		return map[string]any{"todo_id": id}
	}
	return map[string]any{}
}

// encode returns the JSON of a decoded value, or nil for one that is absent.
func encode(value any) []byte {
	if value == (absent{}) {
		return nil
	}
	text, _ := json.Marshal(value) // it was decoded from JSON
	return text
}
