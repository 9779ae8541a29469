package export

import (
	"bytes"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// line is a parsed line of an archive whose digest has been verified. It owns its values, which are in
// canonical form. Its field accessors record the first error in firstErr instead of returning it.
type line struct {
	source   []byte // without the line feed
	keys     []string
	values   [][]byte
	digest   authority.Digest
	firstErr error
}

// parseLine parses one line and verifies its digest. The digest covers the canonical values, so it does not
// depend on how they are encoded.
func parseLine(source []byte) (*line, error) {
	text, err := canonical.Append(make([]byte, 0, len(source)), source)
	if err != nil {
		return nil, jsonViolation("", err)
	}
	if canonical.Kind(text) != canonical.Object {
		return nil, formatViolation("", "the line is no object")
	}
	most := len(keysByLineKind["transaction"]) + 1
	l := &line{source: source, keys: make([]string, 0, most), values: make([][]byte, 0, most)}
	body := newLineHasher()
	for key, value := range canonical.Members(text) {
		l.keys = append(l.keys, key)
		l.values = append(l.values, value)
		if key != "sha256" {
			body.addJSON(key, value)
		}
	}
	l.digest = l.digestField("sha256")
	if l.firstErr == nil && l.digest != body.digest() {
		return nil, formatViolation("sha256", "the digest is not that of the line")
	}
	return l, l.firstErr
}

// value returns a field's canonical JSON, or nil if the field is missing.
func (l *line) value(key string) []byte {
	for i := range l.keys {
		if l.keys[i] == key {
			return l.values[i]
		}
	}
	return nil
}

// checkKindAndKeys returns an error if the line is of another kind, or has a missing or unknown key.
func (l *line) checkKindAndKeys(kind string) error {
	if l.stringField("kind") != kind {
		return formatViolation("kind", "the line is no "+kind)
	}
	for _, key := range keysByLineKind[kind] {
		if l.value(key) == nil {
			return formatViolation(key, "the member is missing")
		}
	}
	if unknown := len(l.keys) - len(keysByLineKind[kind]) - 1; unknown != 0 {
		return formatViolation("", fmt.Sprintf("%d unknown members", unknown))
	}
	return nil
}

func (l *line) recordError(fault error) {
	if l.firstErr == nil {
		l.firstErr = fault
	}
}

func (l *line) stringField(key string) string {
	value := l.value(key)
	if canonical.Kind(value) != canonical.String {
		l.recordError(formatViolation(key, "not a string"))
		return ""
	}
	text, err := canonical.ParseString(value)
	if err != nil {
		l.recordError(jsonViolation(key, err))
	}
	return text
}

// idField returns a field that must be a non-empty string without surrounding whitespace.
func (l *line) idField(key string) string {
	text := l.stringField(key)
	if !canonical.ValidID(text) {
		l.recordError(formatViolation(key, "not a trimmed, non-empty string"))
	}
	return text
}

func (l *line) cursorField() authority.Cursor {
	cursor, err := authority.ParseCursor(l.stringField("cursor"))
	if err != nil {
		l.recordError(formatViolation("cursor", "not a cursor").withCause(err))
	}
	return cursor
}

func (l *line) digestField(key string) authority.Digest {
	digest, err := authority.ParseDigest(l.stringField(key))
	if err != nil {
		l.recordError(formatViolation(key, "not a digest").withCause(err))
	}
	return digest
}

func (l *line) objectListField(key string) authority.Canonical {
	list := l.value(key)
	if canonical.Kind(list) != canonical.Array {
		l.recordError(formatViolation(key, "not a list"))
	}
	i := 0
	for element := range canonical.Elements(list) {
		if canonical.Kind(element) != canonical.Object {
			l.recordError(formatViolation(fmt.Sprintf("%s[%d]", key, i), "not an object"))
		}
		i++
	}
	return list
}

// checkEncoding returns an error unless the line is byte for byte as LoopX would encode it. want is that
// encoding, including its line feed.
func (l *line) checkEncoding(want []byte) error {
	want = want[:len(want)-1]
	if bytes.Equal(l.source, want) {
		return nil
	}
	same := 0
	for same < len(want) && same < len(l.source) && l.source[same] == want[same] {
		same++
	}
	return formatViolation("", fmt.Sprintf("the line is not encoded as LoopX writes it, starting at byte %d", same))
}

// stateBelongsToGoal reports whether a state has the given goal_id. LoopX archives no other states.
func stateBelongsToGoal(projection authority.Canonical, goal string) bool {
	return bytes.Equal(canonical.Member(projection, "goal_id"), canonical.AppendString(nil, goal))
}
