package parity

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// compareHeads compares the newest states. If they differ, it lists the differing fields of each Todo and
// lease.
func (c *comparison) compareHeads(context.Context) {
	if c.incomplete {
		c.skip(CheckHead, "not every arm has a head that can be read")
		return
	}
	c.checks[CheckHead].Compared++
	values := make([][]byte, len(c.sides))
	for i, s := range c.sides {
		values[i] = s.head.Projection
		if !s.hasHistory() {
			c.addNote(CheckHead, fmt.Sprintf("arm %s has no journal; it is compared through %s", s.Name, s.Projection))
		}
	}
	left, right := findDifferingPair(values)
	if left < 0 {
		return
	}
	h := headPair{comparison: c, left: c.sides[left], right: c.sides[right], odd: findOutlier(c.sides, values)}
	h.compare(values[left], values[right])
	diff := commitdiff.Diff{
		Left:    h.left.Name,
		Right:   h.right.Name,
		Changes: commitdiff.BetweenStates(values[left], values[right]),
	}
	c.readableDiff = diff.String()
}

type headPair struct {
	*comparison
	left, right *armState
	odd         string
}

func (h headPair) addDifference(code, todo, field string, left, right []byte) {
	h.recordDifference(CheckHead, Difference{
		Code:     code,
		Arm:      h.odd,
		Cursor:   h.left.head.Cursor,
		TodoID:   todo,
		Field:    field,
		Values:   map[string]string{h.left.Name: jsondiff.Digest(left), h.right.Name: jsondiff.Digest(right)},
		Readable: jsondiff.ReadableByName(h.left.Name, h.right.Name, left, right),
	})
}

func (h headPair) compare(left, right []byte) {
	l, r := canonical.MapOf(left), canonical.MapOf(right)
	for _, key := range jsondiff.DifferingKeys(l, r) {
		if key == "todos" || key == "leases" {
			h.compareRecords(key, l[key], r[key])
		} else {
			h.reportFirstDifference(key, l[key], r[key])
		}
	}
}

// reportFirstDifference reports the first difference in the value of a top-level key.
func (h headPair) reportFirstDifference(key string, left, right []byte) {
	if left == nil || right == nil {
		h.addDifference("field_differs", "", jsondiff.Segment(key), left, right)
		return
	}
	where := jsondiff.First(left, right)
	h.addDifference("field_differs", where.Todo, joinPath(jsondiff.Segment(key), where.Path), where.Left, where.Right)
}

// compareRecords compares two lists of Todos or leases by Todo id.
func (h headPair) compareRecords(key string, left, right []byte) {
	l, lOrder := jsondiff.IndexByTodoID(left)
	r, rOrder := jsondiff.IndexByTodoID(right)
	if l == nil || r == nil {
		h.reportFirstDifference(key, left, right)
		return
	}
	for _, id := range lOrder {
		name := key + "[" + jsondiff.Segment(id) + "]"
		switch other, there := r[id]; {
		case !there:
			h.addDifference("record_missing", id, name, l[id], nil)
		case !bytes.Equal(l[id], other):
			h.compareFields(name, id, l[id], other)
		}
	}
	for _, id := range rOrder {
		if _, there := l[id]; !there {
			h.addDifference("record_missing", id, key+"["+jsondiff.Segment(id)+"]", nil, r[id])
		}
	}
	if len(lOrder) == len(rOrder) && !slices.Equal(lOrder, rOrder) {
		h.reportOrderDifference(key, lOrder, rOrder)
	}
}

// compareFields lists every field in which two records of one Todo differ.
func (h headPair) compareFields(name, id string, left, right []byte) {
	l, r := canonical.MapOf(left), canonical.MapOf(right)
	for _, key := range jsondiff.DifferingKeys(l, r) {
		h.addDifference("record_differs", id, name+"."+jsondiff.Segment(key), l[key], r[key])
	}
}

func (h headPair) reportOrderDifference(key string, left, right []string) {
	for i := range left {
		if left[i] != right[i] {
			field := fmt.Sprintf("%s[%d].todo_id", key, i)
			h.addDifference("order_differs", left[i], field, []byte(left[i]), []byte(right[i]))
			return
		}
	}
}
