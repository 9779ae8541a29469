// Package transferlog stores the intent and the result of a restore or a hand-over.
//
// The open record is transfer.json in the Goal's migration folder, and closed ones are in
// transfers/. They hold paths of this host and are never shared.
package transferlog

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const openName = "transfer.json"

// A record is written in the oldest version that can hold all its fields. An open restore uses the newest, since
// an earlier release would finish it without some of the Goal's parts.
const (
	schemaV1 = "loopx_migrate_transfer_v1"
	schemaV2 = "loopx_migrate_transfer_v2"
	schemaV3 = "loopx_migrate_transfer_v3"
	schemaV4 = "loopx_migrate_transfer_v4"
)

var format = versioned.Format{
	Schema:   "loopx_migrate_transfer_v5",
	Older:    []string{schemaV1, schemaV2, schemaV3, schemaV4},
	Encoding: versioned.Sealed,
}

// The states of an open record. Each is saved before the changes that lead to the next state.
const (
	Restoring  = "restoring"    // the new store is staged and verified
	Freezing   = "handing_over" // the file does not have its final name yet
	Publishing = "publishing"   // the file is complete, and may have its final name
	HandedOver = "handed_over"  // the record stays open until the Goal returns to this host
	TakingBack = "taking_back"
)

// The states of a closed record.
const (
	Restored  = "restored"
	Abandoned = "abandoned" // a restore that was undone
	TakenBack = "taken_back"
	Returned  = "returned" // a restore ended the hand-over
)

// Record is one restore or hand-over.
type Record struct {
	SchemaVersion string `json:"schema_version"`
	ID            string `json:"id"`
	GoalID        string `json:"goal_id"`
	State         string `json:"state"`

	Command     string              `json:"command"`
	OperationID string              `json:"operation_id"`
	Principal   string              `json:"principal"`
	Actor       string              `json:"actor,omitempty"`
	Fingerprint authority.Digest    `json:"fingerprint"`
	Accepted    []manifest.Accepted `json:"accepted,omitempty"`
	At          time.Time           `json:"at"`

	File   string           `json:"file"`
	SHA256 authority.Digest `json:"file_sha256"`
	// FileID lets a restore recognize the file after it was repacked.
	FileID string `json:"file_id,omitempty"`
	// Store is the new store of a restore, or the one that a hand-over fences.
	Store manifest.Binding `json:"store"`
	// Selector is the selector from before the command.
	Selector manifest.Selector `json:"original_selector"`

	Registry  string `json:"registry"` // path of the project's registry
	Entry     string `json:"registry_entry"`
	Project   string `json:"project"`
	StateFile string `json:"state_file"`
	// Global says that the Goal belongs in the machine's registry too.
	Global bool `json:"global"`
	// Again lists the later exports of a Goal that was handed over. Each is recorded before it is written.
	Again []Export `json:"exported_again,omitempty"`
	// Replaces is a digest of the store and state file that a restore found here. It is empty if the store stayed.
	Replaces string `json:"replaces,omitempty"`
	// Ends is the id of the hand-over that a restore ends.
	Ends string `json:"ends,omitempty"`
	// Overwrites names the files of this host that a restore replaces with the backup's.
	Overwrites []string `json:"overwrites,omitempty"`
	// Removes names the files of this host that a restored hand-over lacks, and that are therefore quarantined.
	Removes []string `json:"removes,omitempty"`
	// OtherVersions are the values of --take that reverse the restore's choices.
	OtherVersions []string `json:"other_versions,omitempty"`
	// ProjectRecord and Offers are JSON, or empty if the restore does not write them.
	ProjectRecord string `json:"project_record,omitempty"`
	Offers        string `json:"offers,omitempty"`
	// Counters are those that a restore writes into the project's registry, or nil.
	Counters *registry.Counters `json:"counters,omitempty"`
	// Instructions are the remembered instructions that a restore commits.
	Instructions []Instruction `json:"instructions,omitempty"`
	// Before is the host's earlier state, from which a restore can be undone.
	Before *Before `json:"before,omitempty"`
	// GivenUp lists the copies in PostgreSQL that a restore's accepted holds have named. It is empty if they named none,
	// and nil if the store stayed or a release before 0.9.0 began the restore.
	GivenUp []FencedHead `json:"given_up,omitzero"`
}

// FencedHead identifies a closed copy of a Goal in PostgreSQL.
type FencedHead struct {
	Fence  string           `json:"fence_id"`
	Cursor authority.Cursor `json:"cursor"`
	Digest authority.Digest `json:"logical_digest"`
}

// Before is what a host had when a restore began.
type Before struct {
	// Entry and Root are from the project's registry, and empty if it had none.
	Entry       string `json:"registry_entry"`
	Root        string `json:"common_runtime_root"`
	StateFile   bool   `json:"had_state_file"`
	WriterFence bool   `json:"had_writer_fence"`
	// Selector is the exact selector that was found, even if a hand-over or a migration had frozen it.
	Selector manifest.Selector `json:"selector"`
}

