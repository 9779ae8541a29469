package pgstore

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Codes of findings about values that PostgreSQL cannot store.
const (
	// FindingNUL: U+0000 in a key, a string or an id.
	FindingNUL = "nul_character"
	// FindingSurrogate: a lone surrogate in a key, a string or an id.
	FindingSurrogate = "lone_surrogate"
	// FindingSize: a commit over Capacity bytes.
	FindingSize = "commit_too_large"
	// FindingKey: the ids are too long for their index.
	FindingKey = "id_too_long"
)

// Capacity is the largest commit that LoopX's PostgreSQL store accepts, in bytes of the canonical object
// {events, next_projection, operation_id, receipts}. Unlike in SQLite, the expected revision is not
// counted.
const Capacity = 16 << 20

// maxIndexKeyBytes is the longest allowed total length of tenant, Goal id and operation id. A PostgreSQL
// B-tree entry has 2,704 bytes, some of which go to its header and alignment.
const maxIndexKeyBytes = 2600

// CheckRow lists everything in a row that PostgreSQL cannot store exactly, with its column and path, so
// that it can be reported before any store is fenced. The columns must be canonical. A row without
// findings can be loaded.
func CheckRow(tenant, goal string, row authority.Row) authority.Findings {
	var found authority.Findings
	note := func(code, field, detail string) {
		found = append(found, authority.Finding{Code: code, Cursor: row.Cursor, OperationID: row.OperationID, Field: field, Detail: detail})
	}
	for _, id := range []struct{ name, text string }{{"tenant_id", tenant}, {"goal_id", goal}, {"operation_id", row.OperationID}} {
		if code := unstorableReason(id.text); code != "" {
			note(code, id.name, "it has "+unstorableCharacters[code])
		}
	}
	if n := len(tenant) + len(goal) + len(row.OperationID); n > maxIndexKeyBytes {
		note(FindingKey, "operation_id", fmt.Sprintf("tenant, goal and operation id have %d bytes together, more than %d", n, maxIndexKeyBytes))
	}
	for _, column := range []struct {
		name string
		text []byte
	}{{"events", row.Events}, {"projection", row.Projection}, {"receipts", row.Receipts}} {
		if hasRejectedEscape(column.text) {
			findUnstorableStrings(column.name, column.text, note)
		}
	}
	if n := authority.CommitSize(row.OperationID, row.Events, row.Projection, row.Receipts); n > Capacity {
		note(FindingSize, "", fmt.Sprintf("the canonical commit has %d bytes, more than %d", n, Capacity))
	}
	return found
}

// unstorableCharacters describes the results of unstorableReason.
var unstorableCharacters = map[string]string{
	FindingNUL:       "a NUL character, which PostgreSQL cannot store",
	FindingSurrogate: "half of a surrogate pair, which PostgreSQL cannot store",
}

func hasNUL(text string) bool { return strings.IndexByte(text, 0) >= 0 }

// unstorableReason returns the finding code for a WTF-8 text that PostgreSQL cannot store, or "" if it can.
func unstorableReason(text string) string {
	switch {
	case hasNUL(text):
		return FindingNUL
	case !utf8.ValidString(text):
		return FindingSurrogate
	}
	return ""
}

// hasRejectedEscape reports whether canonical text has an escape that jsonb refuses: \u0000 or \udxxx. It
// skips the character after each backslash, since that may be an escaped backslash.
func hasRejectedEscape(text []byte) bool {
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return false
		}
		if text[i+1] == 'u' && (text[i+2] == 'd' || bytes.HasPrefix(text[i+2:], []byte("0000"))) {
			return true
		}
		text = text[i+2:]
	}
}

// findUnstorableStrings calls note with the path of every string and key that PostgreSQL cannot store.
func findUnstorableStrings(path string, text []byte, note func(code, field, detail string)) {
	if !hasRejectedEscape(text) {
		return
	}
	switch canonical.Kind(text) {
	case canonical.String:
		value, err := canonical.ParseString(text)
		if code := unstorableReason(value); err == nil && code != "" {
			note(code, path, "it has "+unstorableCharacters[code])
		}
	case canonical.Array:
		i := 0
		for element := range canonical.Elements(text) {
			findUnstorableStrings(path+"["+strconv.Itoa(i)+"]", element, note)
			i++
		}
	case canonical.Object:
		for key, value := range canonical.Members(text) {
			at := path + "." + key
			if code := unstorableReason(key); code != "" {
				at = path + "[" + string(canonical.AppendString(nil, key)) + "]"
				note(code, at, "the key itself has "+unstorableCharacters[code])
			}
			findUnstorableStrings(at, value, note)
		}
	}
}
