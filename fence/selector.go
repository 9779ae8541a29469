package fence

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The two schemas that a selector file can have.
const (
	SelectorSchema = "loopx_local_authority_provider_v0"
	FrozenSchema   = "loopx_migrate_frozen_selector_v1"
)

// SelectorState classifies the content of the selector file.
type SelectorState string

// The states of a selector.
const (
	SelectorAbsent     SelectorState = "absent"
	SelectorSelection  SelectorState = "selection"
	SelectorFrozen     SelectorState = "frozen"
	SelectorUnreadable SelectorState = "unreadable"
)

// Selection is the selector in LoopX's own schema. It names the store that is the authority.
type Selection struct {
	SchemaVersion string             `json:"schema_version"`
	Provider      authority.Kind     `json:"provider"`
	GoalID        string             `json:"goal_id"`
	StoreIdentity authority.Identity `json:"store_identity"`
	TenantID      string             `json:"tenant_id,omitempty"`
}

// Frozen is the selector in this program's schema. It names no store, so that nobody can write, and keeps a
// copy of the selector that it replaced.
type Frozen struct {
	SchemaVersion string            `json:"schema_version"`
	GoalID        string            `json:"goal_id"`
	MigrationID   string            `json:"migration_id"`
	FenceID       string            `json:"fence_id"`
	Original      manifest.Selector `json:"original_selector"`
	// From is the kind of store that took writes before the freeze, for recovery without the manifest.
	// Selectors of earlier builds lack it.
	From authority.Kind `json:"from_kind,omitempty"`
}

// SelectorView is the selector as it was read.
type SelectorView struct {
	State     SelectorState
	Selection *Selection
	Frozen    *Frozen
	Text      []byte
	Problem   string // why the selector is unreadable
}

// Original returns the selector to restore when a migration is undone.
func (v SelectorView) Original() manifest.Selector {
	if v.Frozen != nil {
		return v.Frozen.Original
	}
	return manifest.Selector{Present: v.State != SelectorAbsent, Text: string(v.Text)}
}

// ReadSelector reads the selector file. Only a missing file is SelectorAbsent; one that cannot be read or
// parsed is SelectorUnreadable.
func ReadSelector(place authority.Place) SelectorView {
	text, err := readSelectorText(place)
	if errors.Is(err, fs.ErrNotExist) {
		return SelectorView{State: SelectorAbsent}
	}
	if err != nil {
		return SelectorView{State: SelectorUnreadable, Problem: "it cannot be read: " + errorWithoutPath(err)}
	}
	return parseSelector(place.GoalID(), text)
}

func parseSelector(goal string, text []byte) SelectorView {
	unreadable := func(why string) SelectorView {
		return SelectorView{State: SelectorUnreadable, Text: text, Problem: why}
	}
	var peek struct {
		SchemaVersion string `json:"schema_version"`
	}
	if err := json.Unmarshal(text, &peek); err != nil {
		return unreadable("it is not a JSON object")
	}
	switch peek.SchemaVersion {
	case FrozenSchema:
		var f Frozen
		err := canonical.DecodeStrict(text, &f)
		hasIDs := f.MigrationID != "" && f.FenceID != ""
		if err != nil || f.GoalID != goal || !hasIDs {
			return unreadable("it is a frozen selector, but a malformed one or another goal's")
		}
		return SelectorView{State: SelectorFrozen, Frozen: &f, Text: text}
	case SelectorSchema:
		var s Selection
		if err := canonical.DecodeStrict(text, &s); err != nil {
			return unreadable("it has other keys than a selection")
		}
		if s.GoalID != goal {
			return unreadable("it names another goal")
		}
		if !s.StoreIdentity.Valid(s.Provider) || !isValidSelection(s) {
			return unreadable("its provider or store identity is malformed")
		}
		return SelectorView{State: SelectorSelection, Selection: &s, Text: text}
	}
	return unreadable(fmt.Sprintf("its schema %q is unknown", peek.SchemaVersion))
}

// needsTenant lists the kinds of store that LoopX's selector can name, and whether each needs a tenant.
// LoopX could not open a Goal that was promoted to any other kind. NoKV is missing because LoopX 2.1.1
// implements that store but cannot select it; adding it here would enable migrations to NoKV.
var needsTenant = map[authority.Kind]bool{
	authority.KindFile:       false,
	authority.KindSQLite:     false,
	authority.KindPostgreSQL: true,
}