// Instruction is one of LoopX's records of what an agent is to remember.
type Instruction struct {
	Agent  string `json:"agent_id"`
	Record string `json:"record"`
	// Forget removes the record with that key.
	Forget bool `json:"forget,omitempty"`
}

// OverwritesAll reports whether this is a restore that ends a hand-over and was begun by release 0.4.0. That
// release listed no files in Overwrites, and replaced them all.
func (r *Record) OverwritesAll() bool { return r.SchemaVersion == schemaV1 && r.Ends != "" }

// ReplacedStore reports whether this is a finished restore that made the backup's history the Goal's.
func (r *Record) ReplacedStore() bool { return r.State == Restored && r.Replaces != "" }

// HandOverID returns the id that every file of this hand-over has, and that its restore records as FileID.
func (r *Record) HandOverID() string {
	return r.At.UTC().Format(time.RFC3339Nano) + " " + r.Fingerprint.String()[:16]
}

// CameByHandOver reports whether this runtime root has restored the Goal from the file of a hand-over.
func CameByHandOver(folder *manifest.Folder) bool {
	return slices.ContainsFunc(History(folder), func(r *Record) bool {
		begins, _, _ := strings.Cut(r.FileID, " ") // the id of any other file begins with an operation id
		_, err := time.Parse(time.RFC3339Nano, begins)
		return r.ReplacedStore() && err == nil
	})
}

// Export is an additional file that was written for a hand-over.
type Export struct {
	ID          string `json:"id"`
	OperationID string `json:"operation_id"`
	File        string `json:"file"`
}

// FenceID names the frozen selector and the fence in the store.
func (r *Record) FenceID() string { return fenceid.Of(r.ID) }

// Called returns the name of the record's command for use in a sentence, such as "the restore".
func (r *Record) Called() string {
	switch r.State {
	case Restoring, Restored:
		return "the restore"
	case TakingBack, TakenBack:
		return "the abort of the hand-over"
	}
	return "the hand-over"
}

// Refusal returns the error for a new command that is started while the record is open.
func (r *Record) Refusal() error {
	if r.State == HandedOver {
		return failure.Refuse(failure.KindRefused, "handed_over", "Goal %s was handed over on %s", r.GoalID, r.At.Format(time.DateOnly)).
			WithRemedy("work on the Goal on the machine that restored it, or hand it back from there; if the file was never restored, abort takes the Goal back")
	}
	return failure.Refuse(failure.KindUnproved, "step_unfinished", "%s that operation %s began did not finish", r.Called(), r.OperationID)
}

// Open reads the open record of a Goal. It returns nil if there is none.
func Open(folder *manifest.Folder) (*Record, error) {
	return readRecord(filepath.Join(folder.Dir(), openName))
}

// Closed reads a closed record. It returns nil if there is none.
func Closed(folder *manifest.Folder, id string) (*Record, error) {
	return readRecord(closedPath(folder, id))
}

func closedPath(folder *manifest.Folder, id string) string {
	return filepath.Join(folder.Dir(), "transfers", id+".json")
}

// History lists the closed records that can be read.
func History(folder *manifest.Folder) []*Record {
	return readMatching(filepath.Join(folder.Dir(), "transfers"), "*.json")
}

// Under lists the open records of a runtime root that can be read.
func Under(root string) []*Record {
	return readMatching(root, "authority-transition/loopx-migrate/*/"+openName)
}

func readMatching(dir, pattern string) (records []*Record) {
	for _, path := range pathname.Glob(dir, pattern) {
		if r, err := readRecord(path); err == nil && r != nil {
			records = append(records, r)
		}
	}
	return records
}

func readRecord(path string) (*Record, error) {
	var r Record
	if err := format.Read(path, &r); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &r, nil
}

func (r Record) write(path, state string) error {
	r.SchemaVersion, r.State = format.Schema, state
	if state != Restoring {
		r.Overwrites, r.Removes, r.OtherVersions, r.Instructions, r.Before = nil, nil, nil, nil, nil
		r.ProjectRecord, r.Offers, r.Counters = "", "", nil
		switch {
		case r.GivenUp != nil:
			r.SchemaVersion = schemaV4
		case r.FileID != "":
			r.SchemaVersion = schemaV2
		default:
			r.SchemaVersion = schemaV1
		}
	}
	return format.Write(path, r)
}

// Save makes the record the open one, in a new state. After an error the state on disk is unknown.
func (r *Record) Save(folder *manifest.Folder, state string) error {
	r.State = state
	return r.write(filepath.Join(folder.Dir(), openName), state)
}

// Keep saves a closed copy of the record, and leaves the open record unchanged.
func (r *Record) Keep(folder *manifest.Folder, state string) error {
	return r.write(closedPath(folder, r.ID), state)
}

// Close saves the record as closed, and removes the open record.
func (r *Record) Close(folder *manifest.Folder, state string) error {
	if err := r.Keep(folder, state); err != nil {
		return err
	}
	r.State = state
	return format.Remove(filepath.Join(folder.Dir(), openName))
}
