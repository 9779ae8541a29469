package canonical

import (
	"bytes"
	"hash/maphash"
	"slices"
)

// Rebuilder brings objects in any spelling into canonical form, of which consecutive ones
// share most of their text. It takes an object apart into its members and the elements of
// its lists, and looks up what became of the same bytes in the object before; only other
// bytes are given to [Append]. What is put together so is proved canonical as a whole.
type Rebuilder struct {
	seed     maphash.Seed
	tracker  Tracker
	previous valueCache // of the object before
	current  valueCache // of this one; becomes old
	next     int        // place in old of the value that is expected next
	members  []builtMember
	parts    []byte // canonical values of members, back to back
}

// valueCache is what was made of the values of one projection, in order.
type valueCache struct {
	values []cachedValue
	index  map[uint64]int // by the hash of the raw text
	text   []byte
}

// cachedValue is raw text and its canonical form, as places in a generation's text.
type cachedValue struct {
	raw, canonical [2]int
	hash           uint64
	odd            Oddities
}

// builtMember is a member of an object: its key, and its value's place in parts.
type builtMember struct {
	key   string
	value [2]int
}

// NewRebuilder returns a Rebuilder that has met nothing.
func NewRebuilder() *Rebuilder {
	return &Rebuilder{
		seed:     maphash.MakeSeed(),
		previous: valueCache{index: map[uint64]int{}},
		current:  valueCache{index: map[uint64]int{}},
	}
}

// Object appends the canonical form of the object at the start of text to dst, and returns
// it and its length in text. False, and dst as it was, when it has to be taken the slow
// way, if only to say what is wrong: a key that stands twice, a value that is not JSON,
// text that ends with the object. odd gets what its values have of oddities, Respelled aside.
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

// buildObject puts an object together of its members' canonical forms.
func (b *Rebuilder) buildObject(text []byte, dst *[]byte, odd *Oddities) (object []byte, length int, ok bool) {
	b.members, b.parts = b.members[:0], b.parts[:0]
	length, ok = EachMember(text, func(key string, rest []byte) (n int, ok bool) {
		start := len(b.parts)
		if Kind(rest) == Array {
			n, ok = b.appendList(rest, odd)
		} else {
			n, ok = b.appendValue(rest, odd)
		}
		b.members = append(b.members, builtMember{key: key, value: [2]int{start, len(b.parts)}})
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
		out = append(out, b.parts[m.value[0]:m.value[1]]...)
	}
	out = append(out, '}')
	*dst = out
	object = out[start:len(out):len(out)]
	return object, length, b.tracker.Check(object) == nil
}

// sortMembers brings the members into printed order; false when a key is there twice.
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
	b.parts = append(b.parts, '[')
	first := true
	length, ok = eachItem(text, '[', ']', func(rest []byte) (int, bool) {
		if !first {
			b.parts = append(b.parts, ',')
		}
		first = false
		return b.appendValue(rest, odd)
	})
	b.parts = append(b.parts, ']')
	return length, ok
}

// appendValue appends the canonical form of the value at the start of text to parts, and
// remembers it.
func (b *Rebuilder) appendValue(text []byte, odd *Oddities) (length int, ok bool) {
	length, at := b.lookUp(text)
	if length == 0 {
		return 0, false
	}
	raw, made := text[:length], cachedValue{}
	start := len(b.parts)
	if at >= 0 {
		made = b.previous.values[at]
		b.next = at + 1
		b.parts = append(b.parts, b.previous.text[made.canonical[0]:made.canonical[1]]...)
	} else {
		b.next++ // most likely one value was changed in its place
		var err error
		if made.odd, err = Inspect(raw); err != nil {
			return 0, false
		}
		if b.parts, err = Append(b.parts, raw); err != nil {
			return 0, false
		}
		made.hash = maphash.Bytes(b.seed, raw)
	}
	odd.Note(made.odd)
	b.current.add(made, raw, b.parts[start:])
	return length, true
}

// lookUp finds the value at the start of text among those of the row before, the
// likeliest first: its length, 0 when text ends too early, and its place, -1 when
// it is not among them.
func (b *Rebuilder) lookUp(text []byte) (length, at int) {
	if b.next < len(b.previous.values) && isSelfDelimiting(text) {
		// A value that ends with its own closing mark is whole wherever it begins.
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

func (g *valueCache) rawText(at int) []byte { return g.text[g.values[at].raw[0]:g.values[at].raw[1]] }

func (g *valueCache) add(m cachedValue, raw, built []byte) {
	kept := append(g.text, raw...)
	m.raw = [2]int{len(g.text), len(kept)}
	g.text = append(kept, built...)
	m.canonical = [2]int{len(kept), len(g.text)}
	g.index[m.hash] = len(g.values)
	g.values = append(g.values, m)
}

func (g *valueCache) clear() {
	clear(g.index)
	g.values, g.text = g.values[:0], g.text[:0]
}

// EachMember walks over the object at the start of text, in any spelling, and
// returns its length; see is given the text from a value on and returns the
// value's length. It is strict about what stands between keys and values and
// proves nothing of what they are. False when something is odd,
// text ends too early, or see says so.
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

// eachItem walks over what is separated by commas between two brackets; take
// returns the length of the item at the start of its text.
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

// ValueLength is the length of the value at the start of text, found by quotes and brackets
// alone; 0 when text ends too early to tell: something must follow.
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

// isSelfDelimiting reports whether a value ends with its own closing mark.
func isSelfDelimiting(text []byte) bool {
	kind := Kind(text)
	return kind == Object || kind == Array || kind == String
}
