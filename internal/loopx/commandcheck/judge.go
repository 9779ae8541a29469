package commandcheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/parity"
)

// effect is what a command must change, by Todo id. Everything else must stay as it was.
type effect struct {
	todos, leases map[string]fields
	// note names an exception that the effect makes for this release.
	note string
}

// fields has the fields of a record that a command changes. A value is the one that the field must get, as package
// json encodes it, or else a timeRange, prose, an optional or anyValue.
type fields map[string]any

// anyValue is for bookkeeping that differs between sound releases.
type anyValue struct{}

// optional is for a field that may be absent, but must otherwise have the value.
type optional struct{ value any }

// absent is for a field that a command must remove.
var absent = optional{nil}

// timeRange is for a time that LoopX takes from its clock.
type timeRange struct{ from, to time.Time }

// timeAfter returns the range of times that lie d after the command. Its margin allows for a clock that is adjusted.
func (o observation) timeAfter(d time.Duration) timeRange {
	const margin = time.Minute
	return timeRange{o.began.Add(d - margin), o.ended.Add(d + margin)}
}

// recordKind describes Todos, leases or the head's other members.
type recordKind struct {
	noun, fieldPrefix string
	// known are the fields that are judged. A later LoopX may add others.
	known []string
}

var (
	todoRecord  = recordKind{"Todo", "", head.LegacyContract().Fields}
	leaseRecord = recordKind{"lease", "lease.", strings.Fields(`schema_version goal_id todo_id owner idempotency_key
		write_scopes write_repository acquire_ttl_seconds version lease_epoch acquired_at updated_at expires_at status
		released_at`)}
	headRecord = recordKind{"head", "head.", strings.Fields(`schema_version goal_id handoff_mode source_authority
		partitions goal_acceptance goal_acceptance_lifecycle goal_objective`)}
)

func hasSameRecords(a, b head.Head) bool {
	return bytes.Equal(a.Members["todos"], b.Members["todos"]) && bytes.Equal(a.Members["leases"], b.Members["leases"])
}

// judge compares the heads before and after a command with its intended effect.
func judge(o *Outcome, seen observation, want effect) {
	o.compareRecords(todoRecord, seen.before.Todos, seen.after.Todos, want.todos)
	o.compareRecords(leaseRecord, seen.before.Leases, seen.after.Leases, want.leases)
	derived := fields{"todos": anyValue{}, "leases": anyValue{}, "todo_read_model": anyValue{}}
	o.compareFields(headRecord, "", seen.before.Members, seen.after.Members, derived)
	if !seen.after.Described() && seen.before.Described() {
		o.addDifference("", "head.todo_read_model", "the count and digest of the Todos", "others")
	}
	if want.note != "" {
		o.addNote(want.note)
	}
}

// compareRecords judges the records that the command is about, and then all others.
func (o *Outcome) compareRecords(kind recordKind, before, after head.Records, want map[string]fields) {
	ids := slices.Sorted(maps.Keys(want))
	isListed := map[string]bool{}
	for _, record := range slices.Concat(before, after) {
		if want[record.TodoID] == nil && !isListed[record.TodoID] {
			isListed[record.TodoID] = true
			ids = append(ids, record.TodoID)
		}
	}
	for _, id := range ids {
		o.Compared++
		was, is := before.Text(id), after.Text(id)
		switch {
		case is == nil:
			o.addDifference(id, "the whole "+kind.noun, "present", jsondiff.Absent)
		case was == nil && want[id] == nil:
			o.addDifference(id, "the whole "+kind.noun, jsondiff.Absent, "present")
		case want[id] != nil || !bytes.Equal(was, is):
			o.compareFields(kind, id, canonical.MapOf(was), canonical.MapOf(is), want[id])
		}
	}
}

func (o *Outcome) compareFields(kind recordKind, id string, was, is canonical.Map, want fields) {
	names := slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is)), slices.Collect(maps.Keys(want)))
	slices.SortFunc(names, compareTimesLast)
	// A later LoopX may remove a field of its own from a record that the command changes, but from nothing else.
	mustKeepUnknown := id == "" || want == nil
	for _, name := range slices.Compact(names) {
		value, isIntended := want[name]
		switch {
		case isIntended:
			o.compareIntended(id, kind.fieldPrefix+name, value, is[name])
		case loopx.SameField(was, is, name):
		case slices.Contains(kind.known, name):
			o.addValues(id, kind.fieldPrefix+name, was[name], is[name])
		case mustKeepUnknown && head.Absent(is[name]):
			o.addDifference(id, kind.fieldPrefix+jsondiff.Segment(name), "present", jsondiff.Absent)
		default:
			o.addNote("changed " + kind.fieldPrefix + jsondiff.Segment(name) + ", which this program does not know")
		}
	}
}

// compareTimesLast sorts a record's fields so that the first difference is not a time that merely came with it.
func compareTimesLast(a, b string) int {
	rank := func(name string) int {
		if strings.HasSuffix(name, "_at") {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
}

func (o *Outcome) compareIntended(id, field string, want any, got []byte) {
	switch want := want.(type) {
	case anyValue:
	case optional:
		if !head.Absent(got) {
			o.compareIntended(id, field, want.value, got)
		}
	case prose:
		if canonical.Text(got) != want.collapse() {
			o.compareIntended(id, field, string(want), got)
		}
	case timeRange:
		at, err := time.Parse(time.RFC3339, canonical.Text(got))
		if err != nil {
			o.addDifference(id, field, "a time", jsondiff.Shareable(field, got))
		} else if at.Before(want.from) || at.After(want.to) {
			o.addDifference(id, field, formatTime(want.from)+" to "+formatTime(want.to), formatTime(at))
		}
	default:
		if text := encode(want); !bytes.Equal(text, got) {
			o.addValues(id, field, text, got)
		}
	}
}

// encode returns the canonical JSON of a value of this package, which is always valid.
func encode(value any) []byte {
	text, _ := json.Marshal(value)
	text, _ = canonical.Append(nil, text)
	return text
}

func formatTime(at time.Time) string { return at.UTC().Format(time.RFC3339) }

// addValues adds a difference between two JSON values, which may contain the Goal's texts.
func (o *Outcome) addValues(id, field string, want, got []byte) {
	o.addDifference(id, field, jsondiff.Shareable(field, want), jsondiff.Shareable(field, got))
	o.Differences[len(o.Differences)-1].Readable = jsondiff.ReadableByName("expected", "loopx", want, got)
}

func (o *Outcome) addDifference(id, field, want, got string) {
	if o.form != "" {
		field += ", when sent " + o.form
	}
	o.Differences = append(o.Differences, parity.Difference{
		Code:   "loopx_differs",
		TodoID: id,
		Field:  o.Command + ": " + field,
		Values: map[string]string{"expected": want, "loopx": got},
	})
}

func (o *Outcome) addNote(text string) {
	if note := o.Command + " " + text; !slices.Contains(o.Notes, note) {
		o.Notes = append(o.Notes, note)
	}
}