// Selects reports whether LoopX's selector can name this kind of store.
func Selects(kind authority.Kind) bool {
	_, selects := needsTenant[kind]
	return selects
}

func isValidSelection(s Selection) bool {
	return Selects(s.Provider) && needsTenant[s.Provider] == (s.TenantID != "")
}

// SelectionText encodes a selection as LoopX does: JSON indented by one space, with the keys in the order
// schema_version, provider, goal_id, store_identity, and a final newline.
func SelectionText(s Selection) ([]byte, error) {
	s.SchemaVersion = SelectorSchema
	return marshalIndented(s, " ")
}

func marshalIndented(v any, indent string) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	err := enc.Encode(v)
	return b.Bytes(), err
}

// Freeze publishes a frozen selector and reads it back. Writing the same one again changes nothing.
// MigrationID and FenceID are required. Original must be that of [ReadSelector] before the freeze: its zero value says
// that there was no selector, and [Restore] then removes the file.
func Freeze(place authority.Place, f Frozen) error {
	if f.MigrationID == "" || f.FenceID == "" {
		return errors.New("fence.Freeze needs Frozen.MigrationID and Frozen.FenceID")
	}
	f.SchemaVersion = FrozenSchema
	f.GoalID = place.GoalID()
	text, err := marshalIndented(f, " ")
	if err != nil {
		return err
	}
	return publishSelector(place, text)
}

// Select publishes a selection and reads it back. Writing the same one again changes nothing.
// Provider and StoreIdentity are required, and for PostgreSQL also TenantID. An empty GoalID means that of place.
func Select(place authority.Place, s Selection) error {
	switch {
	case s.Provider == "" || s.StoreIdentity == "":
		return errors.New("fence.Select needs Selection.Provider and Selection.StoreIdentity")
	case needsTenant[s.Provider] && s.TenantID == "":
		return fmt.Errorf("fence.Select needs Selection.TenantID for %s", s.Provider)
	}
	s.GoalID = cmp.Or(s.GoalID, place.GoalID())
	text, err := SelectionText(s)
	if err != nil {
		return err
	}
	if view := parseSelector(place.GoalID(), text); view.State != SelectorSelection {
		return fmt.Errorf("fence.Select: the selector would be unreadable: %s", view.Problem)
	}
	return publishSelector(place, text)
}

func publishSelector(place authority.Place, text []byte) error {
	if err := checkPlace(place); err != nil {
		return err
	}
	if bytes.Equal(ReadSelector(place).Text, text) {
		return nil
	}
	if err := atomicfile.Replace(place.Selector(), 0o600, text); err != nil {
		return fmt.Errorf("publish selector: %w", err)
	}
	return verifySelectorText(place, text)
}

func verifySelectorText(place authority.Place, text []byte) error {
	if !bytes.Equal(ReadSelector(place).Text, text) {
		return errors.New("publish selector: it does not read back as it was written")
	}
	return nil
}

// Restore restores the selector from before a migration, or removes the file if there was none. It reads
// the result back.
func Restore(place authority.Place, original manifest.Selector) error {
	if err := checkPlace(place); err != nil {
		return err
	}
	if original.Present {
		return publishSelector(place, []byte(original.Text))
	}
	if ReadSelector(place).State == SelectorAbsent {
		return nil
	}
	if err := atomicfile.Remove(place.Selector()); err != nil {
		return err
	}
	if state := ReadSelector(place).State; state != SelectorAbsent {
		return fmt.Errorf("remove selector: it is still there (%s)", state)
	}
	return nil
}

func errorWithoutPath(err error) string {
	if pe, is := errors.AsType[*fs.PathError](err); is {
		return pe.Err.Error()
	}
	return err.Error()
}

// WatchSelector returns a function that reports whether a Goal's selector is frozen, and its text. That function
// reads the file when it was replaced, and otherwise at most ten times a second.
func WatchSelector(place authority.Place) func() (frozen bool, selects string) {
	var last time.Time
	var lastFile fs.FileInfo
	var seen SelectorView
	return func() (bool, string) {
		file, _ := os.Lstat(place.Selector()) // nil if there is none
		isReplaced := file != lastFile && !os.SameFile(file, lastFile)
		if now := time.Now(); isReplaced || now.Sub(last) > 100*time.Millisecond {
			last, lastFile = now, file
			seen = ReadSelector(place)
		}
		return seen.State == SelectorFrozen, string(seen.Text)
	}
}
