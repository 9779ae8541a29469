// Package jsondiff finds the first difference between two JSON values in canonical form.
package jsondiff

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Place is where two values first differ.
type Place struct {
	Path        string // JSON path from the values compared
	Left, Right []byte // the two values at Path; nil for a value that is absent
	Todo        string // the id of the innermost enclosing record that has one
}

// First returns the first difference between two unequal canonical values, in document order. In a Goal's state it
// prefers a Todo to the read model, which only has their digest.
func First(left, right []byte) Place {
	p := Place{Left: left, Right: right}
	for p.descend() {
	}
	return p
}

// descend moves p to the first differing member or element of its values, and reports whether both sides have one.
func (p *Place) descend() bool {
	kind := canonical.Kind(p.Left)
	if kind != canonical.Kind(p.Right) {
		return false
	}
	switch kind {
	case canonical.Object:
		p.descendIntoObject()
	case canonical.Array:
		p.descendIntoArray()
	default:
		return false
	}
	return p.Left != nil && p.Right != nil
}

func (p *Place) descendIntoObject() {
	right := canonical.MapOf(p.Right)
	for key, left := range canonical.Members(p.Left) {
		if key == "todo_read_model" && !bytes.Equal(canonical.Member(p.Left, "todos"), right["todos"]) {
			delete(right, key)
			continue
		}
		if other, there := right[key]; !there || !bytes.Equal(left, other) {
			p.moveTo("."+Segment(key), left, other)
			return
		}
		delete(right, key)
	}
	for key, other := range canonical.Members(p.Right) {
		if _, rest := right[key]; rest {
			p.moveTo("."+Segment(key), nil, other)
			return
		}
	}
}

func (p *Place) descendIntoArray() {
	left, right := slices.Collect(canonical.Elements(p.Left)), slices.Collect(canonical.Elements(p.Right))
	for i := range max(len(left), len(right)) {
		l, r := elementAt(left, i), elementAt(right, i)
		if bytes.Equal(l, r) {
			continue
		}
		name := fmt.Sprintf("[%d]", i)
		if id := TodoID(l); id != "" && id == TodoID(r) {
			name = "[" + Segment(id) + "]"
			p.Todo = id
		} else if p.moveToUnpairedRecord(l, r) {
			return
		}
		p.moveTo(name, l, r)
		return
	}
}

// moveToUnpairedRecord moves p to one of two Todos or leases if the other list lacks it, and reports whether it did.
// The records that then share a position have nothing to do with each other.
func (p *Place) moveToUnpairedRecord(l, r []byte) bool {
	if list := p.Path[strings.LastIndex(p.Path, ".")+1:]; list != "todos" && list != "leases" {
		return false
	}
	left, _ := IndexByTodoID(p.Left)
	right, _ := IndexByTodoID(p.Right)
	for _, id := range []string{TodoID(l), TodoID(r)} {
		if left != nil && right != nil && id != "" && (left[id] == nil || right[id] == nil) {
			p.Todo = id
			p.moveTo("["+Segment(id)+"]", left[id], right[id])
			return true
		}
	}
	return false
}

func (p *Place) moveTo(name string, left, right []byte) {
	p.Path = strings.TrimPrefix(p.Path+name, ".")
	p.Left, p.Right = left, right
}

var plainName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,64}$`) })

// Segment returns a key as a path segment. A key that could be a user's text is replaced with a short digest.
func Segment(key string) string {
	if plainName().MatchString(key) {
		return key
	}
	return "#" + authority.DigestOf([]byte(key)).String()[:8]
}

// TodoID returns the Todo id of a record, or "" if it has none.
func TodoID(record []byte) string { return canonical.Text(canonical.Member(record, "todo_id")) }

func elementAt(list [][]byte, i int) []byte {
	if i < len(list) {
		return list[i]
	}
	return nil
}

// IndexByTodoID indexes a list of records by Todo id. It returns nil if an id is missing or repeated.
func IndexByTodoID(list []byte) (records map[string][]byte, order []string) {
	if canonical.Kind(list) != canonical.Array {
		return nil, nil
	}
	records = map[string][]byte{}
	for record := range canonical.Elements(list) {
		id := TodoID(record)
		if _, twice := records[id]; id == "" || twice {
			return nil, nil
		}
		records[id] = record
		order = append(order, id)
	}
	return records, order
}

// DifferingKeys returns the keys whose values differ between two objects, or that only one of them has.
func DifferingKeys(left, right canonical.Map) []string {
	both := maps.Clone(left)
	maps.Copy(both, right)
	maps.DeleteFunc(both, func(key string, _ []byte) bool {
		return bytes.Equal(left[key], right[key]) && (left[key] == nil) == (right[key] == nil)
	})
	return slices.SortedFunc(maps.Keys(both), canonical.CompareKeys)
}
