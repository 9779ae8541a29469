package canonical

import (
	"bytes"
	"hash/maphash"
	"slices"
)

// Rebuilder converts a sequence of similar JSON objects to canonical form. It splits each object into its members,
// and array members into their elements, and reuses the canonical form of any part that the previous object also
// had. Only new parts go through [Append]. The assembled object is then checked for canonical form as a whole.
type Rebuilder struct {
	seed     maphash.Seed
	tracker  Tracker
	previous valueCache // values of the previous object
	current  valueCache // values of this object; replaces previous on success
	next     int        // index in previous of the value that is expected next
	members  []builtMember
}

// valueCache holds the raw and canonical text of one object's values, in order.
type valueCache struct {
	values []cachedValue
	index  map[uint64]int // by the hash of the raw text
	raw    []byte
	parts  []byte // canonical values of the object's members, back to back
}

// cachedValue locates a value's text in valueCache.raw, and its canonical form in valueCache.parts.
type cachedValue struct {
	raw, canonical [2]int
	hash           uint64
	odd            Oddities
}

// builtMember is an object member: its key, and the range of its value in valueCache.parts.
type builtMember struct {
	key   string
	value [2]int
}

// NewRebuilder returns a Rebuilder with an empty cache.
func NewRebuilder() *Rebuilder {
	return &Rebuilder{
		seed:     maphash.MakeSeed(),
		previous: valueCache{index: map[uint64]int{}},
		current:  valueCache{index: map[uint64]int{}},
	}
}

// Object appends the canonical form of the object at the start of text to dst. It returns that form and the
// object's length in text, and merges the oddities of the values, except Respelled, into odd. It returns false and
// leaves dst unchanged if a key is repeated, a value is invalid, or text ends with the object. The caller must
// then use Append, which also explains the error.
func (b *Rebuilder) Object(text []byte, dst *[]byte, odd *Oddities) (object []byte, length int, ok bool) {
	b.current.clear()
	b.next = 0
	before := len(*dst)
	if object, length, ok = b.buildObject(text, dst, odd); ok {
		b.previous, b.current = b.current, b.previous
		return object, length, true
	}
	*dst = (*dst)[:before]
	return nil, 0, false
}

// buildObject assembles an object from the canonical forms of its members.
func (b *Rebuilder) buildObject(text []byte, dst *[]byte, odd *Oddities) (object []byte, length int, ok bool) {
	b.members = b.members[:0]
	length, ok = EachMember(text, func(key string, rest []byte) (n int, ok bool) {
		start := len(b.current.parts)
		if Kind(rest) == Array {
			n, ok = b.appendList(rest, odd)
		} else {
			n, ok = b.appendValue(rest, odd)
		}
		b.members = append(b.members, builtMember{key: key, value: [2]int{start, len(b.current.parts)}})
		return n, ok
	})
	if !ok || !b.sortMembers() {
		return nil, 0, false
	}
	start := len(*dst)
	out := append(*dst, '{')
	for i, m := range b.members {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(AppendString(out, m.key), ':')
		out = append(out, b.current.parts[m.value[0]:m.value[1]]...)
	}
	out = append(out, '}')
	*dst = out
	object = out[start:len(out):len(out)]
	return object, length, b.tracker.Check(object) == nil
}

// sortMembers sorts the members into canonical order. It returns false if a key is repeated.
func (b *Rebuilder) sortMembers() bool {
	slices.SortFunc(b.members, func(x, y builtMember) int { return compareKeysAsPrinted(x.key, y.key) })
	for i := 1; i < len(b.members); i++ {
		if b.members[i-1].key == b.members[i].key {
			return false
		}
	}
	return true
}

// appendList appends the canonical form of a list to parts.
func (b *Rebuilder) appendList(text []byte, odd *Oddities) (length int, ok bool) {
	b.current.parts = append(b.current.parts, '[')
	first := true
	length, ok = eachItem(text, '[', ']', func(rest []byte) (int, bool) {
		if !first {
			b.current.parts = append(b.current.parts, ',')
		}
		first = false
		return b.appendValue(rest, odd)
	})
	b.current.parts = append(b.current.parts, ']')
	return length, ok
}

