package canonical

import (
	"bytes"
	"slices"
)

// Diff returns the delta from prev to next, which must be canonical objects. It follows LoopX's algorithm: objects
// are compared key by key in code-point order, arrays get at most one splice between their longest common prefix
// and suffix, and any other value that differs is replaced whole. The delta keeps slices of both texts. A text
// that is not an object gives a *DeltaError; canonical form is not checked.
func Diff(prev, next []byte) (Delta, error) {
	if Kind(prev) != Object || Kind(next) != Object {
		return Delta{}, newDeltaError("needs two objects")
	}
	return Delta{operations: diffValues(nil, nil, prev, next)}, nil
}

// diffValues appends the operations between two values under a path.
func diffValues(operations []operation, path [][]byte, prev, next []byte) []operation {
	d := differ{prev: prev, next: next, operations: operations, path: path}
	d.suffixShift = len(next) - len(prev)
	if !bytes.Equal(prev, next) {
		d.suffixStart = len(next) - commonSuffix(prev, next)
		d.diffValue()
	}
	return d.operations
}

// differ walks two texts in parallel, at offset p in prev and n in next. Both offsets are always at the same JSON
// path. It never parses the texts' common suffix, and parses other common ranges in only one of the texts.
type differ struct {
	prev, next  []byte
	p, n        int
	matchEnd    int // offset in next up to which the texts match, starting at p and n
	shift       int // the value of n-p for which matchEnd is valid
	open        []openContainer
	suffixShift int // the value of n-p within the common suffix
	suffixStart int // offset of the common suffix in next
	path        [][]byte
	operations  []operation
}

// atCommonSuffix reports whether only the common suffix is left. Call it only between values; elsewhere, equal
// remaining bytes need not mean equal values.
func (d *differ) atCommonSuffix() bool { return d.n-d.p == d.suffixShift && d.n >= d.suffixStart }

// matchLength returns how many bytes the texts have in common, starting at p and n.
func (d *differ) matchLength() int {
	if d.n-d.p != d.shift || d.n >= d.matchEnd {
		d.shift = d.n - d.p
		d.matchEnd = d.n + commonPrefix(d.prev[d.p:], d.next[d.n:])
	}
	return d.matchEnd - d.n
}

func (d *differ) add(op operation) {
	op.path = slices.Clone(d.path)
	d.operations = append(d.operations, op)
}

// diffValue compares the values at p and n, whose path is d.path, and advances past both. done means that the rest
// of the texts is equal.
func (d *differ) diffValue() (done bool) {
	kind := Kind(d.next[d.n:])
	if Kind(d.prev[d.p:]) != kind || kind != Object && kind != Array {
		return d.diffScalar()
	}
	if len(d.open) == 0 || d.open[0].start != d.n {
		if size, ended := d.skipMatching(d.n + d.matchLength()); ended {
			d.p, d.n = d.p+size, d.n+size
			return false
		}
	}
	if kind == Object && (hasIndexKeys(d.prev[d.p:]) || hasIndexKeys(d.next[d.n:])) {
		d.diffIndexKeyedObjects()
		return false
	}
	agreed := d.open[0]
	d.open = d.open[1:]
	d.p, d.n = d.p+agreed.last-d.n, agreed.last
	if kind == Array {
		return d.diffArray(agreed.index)
	}
	return d.diffObject()
}

// openContainer is an array or object that starts in the range where the texts match, and ends after it.
type openContainer struct {
	start int // offset of its opening bracket
	last  int // offset of its last member or element that starts in the matching range
	index int // index of that member or element
}

// skipMatching scans the container at n up to limit, where the texts stop matching. If the container does not end
// before limit, d.open lists the containers that are open there, outermost first.
func (d *differ) skipMatching(limit int) (size int, ended bool) {
	d.open = d.open[:0]
	text := d.next[:limit]
	for i := d.n; i < limit; i++ {
		switch text[i] {
		case '"':
			i += skipString(text[i:]) - 1
		case ',':
			top := &d.open[len(d.open)-1]
			top.last, top.index = i+1, top.index+1
		case '{', '[':
			d.open = append(d.open, openContainer{start: i, last: i + 1})
		case '}', ']':
			if d.open = d.open[:len(d.open)-1]; len(d.open) == 0 {
				return i + 1 - d.n, true
			}
		}
	}
	return 0, false
}

// hasIndexKeys reports whether an object may have keys that are printed out of
// code-point order.
func hasIndexKeys(obj []byte) bool { return len(obj) > 2 && isDigit(obj[2]) }

func (d *differ) diffScalar() (done bool) {
	before := d.prev[d.p:][:Skip(d.prev[d.p:])]
	after := d.next[d.n:][:Skip(d.next[d.n:])]
	if !bytes.Equal(before, after) {
		d.add(operation{kind: opSet, value: after})
	}
	d.p, d.n = d.p+len(before), d.n+len(after)
	return false
}

// diffObject compares the remaining members of two objects. p and n must each be at the start of a member or at
// the closing bracket.
func (d *differ) diffObject() (done bool) {
	for {
		before, more := keyAt(d.prev, d.p)
		after, evenMore := keyAt(d.next, d.n)
		if !more && !evenMore {
			d.p, d.n = d.p+1, d.n+1
			return false
		}
		order := 0
		switch {
		case !evenMore:
			order = -1
		case !more:
			order = 1
		case !bytes.Equal(before, after):
			order = compareLiterals(before, after)
		}
		if d.diffMember(before, after, order) {
			return true
		}
		d.p, d.n = skipComma(d.prev, d.p), skipComma(d.next, d.n)
	}
}

