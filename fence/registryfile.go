package fence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// registryEntry is one Goal as the registry spells it.
type registryEntry struct {
	id, repo, stateFile, source string
	remote                      bool
	text                        json.RawMessage
}

// read decodes the registry. Keys are matched exactly, which decoding into a struct would not do,
// and entries that LoopX skips are skipped.
func (r *Registry) read() error {
	text, err := system.ReadFile(r.path)
	if err != nil {
		return &RegistryError{Reason: "registry_unreadable", Detail: "the registry cannot be read: " + cause(err), Err: err}
	}
	if filepath.Base(r.path) == globalRegistry { // the only one in which LoopX allows the mark
		text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(text, &doc); err != nil || !utf8.Valid(text) {
		return r.malformed(text, err)
	}
	r.root = scalar(doc["common_runtime_root"])
	goals := json.NewDecoder(bytes.NewReader(doc["goals"]))
	if open, _ := goals.Token(); open != json.Delim('[') {
		return nil
	}
	for goals.More() {
		var entry json.RawMessage
		if err := goals.Decode(&entry); err != nil {
			return r.malformed(text, err)
		}
		r.add(entry)
	}
	return nil
}

func (r *Registry) add(text json.RawMessage) {
	var fields map[string]json.RawMessage
	if text[0] != '{' || json.Unmarshal(text, &fields) != nil {
		return
	}
	id := scalar(fields["id"])
	if id == "" {
		return
	}
	if r.entries[id] == nil {
		r.ids = append(r.ids, id)
	}
	r.entries[id] = append(r.entries[id], registryEntry{id: id, repo: scalar(fields["repo"]), stateFile: scalar(fields["state_file"]),
		source: scalar(fields["source_registry"]), remote: remoteEnabled(fields["remote_authority"]), text: text})
}

// scalar reads a string, or a whole number as its digits: LoopX takes "id": 7 for "7".
func scalar(value json.RawMessage) (text string) {
	var number int64
	if json.Unmarshal(value, &text) != nil && json.Unmarshal(value, &number) == nil && number != 0 {
		return string(value)
	}
	return text
}

const byteOrderMark = "\ufeff"

// malformed names why a text is no registry. Newer releases of LoopX can wrap one in an envelope,
// an array, whose Goals are bound to more than this tool knows.
func (r *Registry) malformed(text []byte, err error) error {
	var envelope [1]struct {
		Schema string `json:"schema_version"`
	}
	refusal := &RegistryError{Reason: "registry_unreadable", Detail: "the registry is not the JSON that LoopX writes", Err: fmt.Errorf("in %s", r.path)}
	switch syntax, broken := errors.AsType[*json.SyntaxError](err); {
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		refusal.Detail += ": it is not UTF-8 text; save it as UTF-8"
	case bytes.HasPrefix(text, []byte(byteOrderMark)):
		refusal.Detail += ": it begins with a byte order mark; save it as UTF-8 without one"
	case len(bytes.TrimSpace(text)) == 0:
		refusal.Detail += ": it is empty"
	case broken:
		refusal.Detail += fmt.Sprintf(": line %d: %v", 1+bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n")), syntax)
	case json.Unmarshal(text, &envelope) == nil && envelope[0].Schema != "":
		refusal.Reason = "registry_schema_unknown"
		refusal.Detail = fmt.Sprintf("the registry has schema %q, which this release does not know; use --runtime-root and --state-file instead", envelope[0].Schema)
	}
	return refusal
}

// remoteEnabled reads a remote_authority key. One of an unknown shape counts as enabled.
func remoteEnabled(value json.RawMessage) bool {
	var remote struct {
		Enabled *bool `json:"enabled"`
	}
	if json.Unmarshal(value, &remote) == nil && remote.Enabled != nil {
		return *remote.Enabled
	}
	return len(value) > 0 && string(value) != "null"
}
