// Package registry adds a Goal to one of LoopX's registries and removes it again.
// Package fence resolves the paths in a registry; this one keeps its text.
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

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Global is the name of the machine's registry in the runtime root.
const Global = "registry.global.json"

// maxGoals bounds the memory that a registry from a backup can take.
const maxGoals = 100_000

// Registry is a parsed registry. The zero value is an empty one.
type Registry struct {
	fields Object
	goals  []json.RawMessage
}

// Parse reads the text of a registry.
func Parse(text []byte) (r Registry, err error) {
	if r.fields, err = ParseObject(bytes.TrimPrefix(text, []byte("\ufeff"))); err != nil {
		return r, err
	}
	decoder := json.NewDecoder(bytes.NewReader(r.fields.Get("goals")))
	if open, _ := decoder.Token(); open != json.Delim('[') {
		return r, nil
	}
	for decoder.More() {
		if len(r.goals) == maxGoals {
			return r, errors.New("it has too many Goals")
		}
		var entry json.RawMessage
		if err := decoder.Decode(&entry); err != nil {
			return r, err
		}
		r.goals = append(r.goals, entry)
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

// idOf is the id of an entry. LoopX takes "id": 7 for "7".
func idOf(entry json.RawMessage) string {
	o, _ := ParseObject(entry) // LoopX skips what is no object
	var number int64
	if json.Unmarshal(o.Get("id"), &number) == nil && number != 0 {
		return string(o.Get("id"))
	}
	return o.Text("id")
}

// IDs lists the Goals in the registry's order.
func (r Registry) IDs() (ids []string) {
	for _, entry := range r.goals {
		if id := idOf(entry); id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

func (r Registry) index(id string) int {
	return slices.IndexFunc(r.goals, func(entry json.RawMessage) bool { return idOf(entry) == id })
}

// Entry returns the entry of a Goal, or nil.
func (r Registry) Entry(id string) Object {
	i := r.index(id)
	if i < 0 {
		return nil
	}
	entry, _ := ParseObject(r.goals[i]) // it has an id
	return entry
}

// Root is common_runtime_root as it is written.
func (r Registry) Root() string { return r.fields.Text("common_runtime_root") }

// SetRoot sets common_runtime_root.
func (r *Registry) SetRoot(root string) {
	if r.fields == nil {
		r.fields.SetText("schema_version", "0.1")
	}
	r.fields.SetText("common_runtime_root", root)
}

// Put replaces the entry with the same id, or appends one.
func (r *Registry) Put(entry json.RawMessage) {
	if i := r.index(idOf(entry)); i >= 0 {
		r.goals[i] = entry
		return
	}
	r.goals = append(r.goals, entry)
}

// Remove removes every entry of a Goal.
func (r *Registry) Remove(id string) {
	r.goals = slices.DeleteFunc(r.goals, func(entry json.RawMessage) bool { return idOf(entry) == id })
}

// Text spells the registry as LoopX does.
func (r Registry) Text() []byte {
	fields := slices.Clone(r.fields)
	fields.Set("goals", List(r.goals))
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
