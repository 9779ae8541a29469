package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Object is a JSON object that keeps the order of its keys and the exact text of its values, so that an edit of a
// user's file changes nothing else.
type Object []Field

// Field is one member of an Object.
type Field struct {
	Key   string
	Value json.RawMessage
}

// maxFields bounds the memory and the time that an object from a backup can take.
const maxFields = 1000

var (
	errNotAnObject = errors.New("it is not a JSON object")
	errTooManyKeys = errors.New("it has too many keys")
)

// ParseObject parses a JSON object. If a key is repeated, the last value counts, as in LoopX.
func ParseObject(text []byte) (Object, error) {
	if !json.Valid(text) {
		return nil, errNotAnObject
	}
	return splitObject(bytes.Clone(bytes.TrimSpace(text)))
}

// splitObject is ParseObject for a value that is known to be valid JSON. The values share the memory of text.
func splitObject(text []byte) (Object, error) {
	if canonical.Kind(text) != canonical.Object {
		return nil, errNotAnObject
	}
	o := Object{}
	key, rest := nextValue(text[1:])
	for n := 0; key != nil; n++ {
		if n == maxFields {
			return nil, errTooManyKeys
		}
		var value json.RawMessage
		value, rest = nextValue(rest)
		o.Set(unquote(key), value)
		key, rest = nextValue(rest)
	}
	return o, nil
}

// nextValue splits the next key or value off the inside of a valid object or array. It is nil at the closing bracket.
func nextValue(text []byte) (value json.RawMessage, rest []byte) {
	text = bytes.TrimLeft(text, " \t\r\n,:")
	n := canonical.ValueLength(text)
	if n == 0 {
		return nil, nil
	}
	return text[:n:n], text[n:]
}

// unquote decodes a JSON string. It returns "" for any other value.
func unquote(value json.RawMessage) string {
	if canonical.Kind(value) != canonical.String {
		return ""
	}
	if bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value) {
		return string(value[1 : len(value)-1])
	}
	var text string
	_ = json.Unmarshal(value, &text) // every value was parsed or quoted
	return text
}

// Get returns the value of a key, or nil.
func (o Object) Get(key string) json.RawMessage {
	if i := o.index(key); i >= 0 {
		return o[i].Value
	}
	return nil
}

// Text returns the value of a key if it is a string, and otherwise "".
func (o Object) Text(key string) string { return unquote(o.Get(key)) }

// Scalar is like Text, but also returns the digits of a non-zero integer, since LoopX treats "id": 7 as "7".
func (o Object) Scalar(key string) string {
	var number int64
	value := o.Get(key)
	if canonical.Kind(value) == canonical.Number && json.Unmarshal(value, &number) == nil && number != 0 {
		return string(value)
	}
	return unquote(value)
}

// Set replaces the value of a key, or appends it.
func (o *Object) Set(key string, value json.RawMessage) {
	if i := o.index(key); i >= 0 {
		(*o)[i].Value = value
		return
	}
	*o = append(*o, Field{key, value})
}

// SetText sets a key to a string.
func (o *Object) SetText(key, text string) { o.Set(key, Quote(text)) }

// Delete removes keys.
func (o *Object) Delete(keys ...string) {
	*o = slices.DeleteFunc(*o, func(f Field) bool { return slices.Contains(keys, f.Key) })
}

func (o Object) index(key string) int {
	return slices.IndexFunc(o, func(f Field) bool { return f.Key == key })
}

// JSON encodes the object on one line, with Python's separators.
func (o Object) JSON() json.RawMessage {
	members := make([][]byte, len(o))
	for i, f := range o {
		members[i] = slices.Concat(Quote(f.Key), []byte(": "), f.Value)
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(", ")), []byte("}"))
}

// Quote encodes a string as JSON, without escaping it for HTML.
func Quote(text string) json.RawMessage {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // every string can be encoded
	return bytes.TrimSpace(b.Bytes())
}

// List encodes values as a JSON array.
func List(values []json.RawMessage) json.RawMessage {
	list := []byte("[")
	for i, value := range values {
		if i > 0 {
			list = append(list, ',')
		}
		list = append(list, value...)
	}
	return append(list, ']')
}
