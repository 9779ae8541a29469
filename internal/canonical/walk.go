package canonical

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"
)

// ValueKind is the kind of a JSON value.
type ValueKind byte

// The kinds of JSON values. Invalid stands for text that starts no value.
const (
	Invalid ValueKind = iota
	Object
	Array
	String
	Number
	Bool
	Null
)

var kinds = [256]ValueKind{
	'{': Object, '[': Array, '"': String, 't': Bool, 'f': Bool, 'n': Null, '-': Number,
	'0': Number, '1': Number, '2': Number, '3': Number, '4': Number,
	'5': Number, '6': Number, '7': Number, '8': Number, '9': Number,
}

// Kind tells the kind of a JSON value by its first byte.
func Kind(src []byte) ValueKind {
	if len(src) == 0 {
		return Invalid
	}
	return kinds[src[0]]
}

// Members yields the key (WTF-8) and value of each member of a canonical object, in order. The values are slices
// of obj. Text that is not an object yields nothing; for non-canonical text the result is unspecified.
func Members(obj []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for m := range rawMembers(obj) {
			if !yield(decodeLiteral(m.key), m.value) {
				return
			}
		}
	}
}

// Count is how many elements a canonical array has.
func Count(arr []byte) (n uint64) {
	for range Elements(arr) {
		n++
	}
	return n
}

// IsObjectList reports whether canonical text is an array of objects.
func IsObjectList(text []byte) bool {
	for element := range Elements(text) {
		if Kind(element) != Object {
			return false
		}
	}
	return Kind(text) == Array
}

// Elements yields the elements of a canonical array in order, as parts of arr.
// Text that is not an array yields nothing.
func Elements(arr []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if Kind(arr) != Array {
			return
		}
		for i := 1; i < len(arr) && arr[i] != ']'; {
			end := i + Skip(arr[i:])
			if end == i || !yield(arr[i:end:end]) {
				return
			}
			i = end
			if i < len(arr) && arr[i] == ',' {
				i++
			}
		}
	}
}

// rawMember is a member of an object: its key literal, quotes included, and its value.
type rawMember struct{ key, value []byte }

func rawMembers(obj []byte) iter.Seq[rawMember] {
	return func(yield func(rawMember) bool) {
		if Kind(obj) != Object {
			return
		}
		for rest := obj[1:]; ; {
			m, after, ok := nextMember(rest)
			if !ok || !yield(m) {
				return
			}
			rest = after
		}
	}
}

// nextMember splits the first member off the rest of an object. rest starts at a key, at the comma before it, or
// at the closing bracket.
func nextMember(rest []byte) (m rawMember, after []byte, ok bool) {
	if len(rest) > 0 && rest[0] == ',' {
		rest = rest[1:]
	}
	if len(rest) == 0 || rest[0] != '"' {
		return rawMember{}, rest, false
	}
	colon := skipString(rest)
	start := min(colon+1, len(rest))
	end := start + Skip(rest[start:])
	if end == start {
		return rawMember{}, rest, false
	}
	return rawMember{key: rest[:colon:colon], value: rest[start:end:end]}, rest[end:], true
}

// Skip returns the length of the first JSON value in canonical text, or 0 if no value starts there. It does not
// validate the value; for a truncated one it returns len(src).
func Skip(src []byte) int {
	switch Kind(src) {
	case Invalid:
		return 0
	case Object, Array:
		return skipNested(src)
	case String:
		return skipString(src)
	}
	for i, c := range src {
		if c == ',' || c == ']' || c == '}' {
			return i
		}
	}
	return len(src)
}

// skipNested returns the length of the object or array at the start of src.
func skipNested(src []byte) int {
	depth := 0
	for i := 0; i < len(src); i++ {
		switch src[i] {
		case '"':
			i = skipAdjacentStrings(src, i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(src)
}

// skipAdjacentStrings returns the offset after the string literal at i. To save time, it also skips further literals that
// are separated by a single byte, which in canonical text is a comma or a colon.
func skipAdjacentStrings(src []byte, i int) int {
	for {
		i = stringEnd(src, i+1)
		if i+1 >= len(src) || src[i+1] != '"' {
			return i
		}
		i++
	}
}

// skipString returns the length of the string literal at the start of src.
func skipString(src []byte) int { return stringEnd(src, 1) }

// stringEnd returns the offset after the string literal whose content starts at i.
func stringEnd(src []byte, i int) int {
	const short = 48 // up to here a call of bytes.IndexByte costs more than it saves
	for start := i; ; {
		for i+8 <= len(src) {
			if i-start >= short {
				return longStringEnd(src, i)
			}
			w := binary.LittleEndian.Uint64(src[i:])
			quote, slash := w^everyByte*'"', w^everyByte*'\\'
			mask := ((quote-everyByte)&^quote | (slash-everyByte)&^slash) & highBits
			if mask != 0 {
				i += bits.TrailingZeros64(mask) >> 3
				break
			}
			i += 8
		}
		if i >= len(src) {
			return len(src)
		}
		switch src[i] {
		case '"':
			return i + 1
		case '\\':
			i++
		}
		i++
	}
}

// longStringEnd is stringEnd for long strings: it jumps from quote to quote. The byte at i must not be escaped.
func longStringEnd(src []byte, i int) int {
	for {
		n := bytes.IndexByte(src[i:], '"')
		if n < 0 {
			return len(src)
		}
		slashes := 0
		for slashes < n && src[i+n-1-slashes] == '\\' {
			slashes++
		}
		i += n + 1
		if slashes%2 == 0 {
			return i
		}
	}
}
