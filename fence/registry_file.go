package fence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// registryEntry is one Goal's entry as written in the registry, with its paths unresolved.
type registryEntry struct {
	registry.Paths
	id, source string
	fields     registry.Object
}

// entriesOf returns the entries with a Goal's id, in the registry's order.
func (r *Registry) entriesOf(id string) (entries []registryEntry) {
	for _, fields := range r.parsed.EntriesOf(id) {
		entries = append(entries, registryEntry{registry.PathsOf(fields), id, fields.Scalar("source_registry"), fields})
	}
	return entries
}

// read loads the registry file. It is stricter than package registry, because it must refuse what LoopX
// refuses.
func (r *Registry) read() error {
	text, err := system.ReadFile(r.path)
	if err != nil {
		return &RegistryError{
			Reason: "registry_unreadable",
			Detail: "the registry cannot be read: " + errorWithoutPath(err),
			Err:    err,
		}
	}
	if filepath.Base(r.path) == globalRegistry { // LoopX allows a byte order mark only in this file
		text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	}
	parsed, err := registry.Parse(text)
	if err != nil || !utf8.Valid(text) || bytes.HasPrefix(text, []byte(byteOrderMark)) {
		return r.malformedError(text)
	}
	r.parsed = parsed
	r.root = parsed.Root()
	return nil
}

const byteOrderMark = "\ufeff"

// malformedError returns an error that explains why text is not a valid registry. Newer LoopX releases can
// wrap a registry in a JSON array; that form is refused, because it ties Goals to data that this program
// does not know.
func (r *Registry) malformedError(text []byte) error {
	var envelope [1]struct {
		Schema string `json:"schema_version"`
	}
	refusal := &RegistryError{
		Reason: "registry_unreadable",
		Detail: "the registry is not the JSON that LoopX writes",
		Err:    fmt.Errorf("in %s", r.path),
	}
	switch syntax, broken := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); {
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		refusal.Detail += ": it is not UTF-8 text; save it as UTF-8"
	case bytes.HasPrefix(text, []byte(byteOrderMark)):
		refusal.Detail += ": it begins with a byte order mark; save it as UTF-8 without one"
	case len(bytes.TrimSpace(text)) == 0:
		refusal.Detail += ": it is empty"
	case broken:
		line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
		refusal.Detail += fmt.Sprintf(": line %d: %v", line, syntax)
	case json.Unmarshal(text, &envelope) == nil && envelope[0].Schema != "":
		refusal.Reason = "registry_schema_unknown"
		refusal.Detail = fmt.Sprintf("the registry has schema %q, which this release does not know; use --runtime-root and --state-file instead",
			envelope[0].Schema)
	}
	return refusal
}
