package canonical

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"sync"
	"unicode/utf8"
)

// Check returns nil if and only if src is one JSON document in canonical form. It makes a single pass and does not
// allocate. Valid JSON in another form gives ErrNotCanonical; invalid JSON gives the same error as Append.
func Check(src []byte) error {
	scan := scanCanonical(src)
	if scan.ok {
		return nil
	}
	b := builder{src: src}
	if err := b.parseDocument(); err != nil {
		return err
	}
	return fmt.Errorf("%w: byte %d", ErrNotCanonical, scan.pos)
}

// scanners keeps scanners with room for frames, so that Check allocates nothing
// in steady state.
var scanners = sync.Pool{New: func() any { return &scanner{} }}

// frame is an open array or object. For an object, key and end are the offsets of its latest key, without the
// quotes. key is -1 for an array and before the first key.
type frame struct {
	key, end int
	object   bool
	plain    bool // the key has no escapes
}

// scanner checks that a document is canonical. It stops at the first byte that deviates from canonical form.
type scanner struct {
	src      []byte
	pos      int
	frames   []frame
	notifyAt int      // offset from which the tracker is called at each comma
	tracker  *Tracker // may be nil if notifyAt is never reached
	inexact  bool
	prefix   bool // other text may follow the value
}

type scanResult struct {
	ok      bool
	inexact bool
	pos     int
}

func newScanner(src []byte) *scanner {
	s := scanners.Get().(*scanner)
	*s = scanner{src: src, frames: s.frames[:0], notifyAt: math.MaxInt}
	return s
}

// release returns the scanner to the pool, after clearing its references so that the text can be freed.
func (s *scanner) release() {
	s.src, s.tracker = nil, nil
	scanners.Put(s)
}

func scanCanonical(src []byte) scanResult {
	s := newScanner(src)
	defer s.release()
	ok := s.scanDocument()
	return scanResult{ok: ok, inexact: s.inexact, pos: s.pos}
}

// canonicalPrefixLength is the length of the canonical value at the start of src, 0 if there is none.
func canonicalPrefixLength(src []byte) int {
	s := newScanner(src)
	defer s.release()
	s.prefix = true
	if !s.scanDocument() {
		return 0
	}
	return s.pos
}

// scanState is the scanner's state after one step.
type scanState int

const (
	scanRejected    scanState = iota // not canonical
	scanBeforeValue                  // a value is next
	scanAfterValue                   // a value ended
	scanDone                         // the document ended, or the tracker has already checked the rest
)

// scanDocument scans from the start of a value to the end of the document.
func (s *scanner) scanDocument() bool {
	return s.scanFromState(s.scanValue())
}

// scanFromState scans from the given state to the end of the document.
func (s *scanner) scanFromState(what scanState) bool {
	for {
		switch what {
		case scanAfterValue:
			what = s.scanValueEnd()
		case scanBeforeValue:
			what = s.scanValue()
		default:
			return what == scanDone
		}
	}
}

// scanValue scans a scalar, an empty container, or the start of a non-empty container.
func (s *scanner) scanValue() scanState {
	if s.pos >= len(s.src) {
		return scanRejected
	}
	switch c := s.src[s.pos]; c {
	case '"':
		end, _ := scanString(s.src, s.pos+1)
		if end < 0 {
			return scanRejected
		}
		s.pos = end + 1
		return scanAfterValue
	case '{', '[':
		return s.openContainer(c == '{')
	case 't':
		return s.scanKeyword("true")
	case 'f':
		return s.scanKeyword("false")
	case 'n':
		return s.scanKeyword("null")
	}
	return s.scanNumber()
}

func (s *scanner) scanKeyword(word string) scanState {
	end := s.pos + len(word)
	if end > len(s.src) || string(s.src[s.pos:end]) != word {
		return scanRejected
	}
	s.pos = end
	return scanAfterValue
}

func (s *scanner) openContainer(object bool) scanState {
	if len(s.frames) == MaxDepth || s.pos+1 >= len(s.src) {
		return scanRejected
	}
	closing := closingBracket(object)
	s.pos++
	if s.src[s.pos] == closing {
		s.pos++
		return scanAfterValue
	}
	s.frames = append(s.frames, frame{key: -1, object: object})
	if object {
		return s.scanMember()
	}
	return scanBeforeValue
}

func closingBracket(object bool) byte {
	if object {
		return '}'
	}
	return ']'
}

// scanMember scans a key and its colon. As a fast path, it continues through consecutive members with string
// values, which are by far the most common.
func (s *scanner) scanMember() scanState {
	src, pos := s.src, s.pos
	top := &s.frames[len(s.frames)-1]
	for {
		if pos >= len(src) || src[pos] != '"' {
			break
		}
		start := pos + 1
		end, plain := scanString(src, start)
		if end < 0 || end+2 >= len(src) || src[end+1] != ':' {
			break
		}
		if top.key >= 0 && !keysAscending(src[top.key:top.end], src[start:end], plain && top.plain) {
			break
		}
		top.key, top.end, top.plain = start, end, plain
		pos = end + 2
		if src[pos] != '"' {
			s.pos = pos
			return scanBeforeValue
		}
		if end, _ = scanString(src, pos+1); end < 0 {
			break
		}
		pos = end + 1
		if pos >= len(src) || src[pos] != ',' || pos+1 >= s.notifyAt {
			s.pos = pos
			return scanAfterValue
		}
		pos++
	}
	s.pos = min(pos, len(src))
	return scanRejected
}

