package witness

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Value kinds.
const (
	null    = 'n'
	boolean = 'b'
	number  = '0'
	text    = 's'
	list    = 'a'
	object  = 'o'
)

// value is an immutable JSON value. States share the values that they have in common, and each value caches its
// printed form and its digest.
type value struct {
	kind    byte
	printed string
	sum     string
	str     string // a string's content; lone surrogates are in their three-byte form
	list    []*value
	members map[string]*value
}

func newText(s string) *value          { return &value{kind: text, str: s, printed: quote(s)} }
func newList(elements []*value) *value { return &value{kind: list, list: elements} }
func newObject(members map[string]*value) *value {
	return &value{kind: object, members: members}
}

// objectOf builds an object from alternating names and values.
func objectOf(namesAndValues ...any) *value {
	members := map[string]*value{}
	for i := 0; i < len(namesAndValues); i += 2 {
		members[namesAndValues[i].(string)] = namesAndValues[i+1].(*value)
	}
	return newObject(members)
}

// textOrNull returns s as a JSON string, or null if s is empty, as LoopX writes a missing value.
func textOrNull(s string) *value {
	if s == "" {
		return &value{kind: null, printed: "null"}
	}
	return newText(s)
}

// canonical prints the value in LoopX's canonical form.
func (v *value) canonical() string {
	if v.printed != "" {
		return v.printed
	}
	var b strings.Builder
	b.Grow(v.sizeHint())
	v.print(func(piece string) { b.WriteString(piece) })
	v.printed = b.String()
	return v.printed
}

// print passes the canonical form to write in pieces. It caches only the elements of lists, which the next state
// shares; a whole state would take megabytes for each row.
func (v *value) print(write func(string)) {
	switch {
	case v.printed != "":
		write(v.printed)
	case v.kind == list:
		write("[")
		for i, element := range v.list {
			writeComma(write, i)
			write(element.canonical())
		}
		write("]")
	default:
		write("{")
		for i, key := range v.keys() {
			writeComma(write, i)
			write(quote(key))
			write(":")
			v.members[key].print(write)
		}
		write("}")
	}
}

// digest returns the SHA-256 of the canonical form.
func (v *value) digest() string {
	if v.sum == "" {
		sum := sha256.New()
		buffer := bufio.NewWriterSize(sum, min(v.sizeHint(), 16<<10))
		v.print(func(piece string) { _, _ = buffer.WriteString(piece) })
		_ = buffer.Flush() // a hash never fails
		v.sum = hex.EncodeToString(sum.Sum(nil))
	}
	return v.sum
}

// equals reports whether two values have the same canonical form.
func (v *value) equals(other *value) bool {
	switch {
	case v == other:
		return true
	case v.kind != other.kind:
		return false
	case v.printed != "" && other.printed != "":
		return v.printed == other.printed
	}
	return slices.EqualFunc(v.list, other.list, (*value).equals) &&
		maps.EqualFunc(v.members, other.members, (*value).equals)
}

// sizeHint estimates the length of the canonical form.
func (v *value) sizeHint() int {
	if v.printed != "" {
		return len(v.printed)
	}
	n := len("[]")
	for _, element := range v.list {
		n += element.sizeHint() + len(",")
	}
	for key, member := range v.members {
		n += len(key) + member.sizeHint() + len(`"":,`)
	}
	return n
}

func writeComma(write func(string), i int) {
	if i > 0 {
		write(",")
	}
}

// keys returns an object's keys in code-point order, except that array indexes come first, in numeric order.
func (v *value) keys() []string {
	return slices.SortedFunc(maps.Keys(v.members), compareKeys)
}

func compareKeys(a, b string) int {
	return cmp.Or(cmp.Compare(arrayIndex(a), arrayIndex(b)), cmp.Compare(a, b))
}

// notIndex sorts after every array index.
const notIndex = 1<<32 - 1

// arrayIndex returns the number of a key that JavaScript treats as an array index, or notIndex.
func arrayIndex(key string) uint64 {
	if key == "" || key[0] < '0' || key[0] > '9' {
		return notIndex
	}
	n, err := strconv.ParseUint(key, 10, 64)
	if err != nil || strconv.FormatUint(n, 10) != key || n >= notIndex {
		return notIndex
	}
	return n
}

// quote prints a JSON string with minimal escapes, and lone surrogates in lower-case hexadecimal.
func quote(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r < 0x20 || r == '"' || r == '\\' || r == utf8.RuneError }) < 0 {
		return `"` + s + `"`
	}
	var b strings.Builder
	b.WriteByte('"')
	for len(s) > 0 {
		if unit := leadingSurrogate(s); unit != 0 {
			b.WriteString(`\u` + strconv.FormatUint(uint64(unit), 16))
			s = s[3:]
			continue
		}
		r, size := utf8.DecodeRuneInString(s)
		if short := strings.IndexRune("\"\\\b\f\n\r\t", r); short >= 0 {
			b.WriteString(`\` + `"\bfnrt`[short:short+1])
		} else if r < 0x20 {
			b.WriteString(`\u00` + hex.EncodeToString([]byte{byte(r)}))
		} else {
			b.WriteString(s[:size])
		}
		s = s[size:]
	}
	b.WriteByte('"')
	return b.String()
}

// leadingSurrogate returns the lone surrogate whose three-byte form begins s, or 0.
func leadingSurrogate(s string) uint16 {
	if len(s) < 3 || s[0] != 0xed || s[1] < 0xa0 {
		return 0
	}
	return 0xd000 | uint16(s[1]&0x3f)<<6 | uint16(s[2]&0x3f)
}

// printNumber prints a double as ECMAScript does, which encoding/json follows.
func printNumber(f float64) string {
	if f == 0 {
		return "0" // a minus zero loses its sign
	}
	printed, err := json.Marshal(f)
	if err != nil {
		return "" // infinity, which the parser has already rejected
	}
	return string(printed)
}

func digest[Text ~string | ~[]byte](text Text) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func (v *value) member(name string) *value {
	if v == nil || v.kind != object {
		return nil
	}
	return v.members[name]
}

// stringMember returns the named member if it is a string, and "" otherwise.
func (v *value) stringMember(name string) string {
	m := v.member(name)
	if m == nil || m.kind != text {
		return ""
	}
	return m.str
}

// listMember returns the elements of the named member if it is a list, and nil otherwise.
func (v *value) listMember(name string) []*value {
	m := v.member(name)
	if m == nil || m.kind != list {
		return nil
	}
	return m.list
}

// hasExactMembers reports whether an object has exactly these members.
func (v *value) hasExactMembers(names ...string) bool {
	return v != nil && v.kind == object && len(v.members) == len(names) &&
		!slices.ContainsFunc(names, func(name string) bool { return v.members[name] == nil })
}

// withMember returns a copy of the object with one member replaced; nil removes the member.
func (v *value) withMember(name string, member *value) *value {
	members := map[string]*value{}
	maps.Copy(members, v.members)
	members[name] = member
	if member == nil {
		delete(members, name)
	}
	return newObject(members)
}
