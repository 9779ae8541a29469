package fence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// WriterFenceState is the state of the writer fence, LoopX's file that stops writes to the Markdown files.
type WriterFenceState string

// The states of a writer fence.
const (
	WriterFenceAbsent     WriterFenceState = "absent"
	WriterFenceEngaged    WriterFenceState = "engaged"
	WriterFenceUnreadable WriterFenceState = "unreadable"
)

// Schemas of the writer fences LoopX writes and accepts (docs/formats.md).
const (
	WriterFenceSchema     = "loopx_legacy_coordination_writer_fence_v0"
	ColdImportFenceSchema = "loopx_cold_source_import_writer_fence_v0"
	NewGoalFenceSchema    = "loopx_new_goal_writer_fence_v0"
)

// WriterFence is a writer fence as it was read.
type WriterFence struct {
	State   WriterFenceState
	ID      string
	Schema  string
	Problem string
}

// ReadWriterFence reads the Goal's writer fence. A fence that LoopX would not accept, or whose schema this
// program does not know, is WriterFenceUnreadable.
func ReadWriterFence(place authority.Place) WriterFence {
	text, err := system.ReadAtMost(place.WriterFence(), system.MaxMarker)
	if errors.Is(err, fs.ErrNotExist) {
		return WriterFence{State: WriterFenceAbsent}
	}
	unreadable := func(why string) WriterFence {
		return WriterFence{State: WriterFenceUnreadable, Problem: why}
	}
	if err != nil {
		return unreadable("it cannot be read: " + errorWithoutPath(err))
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return unreadable("it is not a JSON object")
	}
	schema, _ := fields["schema_version"].(string)
	required, known := writerFenceKeys[schema]
	if !known {
		return unreadable(fmt.Sprintf("its schema %q is unknown", schema))
	}
	for _, key := range required {
		if value, _ := fields[key].(string); !canonical.ValidID(value) {
			return unreadable(key + " is not a trimmed, non-empty string")
		}
	}
	if fields["state"] != "engaged" || fields["goal_id"] != place.GoalID() {
		return unreadable("it is not engaged for this goal")
	}
	if schema == NewGoalFenceSchema {
		if done, isBool := fields["creation_completed"].(bool); !isBool || !done {
			return unreadable("LoopX has not finished the creation of this goal")
		}
		delete(fields, "creation_completed")
	}
	if schema != WriterFenceSchema && len(fields) != len(required) {
		return unreadable("it has other keys than its schema allows")
	}
	id, _ := fields["fence_id"].(string)
	return WriterFence{State: WriterFenceEngaged, ID: id, Schema: schema}
}

var writerFenceKeys = map[string][]string{
	WriterFenceSchema: {"schema_version", "state", "goal_id", "fence_id", "source_version",
		"source_projection_sha256", "expected_shadow_provider_revision"},
	ColdImportFenceSchema: {"schema_version", "state", "goal_id", "fence_id",
		"import_operation_id", "import_plan_sha256"},
	NewGoalFenceSchema: {"schema_version", "state", "goal_id", "fence_id",
		"creation_operation_id", "creation_identity_sha256"},
}

// ColdImport is the writer fence for an import of Markdown files, in the form that LoopX uses for its own
// import (docs/formats.md, "Writer fence", second row).
type ColdImport struct {
	OperationID string // required
	Plan        authority.Digest
}

// FenceID returns the id that LoopX reports when this fence refuses a writer.
func (c ColdImport) FenceID() string { return "cold-import:" + c.OperationID }

func (c ColdImport) encode(goal string) ([]byte, error) {
	return marshalIndented(struct {
		Schema    string           `json:"schema_version"`
		State     string           `json:"state"`
		Goal      string           `json:"goal_id"`
		ID        string           `json:"fence_id"`
		Operation string           `json:"import_operation_id"`
		Plan      authority.Digest `json:"import_plan_sha256"`
	}{ColdImportFenceSchema, "engaged", goal, c.FenceID(), c.OperationID, c.Plan}, "  ")
}

// encodeInOldestSchema encodes the same fence in the schema that LoopX has read since 1.0.0, which allows
// extra keys. LoopX checks that schema's fields about the source only during its own promotion.
func (c ColdImport) encodeInOldestSchema(goal string) ([]byte, error) {
	return marshalIndented(map[string]string{
		"schema_version":                    WriterFenceSchema,
		"state":                             "engaged",
		"goal_id":                           goal,
		"fence_id":                          c.FenceID(),
		"import_operation_id":               c.OperationID,
		"import_plan_sha256":                c.Plan.String(),
		"source_version":                    c.FenceID(),
		"source_projection_sha256":          c.Plan.String(),
		"expected_shadow_provider_revision": "none",
	}, "  ")
}

// ErrForeignFence reports a writer fence that this migration did not engage.
var ErrForeignFence = errors.New("there is another writer fence")

// IsEngaged reports whether exactly this fence is engaged, in either schema. It returns ErrForeignFence for
// any other fence.
func (c ColdImport) IsEngaged(place authority.Place) (bool, error) {
	if err := checkPlace(place); err != nil {
		return false, err
	}
	want, err := c.encode(place.GoalID())
	if err != nil {
		return false, err
	}
	oldest, err := c.encodeInOldestSchema(place.GoalID())
	if err != nil {
		return false, err
	}
	text, err := system.ReadAtMost(place.WriterFence(), system.MaxMarker)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read the writer fence: %w", err)
	case !bytes.Equal(text, want) && !bytes.Equal(text, oldest):
		return false, ErrForeignFence
	}
	return true, nil
}

// EngagedImport returns the engaged writer fence, if it is that of an import.
func EngagedImport(place authority.Place) (ColdImport, bool) {
	text, err := system.ReadAtMost(place.WriterFence(), system.MaxMarker)
	if err != nil {
		return ColdImport{}, false
	}
	var found struct {
		Operation string           `json:"import_operation_id"`
		Plan      authority.Digest `json:"import_plan_sha256"`
	}
	if json.Unmarshal(text, &found) != nil {
		return ColdImport{}, false
	}
	c := ColdImport{OperationID: found.Operation, Plan: found.Plan}
	standing, err := c.IsEngaged(place)
	return c, err == nil && standing
}

// Engage writes the fence durably and reads it back. Engaging the same fence again changes nothing.
func (c ColdImport) Engage(place authority.Place) error { return c.engage(place, c.encode) }

// EngageOldest is Engage in the schema that LoopX releases before 1.4.0 can read too.
func (c ColdImport) EngageOldest(place authority.Place) error {
	return c.engage(place, c.encodeInOldestSchema)
}

func (c ColdImport) engage(place authority.Place, spell func(goal string) ([]byte, error)) error {
	if c.OperationID == "" {
		return errors.New("a ColdImport needs an OperationID")
	}
	if standing, err := c.IsEngaged(place); err != nil || standing {
		return err
	}
	text, err := spell(place.GoalID())
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(place.WriterFence(), 0o600, text); err != nil {
		return fmt.Errorf("engage the writer fence: %w", err)
	}
	if seen := ReadWriterFence(place); seen.State != WriterFenceEngaged || seen.ID != c.FenceID() {
		return fmt.Errorf("engage the writer fence: it reads back as %s %q", seen.State, seen.Problem)
	}
	return nil
}

// Lift removes the fence durably, if it is exactly this one. A missing fence is not an error.
func (c ColdImport) Lift(place authority.Place) error {
	standing, err := c.IsEngaged(place)
	if err != nil || !standing {
		return err
	}
	return atomicfile.Remove(place.WriterFence())
}