// diffMember compares the two members if their keys are equal. Otherwise it records the member with the smaller
// key as removed or added.
func (d *differ) diffMember(before, after []byte, order int) (done bool) {
	if order < 0 {
		d.path = append(d.path, before)
		d.add(operation{kind: opRemove})
		d.p += len(before) + 1
		d.p += Skip(d.prev[d.p:])
	}
	if order > 0 {
		d.path = append(d.path, after)
		d.n += len(after) + 1
		size := Skip(d.next[d.n:])
		d.add(operation{kind: opSet, value: d.next[d.n : d.n+size : d.n+size]})
		d.n += size
	}
	if order == 0 {
		d.path = append(d.path, after)
		d.p, d.n = d.p+len(before)+1, d.n+len(after)+1
		done = d.diffValue() || d.atCommonSuffix()
	}
	d.path = d.path[:len(d.path)-1]
	return done
}

// keyAt returns the key literal at i, if one is there.
func keyAt(text []byte, i int) (key []byte, found bool) {
	if i >= len(text) || text[i] != '"' {
		return nil, false
	}
	size := skipString(text[i:])
	return text[i : i+size : i+size], true
}

func skipComma(text []byte, i int) int {
	if i < len(text) && text[i] == ',' {
		return i + 1
	}
	return i
}

// compareLiterals orders two canonical string literals by code point.
func compareLiterals(a, b []byte) int { return compareStringLiterals(a[1:len(a)-1], b[1:len(b)-1]) }

// diffArray adds the splice between two different arrays. p and n are at the element with the given index, and all
// earlier elements are equal.
func (d *differ) diffArray(index int) (done bool) {
	for {
		a, b := elementAt(d.prev, d.p), elementAt(d.next, d.n)
		if len(a) == 0 || !bytes.Equal(a, b) {
			break
		}
		d.p, d.n = skipComma(d.prev, d.p+len(a)), skipComma(d.next, d.n+len(b))
		index++
	}
	before, after, done := d.differingElements()
	for len(before) > 0 && len(after) > 0 && bytes.Equal(before[len(before)-1], after[len(after)-1]) {
		before, after = before[:len(before)-1], after[:len(after)-1]
	}
	d.add(operation{kind: opSplice, index: index, remove: len(before), value: appendArray(nil, after)})
	return done
}

// differingElements collects the elements from p and n on, until the common suffix begins in both texts or both
// arrays end.
func (d *differ) differingElements() (before, after [][]byte, done bool) {
	for !d.atCommonSuffix() {
		a, b := elementAt(d.prev, d.p), elementAt(d.next, d.n)
		switch {
		case len(a) == 0 && len(b) == 0:
			d.p, d.n = d.p+1, d.n+1
			return before, after, false
		case len(b) == 0, len(a) > 0 && d.n-d.p > d.suffixShift:
			before = append(before, a)
			d.p = skipComma(d.prev, d.p+len(a))
		default:
			after = append(after, b)
			d.n = skipComma(d.next, d.n+len(b))
		}
	}
	return before, after, true
}

// elementAt returns the value at i, empty at a closing bracket.
func elementAt(text []byte, i int) []byte {
	if i >= len(text) {
		return nil
	}
	size := Skip(text[i:])
	return text[i : i+size : i+size]
}

func appendArray(dst []byte, elements [][]byte) []byte {
	size := len("[]")
	for _, element := range elements {
		size += len(element) + len(",")
	}
	dst = append(slices.Grow(dst, size), '[')
	for i, element := range elements {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, element...)
	}
	return append(dst, ']')
}

// diffIndexKeyedObjects compares two objects that may have array-index keys, which are not printed in code-point
// order, and advances past both.
func (d *differ) diffIndexKeyedObjects() {
	prev, next := elementAt(d.prev, d.p), elementAt(d.next, d.n)
	d.p, d.n = d.p+len(prev), d.n+len(next)
	before, after := membersInCodePointOrder(prev), membersInCodePointOrder(next)
	for len(before) > 0 || len(after) > 0 {
		switch order := compareFirstKeys(before, after); {
		case order < 0:
			d.path = append(d.path, before[0].key)
			d.add(operation{kind: opRemove})
			before = before[1:]
		case order > 0:
			d.path = append(d.path, after[0].key)
			d.add(operation{kind: opSet, value: after[0].value})
			after = after[1:]
		default:
			d.path = append(d.path, after[0].key)
			d.operations = diffValues(d.operations, d.path, before[0].value, after[0].value)
			before, after = before[1:], after[1:]
		}
		d.path = d.path[:len(d.path)-1]
	}
}

func membersInCodePointOrder(obj []byte) []rawMember {
	members := slices.Collect(rawMembers(obj))
	slices.SortFunc(members, func(a, b rawMember) int { return compareLiterals(a.key, b.key) })
	return members
}

// compareFirstKeys compares the first keys of two lists, an empty list coming last.
func compareFirstKeys(before, after []rawMember) int {
	switch {
	case len(after) == 0:
		return -1
	case len(before) == 0:
		return 1
	}
	return compareLiterals(before[0].key, after[0].key)
}
