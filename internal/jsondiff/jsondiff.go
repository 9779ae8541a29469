// Package jsondiff finds the first difference between two JSON values in canonical form.
package jsondiff

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Place is where two values first differ.
type Place struct {
	Path        string // JSON path from the values compared
	Left, Right []byte // the two values at Path; nil for a value that is absent
	// RecordLeft and RecordRight are the innermost enclosing records that have a Todo id, and Todo is that id. If
	// there are none, they are the whole values.
	RecordLeft, RecordRight []byte
	Todo                    string
}

// First returns the first difference between two unequal canonical values, in document order.
func First(left, right []byte) Place {
	p := Place{Left: left, Right: right, RecordLeft: left, RecordRight: right}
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
			p.Todo, p.RecordLeft, p.RecordRight = id, l, r
		}
		p.moveTo(name, l, r)
		return
	}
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