// appendValue appends the canonical form of the value at the start of text to parts, and caches it.
func (b *Rebuilder) appendValue(text []byte, odd *Oddities) (length int, ok bool) {
	length, at := b.findCachedValue(text)
	if length == 0 {
		return 0, false
	}
	raw, made := text[:length], cachedValue{}
	start := len(b.current.parts)
	if at >= 0 {
		made = b.previous.values[at]
		b.next = at + 1
		b.current.parts = append(b.current.parts, b.previous.parts[made.canonical[0]:made.canonical[1]]...)
	} else {
		b.next++ // most likely this value replaces the expected one
		var err error
		if made.odd, err = Inspect(raw); err != nil {
			return 0, false
		}
		if b.current.parts, err = Append(b.current.parts, raw); err != nil {
			return 0, false
		}
		made.hash = maphash.Bytes(b.seed, raw)
	}
	odd.Note(made.odd)
	made.canonical = [2]int{start, len(b.current.parts)}
	b.current.add(made, raw)
	return length, true
}

// findCachedValue searches the previous object's cache for the value at the start of text, trying the expected index first.
// It returns the value's length, or 0 if text ends too early, and its index, or -1 if it is not cached.
func (b *Rebuilder) findCachedValue(text []byte) (length, at int) {
	if b.next < len(b.previous.values) && isSelfDelimiting(text) {
		// An object, array or string has its own closing delimiter, so a matching prefix is the whole value.
		raw := b.previous.rawText(b.next)
		if len(raw) < len(text) && bytes.HasPrefix(text, raw) && isSelfDelimiting(raw) {
			return len(raw), b.next
		}
	}
	length = ValueLength(text)
	at, found := b.previous.index[maphash.Bytes(b.seed, text[:length])]
	if found && bytes.Equal(b.previous.rawText(at), text[:length]) {
		return length, at
	}
	return length, -1
}

func (g *valueCache) rawText(at int) []byte { return g.raw[g.values[at].raw[0]:g.values[at].raw[1]] }

func (g *valueCache) add(m cachedValue, raw []byte) {
	m.raw = [2]int{len(g.raw), len(g.raw) + len(raw)}
	g.raw = append(g.raw, raw...)
	g.index[m.hash] = len(g.values)
	g.values = append(g.values, m)
}

func (g *valueCache) clear() {
	clear(g.index)
	g.values, g.raw, g.parts = g.values[:0], g.raw[:0], g.parts[:0]
}

// EachMember calls see for each member of the JSON object at the start of text, which need not be canonical, and
// returns the object's length. see gets the text from the member's value on, and returns the value's length.
// EachMember validates keys and punctuation, but not values. It returns false if the object is malformed or
// truncated, or if see returns false.
func EachMember(text []byte, see func(key string, rest []byte) (int, bool)) (int, bool) {
	return eachItem(text, '{', '}', func(rest []byte) (int, bool) {
		n := ValueLength(rest)
		if Kind(rest) != String || n == 0 {
			return 0, false
		}
		key, err := ParseString(rest[:n])
		n += spaceLength(rest[n:])
		if err != nil || n == len(rest) || rest[n] != ':' {
			return 0, false
		}
		n++
		n += spaceLength(rest[n:])
		length, ok := see(key, rest[n:])
		return n + length, ok && length > 0
	})
}

// eachItem calls take for each comma-separated item between two brackets. take returns the length of the item at
// the start of its argument.
func eachItem(text []byte, opens, closes byte, take func(rest []byte) (int, bool)) (length int, ok bool) {
	if len(text) == 0 || text[0] != opens {
		return 0, false
	}
	i := 1 + spaceLength(text[1:])
	if i < len(text) && text[i] == closes {
		return i + 1, true
	}
	for {
		n, ok := take(text[i:])
		if !ok {
			return 0, false
		}
		i += n
		i += spaceLength(text[i:])
		switch {
		case i == len(text):
			return 0, false
		case text[i] == closes:
			return i + 1, true
		case text[i] != ',':
			return 0, false
		}
		i++
		i += spaceLength(text[i:])
	}
}

func spaceLength(text []byte) int {
	for i, c := range text {
		if c != ' ' && c != '\t' && c != '\n' && c != '\r' {
			return i
		}
	}
	return len(text)
}

// ValueLength returns the length of the JSON value at the start of text, looking only at quotes and brackets. It
// returns 0 unless at least one byte follows the value, because the value might be truncated.
func ValueLength(text []byte) int {
	n := bytes.IndexAny(text, " \t\r\n,:]}")
	if isSelfDelimiting(text) {
		n = Skip(text)
	}
	if n < 0 || n == len(text) {
		return 0
	}
	return n
}

// isSelfDelimiting reports whether text starts with an object, array or string, which has a closing delimiter.
func isSelfDelimiting(text []byte) bool {
	kind := Kind(text)
	return kind == Object || kind == Array || kind == String
}
