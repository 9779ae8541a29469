package witness

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// parser implements JavaScript's JSON.parse. On invalid input it panics with a syntaxError, which parse turns into
// an error.
type parser struct {
	in    string
	pos   int
	depth int
	// cached holds the list elements of the previous text, keyed by their source text, so that a state that
	// repeats most of the previous one is not parsed again. seen collects the elements of this text.
	cached, seen map[string]*value
}

type syntaxError struct {
	pos  int
	what string
}

// maxDepth is the deepest nesting of values that is accepted; LoopX's own limit is lower.
const maxDepth = 10000

var errNotUTF8 = errors.New("it is not UTF-8")

func parse(in string) (*value, error) { return (&parser{in: in}).parseDocument() }

// cachingParser parses a series of texts, reusing the list elements of the previous one.
type cachingParser struct{ cached map[string]*value }

func (m *cachingParser) parse(in string) (*value, error) {
	p := &parser{in: in, cached: m.cached, seen: map[string]*value{}}
	v, err := p.parseDocument()
	m.cached = p.seen
	return v, err
}

func (p *parser) parseDocument() (v *value, err error) {
	if !utf8.ValidString(p.in) {
		return nil, errNotUTF8
	}
	defer p.recoverSyntaxError(&err)
	v = p.parseValue()
	p.skipWhitespace()
	p.require(p.pos == len(p.in), "text behind the value")
	return v, nil
}

func (p *parser) recoverSyntaxError(err *error) {
	failure := recover()
	if failure == nil {
		return
	}
	at, ours := failure.(syntaxError)
	if !ours {
		panic(failure)
	}
	*err = fmt.Errorf("no JSON at byte %d: %s", at.pos, at.what)
}

func (p *parser) require(ok bool, what string) {
	if !ok {
		panic(syntaxError{p.pos, what})
	}
}

func (p *parser) skipWhitespace() {
	for p.pos < len(p.in) && strings.IndexByte(" \t\r\n", p.in[p.pos]) >= 0 {
		p.pos++
	}
}

// consume skips whitespace and then c, and reports whether c was there.
func (p *parser) consume(c byte) bool {
	p.skipWhitespace()
	if p.pos < len(p.in) && p.in[p.pos] == c {
		p.pos++
		return true
	}
	return false
}

func (p *parser) parseValue() *value {
	switch {
	case p.consume('{'):
		return p.parseObject()
	case p.consume('['):
		return p.parseList()
	case p.consume('"'):
		return p.parseStringValue()
	}
	start := p.pos
	for p.pos < len(p.in) && strings.IndexByte(",]} \t\r\n", p.in[p.pos]) < 0 {
		p.pos++
	}
	word := p.in[start:p.pos]
	switch word {
	case "null":
		return &value{kind: null, printed: word}
	case "true", "false":
		return &value{kind: boolean, printed: word}
	}
	if whole, rest := splitLeadingDigits(word); rest == "" && whole != "" && len(word) < 16 && word[0] != '0' {
		return &value{kind: number, printed: word} // a float64 holds it exactly and prints it unchanged
	}
	p.require(isNumber(word), "no value")
	f, _ := strconv.ParseFloat(word, 64)
	p.require(!math.IsInf(f, 0), "a number that is not finite")
	return &value{kind: number, printed: printNumber(f)}
}

// isNumber checks the number grammar of RFC 8259: an optional minus, no leading zero, digits on both sides of a point.
func isNumber(word string) bool {
	word = strings.TrimPrefix(word, "-")
	whole, rest := splitLeadingDigits(word)
	if whole == "" || whole[0] == '0' && whole != "0" {
		return false
	}
	if after, point := strings.CutPrefix(rest, "."); point {
		fraction, behind := splitLeadingDigits(after)
		if fraction == "" {
			return false
		}
		rest = behind
	}
	if rest == "" {
		return true
	}
	if rest[0] != 'e' && rest[0] != 'E' {
		return false
	}
	rest = rest[1:]
	if strings.HasPrefix(rest, "+") || strings.HasPrefix(rest, "-") {
		rest = rest[1:]
	}
	exponent, behind := splitLeadingDigits(rest)
	return exponent != "" && behind == ""
}

func splitLeadingDigits(s string) (front, rest string) {
	rest = strings.TrimLeft(s, "0123456789")
	return s[:len(s)-len(rest)], rest
}

func (p *parser) increaseDepth() {
	p.depth++
	p.require(p.depth <= maxDepth, "too deep")
}

func (p *parser) parseList() *value {
	p.increaseDepth()
	elements := []*value{}
	for !p.consume(']') {
		p.require(len(elements) == 0 || p.consume(','), "no comma")
		elements = append(elements, p.parseElement())
	}
	p.depth--
	return newList(elements)
}

