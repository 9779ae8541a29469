package canonical

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"unicode/utf8"
)

// Append appends the canonical form of the JSON document in src to dst. It accepts any text that JSON.parse
// accepts. Invalid UTF-8 in strings becomes U+FFFD, as it does when a file is read as text. On error, dst is
// returned unchanged. The errors are *SyntaxError, *DepthError and ErrNumberRange.
func Append(dst, src []byte) ([]byte, error) {
	if scanCanonical(src).ok {
		return append(dst, src...), nil
	}
	b := builder{src: src, dst: dst}
	if err := b.parseDocument(); err != nil {
		return dst, err
	}
	return b.dst, nil
}

// Oddities lists the features of a JSON document that are legal, but that two parsers may interpret differently.
type Oddities struct {
	// DuplicateKey: an object has a key twice; the last one counts.
	DuplicateKey bool
	// InexactInteger: an integer written without fraction or exponent lies beyond ±2^53.
	InexactInteger bool
	// Respelled: the text is not in canonical form.
	Respelled bool
}

// Note merges the oddities of a part of the document into o, except Respelled.
func (o *Oddities) Note(part Oddities) {
	o.DuplicateKey = o.DuplicateKey || part.DuplicateKey
	o.InexactInteger = o.InexactInteger || part.InexactInteger
}

// Inspect looks for oddities in one JSON document. Errors are those of Append.
func Inspect(src []byte) (Oddities, error) {
	if scan := scanCanonical(src); scan.ok {
		return Oddities{InexactInteger: scan.inexact}, nil
	}
	b := builder{src: src}
	if err := b.parseDocument(); err != nil {
		return Oddities{}, err
	}
	b.odd.Respelled = true
	return b.odd, nil
}

// overflowMark is a placeholder in the output for a number that overflowed. The overflow is an error only if no
// later member with the same key replaces it. Canonical text never contains this byte.
const overflowMark = 0x01

// builder parses src and appends its canonical form to dst.
type builder struct {
	src      []byte
	pos      int
	dst      []byte
	depth    int
	members  []member // of all open objects, innermost last
	scratch  []byte
	odd      Oddities
	overflow int // offset + 1 of the first number that overflowed
}

// member is one member of an open object, as offsets in dst.
type member struct {
	key   int // of the opening quote
	colon int
	end   int
}

func (b *builder) syntaxError(offset int, reason string) error {
	return &SyntaxError{Offset: offset, Reason: reason}
}

func (b *builder) parseDocument() error {
	start := len(b.dst)
	b.skipSpace()
	if err := b.parseValue(); err != nil {
		return err
	}
	b.skipSpace()
	if b.pos != len(b.src) {
		return b.syntaxError(b.pos, "unexpected text after the document")
	}
	if b.overflow != 0 && bytes.IndexByte(b.dst[start:], overflowMark) >= 0 {
		return fmt.Errorf("%w: byte %d", ErrNumberRange, b.overflow-1)
	}
	return nil
}

func (b *builder) skipSpace() {
	for b.pos < len(b.src) {
		switch b.src[b.pos] {
		case ' ', '\t', '\n', '\r':
			b.pos++
		default:
			return
		}
	}
}

// peek returns the next byte, or 0 at the end of the input. No token starts with 0.
func (b *builder) peek() byte {
	if b.pos < len(b.src) {
		return b.src[b.pos]
	}
	return 0
}

// parseValue recurses through parseArray and parseObject. MaxDepth bounds the recursion, so the stack cannot
// overflow.
func (b *builder) parseValue() error {
	switch c := b.peek(); {
	case c == '{':
		return b.parseContainer(b.parseObject)
	case c == '[':
		return b.parseContainer(b.parseArray)
	case c == '"':
		return b.parseString()
	case c == '-' || isDigit(c):
		return b.parseNumber()
	case c == 't':
		return b.parseKeyword("true")
	case c == 'f':
		return b.parseKeyword("false")
	case c == 'n':
		return b.parseKeyword("null")
	}
	if b.pos == len(b.src) {
		return b.syntaxError(b.pos, "unexpected end")
	}
	return b.syntaxError(b.pos, "expected a value")
}

func (b *builder) parseContainer(parse func() error) error {
	if b.depth == MaxDepth {
		return &DepthError{Offset: b.pos}
	}
	b.depth++
	b.dst = append(b.dst, b.src[b.pos])
	b.pos++
	b.skipSpace()
	if err := parse(); err != nil {
		return err
	}
	b.depth--
	return nil
}

func (b *builder) parseKeyword(word string) error {
	if !bytes.HasPrefix(b.src[b.pos:], []byte(word)) {
		return b.syntaxError(b.pos, "expected a value")
	}
	b.pos += len(word)
	b.dst = append(b.dst, word...)
	return nil
}

func (b *builder) parseNumber() error {
	length, broken, plain := scanNumberToken(b.src[b.pos:])
	if length == 0 {
		return b.syntaxError(b.pos+broken, "number is malformed")
	}
	token := b.src[b.pos : b.pos+length]
	if plain && length <= 15 && token[0] != '-' {
		b.dst = append(b.dst, token...) // already canonical, and exact as a double
		b.pos += length
		return nil
	}
	b.odd.InexactInteger = b.odd.InexactInteger || plain && isInexactInteger(token)
	f := parseNumber(token)
	if math.IsInf(f, 0) {
		if b.overflow == 0 {
			b.overflow = b.pos + 1
		}
		b.dst = append(b.dst, overflowMark)
	} else {
		b.dst = appendNumber(b.dst, f)
	}
	b.pos += length
	return nil
}

