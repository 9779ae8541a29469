package canonical

import (
	"bytes"
	"cmp"
	"strings"
	"unicode/utf8"
)

// CompareKeys orders two WTF-8 strings by code point, prefixes first. Delta operations and LoopX's lists use this
// order. Object keys use a different one, with array indices first; see the package comment.
func CompareKeys(a, b string) int { return strings.Compare(a, b) }

// compareKeysAsPrinted is the order in which the keys of an object are printed: array indices
// first, by number, then all others by code point.
func compareKeysAsPrinted(a, b string) int {
	return cmp.Or(compareIndices([]byte(a), []byte(b)), strings.Compare(a, b))
}

// compareIndices orders an array-index key before any other key, and two such keys by number. It returns 0 if
// neither is an array index.
func compareIndices(a, b []byte) int {
	i, aIsIndex := parseIndexKey(a)
	j, bIsIndex := parseIndexKey(b)
	switch {
	case aIsIndex && bIsIndex:
		return cmp.Compare(i, j)
	case aIsIndex:
		return -1
	case bIsIndex:
		return 1
	}
	return 0
}

// parseIndexKey parses a key that JavaScript treats as an array index: a decimal from 0 to 2^32-2 without leading
// zeros.
func parseIndexKey(key []byte) (uint64, bool) {
	if len(key) == 0 || len(key) > 10 || key[0] == '0' && len(key) > 1 {
		return 0, false
	}
	var n uint64
	for _, c := range key {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	return n, n < 1<<32-1
}

// isDigit reports whether c is an ASCII digit.
func isDigit(c byte) bool { return c-'0' < 10 }

// compareKeyLiterals compares two canonical key literals, given without quotes, in the order of keys in an object.
func compareKeyLiterals(a, b []byte) int {
	if len(a) > 0 && isDigit(a[0]) || len(b) > 0 && isDigit(b[0]) {
		if order := compareIndices(a, b); order != 0 {
			return order
		}
	}
	return compareStringLiterals(a, b)
}

// compareStringLiterals compares two canonical string literals, given without quotes, by their decoded code points.
func compareStringLiterals(a, b []byte) int {
	n := commonPrefix(a, b)
	if n == len(a) || n == len(b) {
		// One literal is a prefix of the other. A literal never ends inside an escape sequence, so the same holds
		// for their decoded values.
		return len(a) - len(b)
	}
	n = escapeStart(a, n)
	x, y := codePoint(a[n:]), codePoint(b[n:])
	return int(x) - int(y)
}

// escapeStart moves n back to the start of the escape sequence or the UTF-8
// sequence it lies in.
func escapeStart(a []byte, n int) int {
	for back := 1; back <= 5 && back <= n; back++ {
		if a[n-back] == '\\' && startsEscape(a, n-back) {
			if end := n - back + escapeLength(a[n-back:]); end > n {
				return n - back
			}
			return n
		}
	}
	for n > 0 && !utf8.RuneStart(a[n]) {
		n--
	}
	return n
}

// startsEscape reports whether the backslash at i is not itself escaped.
func startsEscape(a []byte, i int) bool {
	run := 0
	for i > 0 && a[i-1] == '\\' {
		i--
		run++
	}
	return run%2 == 0
}

// escapeLength is the length of the escape sequence at the start of a, which
// may be cut short.
func escapeLength(a []byte) int {
	if len(a) > 1 && a[1] == 'u' {
		return 6
	}
	return 2
}

// codePoint decodes the first character of a canonical literal, given without quotes.
func codePoint(a []byte) rune {
	if a[0] != '\\' {
		r, _ := utf8.DecodeRune(a)
		return r
	}
	if a[1] == 'u' {
		return rune(parseHex4(a[2:]))
	}
	return rune(unescape[a[1]])
}

// commonPrefix is the number of leading bytes two texts share.
func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	i := 0
	for i+chunk <= n && bytes.Equal(a[i:i+chunk], b[i:i+chunk]) {
		i += chunk
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}

// commonSuffix is the number of trailing bytes two texts share.
func commonSuffix(a, b []byte) int {
	n := min(len(a), len(b))
	i := 0
	for i+chunk <= n && bytes.Equal(a[len(a)-i-chunk:len(a)-i], b[len(b)-i-chunk:len(b)-i]) {
		i += chunk
	}
	for i < n && a[len(a)-1-i] == b[len(b)-1-i] {
		i++
	}
	return i
}

// chunk is the block size for comparing texts: large enough to benefit from the vector code in bytes.Equal, and
// small enough that comparing the last block byte by byte is cheap.
const chunk = 128
