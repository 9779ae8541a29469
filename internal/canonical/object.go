package canonical

import (
	"maps"
	"slices"
	"strconv"
)

// Map holds the members of a JSON object as canonical values by key. The values are slices of the original text,
// so unchanged members keep their bytes.
type Map map[string][]byte

// MapOf splits a canonical object into its members. Any other text gives an empty Map.
func MapOf(object []byte) Map { return maps.Collect(Members(object)) }

// Spell encodes the object as canonical JSON.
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

// Text returns the value of a string member, or "" if the member is missing or not a string.
func (m Map) Text(key string) string { return Text(m[key]) }

// SetText sets a member to a string.
func (m Map) SetText(key, text string) { m[key] = AppendString(nil, text) }

// Pick returns a Map with only the given keys, omitting those that m lacks.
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

// Text decodes a canonical string. It returns "" for any other value.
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

// Texts decodes an array of strings. An element that is not a string gives "".
func Texts(list []byte) []string {
	var texts []string
	for element := range Elements(list) {
		texts = append(texts, Text(element))
	}
	return texts
}

// Integer parses an integer from 0 to 2^53-1, the range that all JSON parsers read alike. It returns false for a
// string, and for a number with a fraction or an exponent.
func Integer(value []byte) (int64, bool) {
	const largest = 1<<53 - 1
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || n < 0 || n > largest || strconv.FormatInt(n, 10) != string(value) {
		return 0, false
	}
	return n, true
}

// List encodes canonical values as a JSON array.
func List(values ...[]byte) []byte { return appendArray(nil, values) }

// ListOfTexts encodes strings as a JSON array.
func ListOfTexts(texts []string) []byte {
	values := make([][]byte, len(texts))
	for i, text := range texts {
		values[i] = AppendString(nil, text)
	}
	return List(values...)
}
