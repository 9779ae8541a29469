// Package registry parses and edits LoopX's registries, and keeps the text of what it does not change. Package fence
// resolves the paths in a registry, and package markdown reads an entry's agents.
package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Global is the name of the machine's registry in the runtime root.
const Global = "registry.global.json"

// maxGoals bounds the memory that a registry from a backup can take.
const maxGoals = 100_000

// Registry is a parsed registry. The zero value is an empty one.
type Registry struct {
	fields Object
	goals  []goal
}

// goal is an item of the list of Goals. LoopX skips one without an id.
type goal struct {
	id    string
	paths Paths
	text  json.RawMessage
}

// Paths are an entry's repo and state_file as they are written.
type Paths struct{ Repo, StateFile string }

// PathsOf returns the paths of an entry.
func PathsOf(entry Object) Paths { return Paths{entry.Scalar("repo"), entry.Scalar("state_file")} }

// entry returns the members of an item that has an id, and so was parsed before.
func (g goal) entry() Object {
	entry, _ := splitObject(g.text)
	return entry
}

// Parse reads the text of a registry.
func Parse(text []byte) (Registry, error) {
	if r, found := recentlyParsed.find(text); found {
		return r, nil
	}
	r, err := parse(text)
	if err == nil {
		recentlyParsed.add(text, r)
	}
	return r, err
}

func parse(text []byte) (r Registry, err error) {
	if r.fields, err = ParseObject(bytes.TrimPrefix(text, []byte("\ufeff"))); err != nil {
		return r, err
	}
	list, isList := bytes.CutPrefix(r.fields.Get("goals"), []byte("["))
	if !isList {
		return r, nil
	}
	for item, rest := nextValue(list); item != nil; item, rest = nextValue(rest) {
		if len(r.goals) == maxGoals {
			return r, errors.New("it has too many Goals")
		}
		entry, err := splitObject(item)
		if errors.Is(err, errTooManyKeys) { // LoopX skips an item that is not an object
			return r, err
		}
		r.goals = append(r.goals, goal{entry.Scalar("id"), PathsOf(entry), item})
	}
	return r, nil
}

// Read reads a registry. One that does not exist is empty.
func Read(path string) (Registry, error) {
	text, err := system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Registry{}, nil
	}
	if err != nil {
		return Registry{}, err
	}
	r, err := Parse(text)
	if err != nil {
		return r, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	return r, nil
}

// IDs lists the Goals in the registry's order.
func (r Registry) IDs() (ids []string) {
	for _, g := range r.goals {
		if g.id != "" {
			ids = append(ids, g.id)
		}
	}
	return ids
}

// Entries yields each entry with its id. An id can occur twice; LoopX then takes the first.
func (r Registry) Entries(yield func(string, Object) bool) {
	for _, g := range r.goals {
		if g.id != "" && !yield(g.id, g.entry()) {
			return
		}
	}
}

// AllPaths yields the id and the paths of each entry, without parsing it again.
func (r Registry) AllPaths(yield func(string, Paths) bool) {
	for _, g := range r.goals {
		if g.id != "" && !yield(g.id, g.paths) {
			return
		}
	}
}

func (r Registry) index(id string) int {
	return slices.IndexFunc(r.goals, func(g goal) bool { return g.id == id && id != "" })
}

// Entry returns the entry of a Goal, or nil.
func (r Registry) Entry(id string) Object {
	i := r.index(id)
	if i < 0 {
		return nil
	}
	return r.goals[i].entry()
}

// EntriesOf returns every entry with an id, in the registry's order.
func (r Registry) EntriesOf(id string) (entries []Object) {
	for _, g := range r.goals {
		if g.id == id && id != "" {
			entries = append(entries, g.entry())
		}
	}
	return entries
}

// Root is common_runtime_root as it is written.
func (r Registry) Root() string { return r.fields.Scalar("common_runtime_root") }

// Schema is schema_version as it is written, or nil. A release candidate of LoopX wrote a number.
func (r Registry) Schema() json.RawMessage { return r.fields.Get("schema_version") }

// IsRemote reports whether an entry says that another host has the Goal's authority. A remote_authority
// of an unknown shape counts as enabled.
func IsRemote(entry Object) bool {
	value := entry.Get("remote_authority")
	settings, _ := ParseObject(value)
	return len(value) > 0 && string(value) != "null" && string(settings.Get("enabled")) != "false"
}

// SetRoot sets common_runtime_root.
func (r *Registry) SetRoot(root string) {
	if r.fields == nil {
		r.fields.SetText("schema_version", "0.1")
	}
	r.fields.SetText("common_runtime_root", root)
}

// Put replaces the entry with the same id, or appends one.
func (r *Registry) Put(entry json.RawMessage) {
	fields, _ := ParseObject(entry) // one with too many keys is appended, and refused by the next Parse
	g := goal{fields.Scalar("id"), PathsOf(fields), bytes.TrimSpace(entry)}
	if i := r.index(g.id); i >= 0 {
		r.goals[i] = g
		return
	}
	r.goals = append(r.goals, g)
}

// Remove removes every entry of a Goal.
func (r *Registry) Remove(id string) {
	r.goals = slices.DeleteFunc(r.goals, func(g goal) bool { return g.id == id })
}

// Text encodes the registry in LoopX's formatting.
func (r Registry) Text() []byte {
	fields := slices.Clone(r.fields)
	entries := make([]json.RawMessage, len(r.goals))
	for i, g := range r.goals {
		entries[i] = g.text
	}
	fields.Set("goals", List(entries))
	var b bytes.Buffer
	_ = json.Indent(&b, fields.JSON(), "", "  ") // every value was parsed or quoted
	return append(b.Bytes(), '\n')
}

// Edit changes a registry under both of LoopX's locks on it. It writes nothing if nothing changed.
func Edit(ctx context.Context, path string, wait time.Duration, change func(*Registry)) (err error) {
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	marker, err := lockfile.AcquireMarker(ctx, path, wait)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, marker.Release()) }()
	kernel, err := lockfile.AcquireKernel(ctx, path, wait, "loopx-migrate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, kernel.Release()) }()
	r, err := Read(path)
	if err != nil {
		return err
	}
	before := r.Text()
	change(&r)
	after := r.Text()
	if bytes.Equal(before, after) {
		return nil
	}
	if info, err := os.Stat(path); err == nil {
		return atomicfile.ReplaceLike(path, info, after)
	}
	return atomicfile.Replace(path, 0o600, after)
}
