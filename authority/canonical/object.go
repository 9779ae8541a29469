package canonical

import (
	"maps"
	"slices"
	"strconv"
)

// Map is a JSON object taken apart: canonical values by key. The values are parts of the
// text that it was made of, so that what nobody sets keeps its bytes.
type Map map[string][]byte

// MapOf takes a canonical object apart. Any other text gives an empty Map.
func MapOf(object []byte) Map { return maps.Collect(Members(object)) }

// Spell puts the object together again, its keys in the order in which LoopX prints them.
func (m Map) Spell() []byte {
	size := len("{}")
	for key, value := range m {
		size += len(`"":,`) + len(key) + len(value)
	}
	out := append(make([]byte, 0, size), '{')
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.SortFunc(keys, compareKeysAsPrinted)
	for i, key := range keys {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(AppendString(out, key), ':')
		out = append(out, m[key]...)
	}
	return append(out, '}')
}

// Text is the value of a member that is a string, "" for any other.
func (m Map) Text(key string) string { return Text(m[key]) }

// SetText sets a member to a string.
func (m Map) SetText(key, text string) { m[key] = AppendString(nil, text) }

// Pick is an object of the named members, those that are there.
func (m Map) Pick(keys ...string) Map {
	picked := Map{}
	for _, key := range keys {
		if value, there := m[key]; there {
			picked[key] = value
		}
	}
	return picked
}

// Member is the value of one key of a canonical object, nil when there is none.
func Member(object []byte, key string) []byte {
	for name, value := range Members(object) {
		if name == key {
			return value
		}
	}
	return nil
}

// Text is the value of a canonical string, "" for anything else.
func Text(value []byte) string {
	if Kind(value) != String {
		return ""
	}
	text, err := ParseString(value)
	if err != nil {
		return ""
	}
	return text
}

// Texts are the values of a list of strings, "" for an element that is none.
func Texts(list []byte) []string {
	var texts []string
	for element := range Elements(list) {
		texts = append(texts, Text(element))
	}
	return texts
}

// Integer reads an integer from 0 to 2^53-1, which all languages take alike. A number with
// a fraction or an exponent is none, nor is a string.
func Integer(value []byte) (int64, bool) {
	const largest = 1<<53 - 1
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || n < 0 || n > largest || strconv.FormatInt(n, 10) != string(value) {
		return 0, false
	}
	return n, true
}

// List spells a list of canonical values.
func List(values ...[]byte) []byte { return appendArray(nil, values) }

// ListOfTexts spells a list of strings.
func ListOfTexts(texts []string) []byte {
	values := make([][]byte, len(texts))
	for i, text := range texts {
		values[i] = AppendString(nil, text)
	}
	return List(values...)
}