// parseElement parses one element of a list. An object whose source text is cached is not parsed again.
func (p *parser) parseElement() *value {
	p.skipWhitespace()
	end := p.endOfCacheableObject()
	if end < 0 {
		return p.parseValue()
	}
	spelling := p.in[p.pos:end]
	v := p.cached[spelling]
	if v == nil {
		start := p.pos
		v = p.parseValue()
		spelling = p.in[start:p.pos]
	} else {
		p.pos = end
	}
	if p.depth <= 3 { // cache only the elements of a state's own lists, which contain all deeper ones
		p.seen[spelling] = v
	}
	return v
}

// endOfCacheableObject returns the end of the object that begins at the current position. It returns -1 if no
// object begins there, or if caching is off.
func (p *parser) endOfCacheableObject() int {
	if p.seen == nil || p.pos >= len(p.in) || p.in[p.pos] != '{' {
		return -1
	}
	return p.endOfContainer()
}

// endOfContainer returns the end of the object or list that begins at the current position, or -1.
func (p *parser) endOfContainer() int {
	open, quoted := 0, false
	for i := p.pos; i < len(p.in); i++ {
		switch c := p.in[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			open++
		case c == '}' || c == ']':
			if open--; open <= 0 {
				return i + 1
			}
		}
	}
	return -1
}

func (p *parser) parseObject() *value {
	p.increaseDepth()
	members := map[string]*value{}
	for first := true; !p.consume('}'); first = false {
		p.require(first || p.consume(','), "no comma")
		p.require(p.consume('"'), "no key")
		key := p.parseString()
		p.require(p.consume(':'), "no colon")
		members[key] = p.parseValue() // of duplicate keys, the last one wins
	}
	p.depth--
	return newObject(members)
}

// parseStringValue parses a string after its opening quote. One without escapes keeps its source text as its
// printed form.
func (p *parser) parseStringValue() *value {
	start := p.pos
	s := p.parseString()
	if p.pos-start == len(s)+1 && strings.IndexByte(s, '\\') < 0 {
		return &value{kind: text, str: s, printed: p.in[start-1 : p.pos]}
	}
	return newText(s)
}

func (p *parser) parseString() string {
	if s, whole := p.parseUnescapedString(); whole {
		return s
	}
	var b []byte
	high := uint16(0) // a high surrogate that waits for its low one
	for {
		p.require(p.pos < len(p.in), "a string without an end")
		c := p.in[p.pos]
		if c == '\\' {
			p.pos++
			b, high = p.appendCodeUnit(b, high, p.parseEscape())
			continue
		}
		b, high = appendLoneSurrogate(b, high), 0
		p.pos++
		if c == '"' {
			return string(b)
		}
		p.require(c >= 0x20, "a control character in a string")
		b = append(b, c)
	}
}

// parseUnescapedString is the fast path for a string without escapes. It consumes nothing if the string has any.
func (p *parser) parseUnescapedString() (s string, whole bool) {
	for i := p.pos; i < len(p.in); i++ {
		switch c := p.in[i]; {
		case c == '"':
			s = p.in[p.pos:i]
			p.pos = i + 1
			return s, true
		case c == '\\' || c < 0x20:
			return "", false
		}
	}
	return "", false
}

// skipContainer skips an object or a list without parsing it.
func (p *parser) skipContainer() {
	p.skipWhitespace()
	end := p.endOfContainer()
	p.require(end > 0, "no value")
	p.pos = end
}

// appendCodeUnit appends one escaped UTF-16 code unit, combining a surrogate pair into one character.
func (p *parser) appendCodeUnit(b []byte, high, unit uint16) (after []byte, waits uint16) {
	if high != 0 && unit >= 0xdc00 && unit < 0xe000 {
		return utf8.AppendRune(b, 0x10000+rune(high-0xd800)<<10+rune(unit-0xdc00)), 0
	}
	b = appendLoneSurrogate(b, high)
	if unit >= 0xd800 && unit < 0xdc00 {
		return b, unit
	}
	if unit >= 0xdc00 && unit < 0xe000 {
		return appendLoneSurrogate(b, unit), 0
	}
	return utf8.AppendRune(b, rune(unit)), 0
}

// appendLoneSurrogate appends an unpaired surrogate in its three-byte form, or nothing if unit is 0.
func appendLoneSurrogate(b []byte, unit uint16) []byte {
	if unit == 0 {
		return b
	}
	return append(b, 0xed, 0x80|byte(unit>>6&0x3f), 0x80|byte(unit&0x3f))
}

func (p *parser) parseEscape() uint16 {
	p.require(p.pos < len(p.in), "a string without an end")
	c := p.in[p.pos]
	p.pos++
	if short := strings.IndexByte(`"\/bfnrt`, c); short >= 0 {
		return uint16("\"\\/\b\f\n\r\t"[short])
	}
	p.require(c == 'u' && p.pos+4 <= len(p.in), "an unknown escape")
	n, err := strconv.ParseUint(p.in[p.pos:p.pos+4], 16, 16)
	p.require(err == nil, "an escape that is not hexadecimal")
	p.pos += 4
	return uint16(n)
}