// keysAscending reports whether the two keys are in canonical order. plain means that neither has escapes.
func keysAscending(before, after []byte, plain bool) bool {
	if len(before) > 0 && len(after) > 0 {
		b, a := before[0], after[0]
		if b >= 'A' && a > b && b != '\\' && a != '\\' {
			return true
		}
	}
	if plain && !startsWithDigit(before) && !startsWithDigit(after) {
		return string(before) < string(after)
	}
	return compareKeyLiterals(before, after) < 0
}

func startsWithDigit(key []byte) bool { return len(key) > 0 && isDigit(key[0]) }

// scanValueEnd scans what follows a value: a comma with the next key, or closing brackets.
func (s *scanner) scanValueEnd() scanState {
	for depth := len(s.frames); depth > 0; depth = len(s.frames) {
		if s.pos >= len(s.src) {
			return scanRejected
		}
		object := s.frames[depth-1].object
		c := s.src[s.pos]
		if c == ',' {
			return s.scanComma()
		}
		if c != closingBracket(object) {
			return scanRejected
		}
		s.pos++
		s.frames = s.frames[:depth-1]
	}
	if s.pos != len(s.src) && !s.prefix {
		return scanRejected
	}
	return scanDone
}

func (s *scanner) scanComma() scanState {
	s.pos++
	if (s.pos >= s.notifyAt || len(s.frames) == 1) && s.tracker != nil && s.tracker.handleComma(s) {
		return scanDone
	}
	return s.scanAfterComma()
}

// scanAfterComma starts the member or element that follows a comma.
func (s *scanner) scanAfterComma() scanState {
	if s.frames[len(s.frames)-1].object {
		return s.scanMember()
	}
	return scanBeforeValue
}

// scanNumber accepts integers of up to 15 digits by their syntax alone. Other numbers are parsed, printed again
// and compared with the input.
func (s *scanner) scanNumber() scanState {
	src, i := s.src, s.pos
	if src[i] == '-' {
		i++
	}
	first := i
	for i < len(src) && isDigit(src[i]) {
		i++
	}
	digits := i - first
	if digits == 0 || src[first] == '0' && (digits > 1 || first > s.pos) {
		return s.scanNumberSlow()
	}
	if digits > 15 || i < len(src) && (src[i] == '.' || src[i]|0x20 == 'e') {
		return s.scanNumberSlow()
	}
	s.pos = i
	return scanAfterValue
}

func (s *scanner) scanNumberSlow() scanState {
	length, _, plain := scanNumberToken(s.src[s.pos:])
	if length == 0 || length > maxNumberLength {
		return scanRejected
	}
	token := s.src[s.pos : s.pos+length]
	f := parseNumber(token)
	if math.IsInf(f, 0) {
		return scanRejected
	}
	var space [maxNumberLength + 7]byte
	if string(appendNumber(space[:0], f)) != string(token) {
		return scanRejected
	}
	s.inexact = s.inexact || plain && isInexactInteger(token)
	s.pos += length
	return scanAfterValue
}

const (
	everyByte = 0x0101010101010101
	highBits  = 0x8080808080808080
)

// specialByteMask sets the high bit of each byte in w that is a quote, a backslash, a control character or not
// ASCII. Only the lowest set bit is reliable.
func specialByteMask(w uint64) uint64 {
	quote := w ^ everyByte*'"'
	slash := w ^ everyByte*'\\'
	return (w | (w - everyByte*0x20) | (quote - everyByte) | (slash - everyByte)) & highBits
}

// scanString returns the offset of the closing quote of the string whose content starts at i, or -1 if the string
// is not canonical. plain means that it has no escapes.
func scanString(src []byte, i int) (end int, plain bool) {
	plain = true
	for {
		for i+8 <= len(src) {
			mask := specialByteMask(binary.LittleEndian.Uint64(src[i:]))
			if mask != 0 {
				i += bits.TrailingZeros64(mask) >> 3
				break
			}
			i += 8
		}
		if i >= len(src) {
			return -1, false
		}
		size := 1
		switch c := src[i]; {
		case c == '"':
			return i, plain
		case c < 0x20:
			return -1, false
		case c == '\\':
			size, plain = canonicalEscapeLength(src[i:]), false
		case c >= utf8.RuneSelf:
			size = validUTF8Length(src[i:])
		}
		if size == 0 {
			return -1, false
		}
		i += size
	}
}

// validUTF8Length returns the length in bytes of the valid non-ASCII characters at the start of src. It is 0 if
// src starts with invalid UTF-8.
func validUTF8Length(src []byte) int {
	i := 0
	for i < len(src) && src[i] >= utf8.RuneSelf {
		r, size := utf8.DecodeRune(src[i:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		i += size
	}
	return i
}

// canonicalEscapeLength returns the length of the escape sequence at the start of src, or 0 if it is not
// canonical.
func canonicalEscapeLength(src []byte) int {
	r, size := decodeEscape(src)
	if size == 0 {
		return 0
	}
	var space [8]byte
	if string(appendEscaped(space[:0], r)) != string(src[:size]) {
		return 0
	}
	return size
}
