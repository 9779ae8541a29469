package coordination

import (
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// HeadError means that a head breaks the rules of its shape. No part of such a head is used.
type HeadError struct {
	Reason Reason // head_corruption, head_schema_unknown, head_schema_migration_required
	Path   string // the member at fault, keys joined by "/"
	Detail string // a short explanation, with no value from the head
}

// Error gives the reason, the path and the detail.
func (e *HeadError) Error() string { return fmt.Sprintf("%s at %s: %s", e.Reason, e.Path, e.Detail) }

// fieldReader reads a JSON object strictly. It keeps the first error, and close reports any member that was not read.
type fieldReader struct {
	path    string
	members object
	known   []string
	fault   *HeadError
}

// newFieldReader starts reading an object. Any other JSON value is an error.
func newFieldReader(path string, value []byte) *fieldReader {
	f := &fieldReader{path: path, members: canonical.MapOf(value)}
	if canonical.Kind(value) != canonical.Object {
		f.fail("", "not an object")
	}
	return f
}

func (f *fieldReader) pathOf(key string) string {
	return strings.TrimPrefix(strings.TrimSuffix(f.path+"/"+key, "/"), "/")
}

func (f *fieldReader) fail(key, detail string) {
	if f.fault == nil {
		f.fault = &HeadError{Reason: ReasonHeadCorruption, Path: f.pathOf(key), Detail: detail}
	}
}

// rawValue returns a member's JSON, and marks the member as read.
func (f *fieldReader) rawValue(key string) []byte {
	f.known = append(f.known, key)
	return f.members[key]
}

func (f *fieldReader) has(key string) bool { return f.members[key] != nil }

// text reads a required non-empty string that ok accepts.
func (f *fieldReader) text(key string, ok func(string) bool) string {
	s := canonical.Text(f.rawValue(key))
	if s == "" || !canonical.ValidID(s) || !ok(s) {
		f.fail(key, "missing or malformed")
	}
	return s
}

// optionalText reads a string that may be absent.
func (f *fieldReader) optionalText(key string, ok func(string) bool) string {
	if !f.has(key) {
		f.rawValue(key)
		return ""
	}
	return f.text(key, ok)
}

// oneOf reads a required string that must be one of words.
func (f *fieldReader) oneOf(key string, words ...string) string {
	return f.text(key, func(s string) bool { return slices.Contains(words, s) })
}

// integer reads a required integer that is not less than least.
func (f *fieldReader) integer(key string, least int64) int64 {
	n, ok := canonical.Integer(f.rawValue(key))
	if !ok || n < least {
		f.fail(key, fmt.Sprintf("not an integer of at least %d", least))
	}
	return n
}

// flag reads a required boolean.
func (f *fieldReader) flag(key string) bool {
	switch string(f.rawValue(key)) {
	case "true":
		return true
	case "false":
	default:
		f.fail(key, "not a boolean")
	}
	return false
}

// instant reads a required time in UTC.
func (f *fieldReader) instant(key string) Instant {
	i := Instant(canonical.Text(f.rawValue(key)))
	if _, ok := i.Time(); !ok {
		f.fail(key, "not a time in UTC with its zone")
	}
	return i
}

// texts reads a required list of distinct strings that ok accepts.
func (f *fieldReader) texts(key string, ok func(string) bool) []string {
	value := f.rawValue(key)
	if canonical.Kind(value) != canonical.Array {
		f.fail(key, "not a list")
	}
	all := canonical.Texts(value)
	for i, s := range all {
		if s == "" || !ok(s) || slices.Contains(all[:i], s) {
			f.fail(fmt.Sprintf("%s/%d", key, i), "malformed or twice")
		}
	}
	return all
}

// nested reads a required object with the function read.
func (f *fieldReader) nested(key string, read func(*fieldReader)) {
	inner := newFieldReader(f.pathOf(key), f.rawValue(key))
	read(inner)
	f.recordError(inner.close())
}

func (f *fieldReader) recordError(fault *HeadError) {
	if f.fault == nil {
		f.fault = fault
	}
}

// close returns the first error. A member that was never read is an error too.
func (f *fieldReader) close() *HeadError {
	for key := range f.members {
		if !slices.Contains(f.known, key) {
			f.fail(key, "unknown key")
		}
	}
	return f.fault
}

func acceptAnyText(string) bool { return true }