func (b *builder) parseArray() error {
	if b.peek() == ']' {
		b.pos++
		b.dst = append(b.dst, ']')
		return nil
	}
	for {
		if err := b.parseValue(); err != nil {
			return err
		}
		more, err := b.parseSeparator(']')
		if err != nil || !more {
			return err
		}
	}
}

// parseSeparator consumes the comma or closing bracket after a member or element.
func (b *builder) parseSeparator(closing byte) (more bool, err error) {
	b.skipSpace()
	c := b.peek()
	if c != ',' && c != closing {
		return false, b.syntaxError(b.pos, "expected a comma or a closing bracket")
	}
	b.dst = append(b.dst, c)
	b.pos++
	if c == closing {
		return false, nil
	}
	b.skipSpace()
	return true, nil
}

func (b *builder) parseObject() error {
	if b.peek() == '}' {
		b.pos++
		b.dst = append(b.dst, '}')
		return nil
	}
	first := len(b.members)
	for more := true; more; {
		m := member{key: len(b.dst)}
		if b.peek() != '"' {
			return b.syntaxError(b.pos, "expected a key")
		}
		if err := b.parseString(); err != nil {
			return err
		}
		b.skipSpace()
		if b.peek() != ':' {
			return b.syntaxError(b.pos, "expected a colon")
		}
		b.pos++
		m.colon = len(b.dst)
		b.dst = append(b.dst, ':')
		b.skipSpace()
		if err := b.parseValue(); err != nil {
			return err
		}
		m.end = len(b.dst)
		var err error
		if more, err = b.parseSeparator('}'); err != nil {
			return err
		}
		b.members = append(b.members, m)
	}
	b.sortMembers(b.members[first:])
	b.members = b.members[:first]
	return nil
}

// unquotedKey returns a member's key without its quotes.
func (b *builder) unquotedKey(m member) []byte { return b.dst[m.key+1 : m.colon-1] }

// sortMembers sorts the members of the object at the end of dst into canonical order. Of members with the same
// key, it keeps only the last.
func (b *builder) sortMembers(members []member) {
	compare := func(x, y member) int { return compareKeyLiterals(b.unquotedKey(x), b.unquotedKey(y)) }
	ascending := true
	for i := 1; i < len(members) && ascending; i++ {
		ascending = compare(members[i-1], members[i]) < 0
	}
	if ascending {
		return
	}
	start := members[0].key
	slices.SortStableFunc(members, compare)
	b.scratch = b.scratch[:0]
	for i, m := range members {
		if i+1 < len(members) && compare(m, members[i+1]) == 0 {
			b.odd.DuplicateKey = true
			continue
		}
		b.scratch = append(b.scratch, b.dst[m.key:m.end]...)
		b.scratch = append(b.scratch, ',')
	}
	b.scratch[len(b.scratch)-1] = '}'
	b.dst = append(b.dst[:start], b.scratch...)
}

// parseString appends the canonical form of the string literal at pos.
func (b *builder) parseString() error {
	src, i := b.src, b.pos+1
	b.dst = append(b.dst, '"')
	for i < len(src) {
		n := verbatimLength(src[i:])
		b.dst = append(b.dst, src[i:i+n]...)
		i += n
		if i == len(src) {
			break
		}
		switch c := src[i]; {
		case c == '"':
			b.dst = append(b.dst, '"')
			b.pos = i + 1
			return nil
		case c == '\\':
			r, size := decodeEscape(src[i:])
			if size == 0 {
				return b.syntaxError(i, "escape sequence is malformed")
			}
			b.dst = appendEscaped(b.dst, r)
			i += size
		case c < 0x20:
			return b.syntaxError(i, "control character in a string")
		default:
			size := IllFormed(string(src[i:min(i+4, len(src))]))
			b.dst = utf8.AppendRune(b.dst, utf8.RuneError)
			i += size
		}
	}
	return b.syntaxError(len(src), "string has no end")
}

// decodeEscape decodes the escape sequence at the start of src, or two that form a surrogate pair. A size of 0
// means that it is malformed.
func decodeEscape(src []byte) (r, size int) {
	if len(src) < 2 {
		return 0, 0
	}
	if src[1] != 'u' {
		c := unescape[src[1]]
		if c == 0 {
			return 0, 0
		}
		return int(c), 2
	}
	r = parseHex4(src[2:])
	if r < 0 {
		return 0, 0
	}
	if isHighSurrogate(r) && len(src) >= 12 && src[6] == '\\' && src[7] == 'u' {
		if low := parseHex4(src[8:]); low >= 0 && isLowSurrogate(low) {
			return joinSurrogates(r, low), 12
		}
	}
	return r, 6
}

// verbatimLength counts the leading bytes of a string's content that canonical text copies unchanged: everything
// except quotes, backslashes, control characters and invalid UTF-8.
func verbatimLength(src []byte) int {
	i := 0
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
			return i
		}
		size := 1
		switch c := src[i]; {
		case c < 0x20 || c == '"' || c == '\\':
			return i
		case c >= utf8.RuneSelf:
			size = validUTF8Length(src[i:])
		}
		if size == 0 {
			return i
		}
		i += size
	}
}
