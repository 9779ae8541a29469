package manifest

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// OutcomeSchema is the schema_version of an outcome document.
const OutcomeSchema = "loopx_migrate_outcome_v1"

// Command identifies one executed command. The same operation id with another principal or Goal is a
// different operation.
type Command struct {
	Kind        string
	OperationID string
	Principal   string
	GoalID      string
	// Arguments say what the command does. They exclude options for timing, retries and output.
	Arguments map[string]string
}

// Fingerprint returns the SHA-256 of the canonical form of the kind, principal, Goal and arguments.
func (c Command) Fingerprint() (authority.Digest, error) {
	return DigestOf(struct {
		Kind      string            `json:"kind"`
		Principal string            `json:"principal"`
		GoalID    string            `json:"goal_id"`
		Arguments map[string]string `json:"arguments"`
	}{c.Kind, c.Principal, c.GoalID, c.Arguments})
}

func (c Command) fileKey() string {
	sum := sha256.New()
	for _, part := range []string{c.Principal, c.GoalID, c.OperationID} {
		fmt.Fprintf(sum, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// Outcome is the stored result of an executed command: success, or a refusal that is final.
type Outcome struct {
	SchemaVersion string            `json:"schema_version"`
	Command       string            `json:"command"`
	OperationID   string            `json:"operation_id"`
	Principal     string            `json:"principal"`
	GoalID        string            `json:"goal_id"`
	Fingerprint   authority.Digest  `json:"fingerprint"`
	MigrationID   string            `json:"migration_id,omitempty"`
	Phase         Phase             `json:"phase,omitempty"` // the phase when the command ended
	Exit          int               `json:"exit"`            // 0, 3, 4 or 5
	ReasonCode    string            `json:"reason_code"`     // "done" with exit 0
	Sentence      string            `json:"sentence"`
	Holds         []Hold            `json:"holds,omitempty"` // of a refusal
	Facts         map[string]string `json:"facts,omitempty"`
	At            time.Time         `json:"at"`
	// Tenant is set if a database server also stores this outcome, under that tenant.
	Tenant string `json:"tenant,omitempty"`
	// Host is the machine on which the command ran. It is set only for an outcome that was read from a
	// server, and is never stored.
	Host string `json:"-"`
}

// Hold is a named condition that blocks a command.
type Hold struct {
	Code       string           `json:"code"`
	Record     string           `json:"record,omitempty"` // the Todo, lease, operation or file concerned
	Cursor     authority.Cursor `json:"cursor,omitempty"`
	Detail     string           `json:"detail"`
	Acceptable bool             `json:"acceptable,omitempty"` // by --accept CODE:RECORD
	Accepted   bool             `json:"accepted,omitempty"`
	// Local holds paths for the terminal. It is never stored or shared.
	Local string `json:"-"`
	// Remedy is a clause that says how to resolve this hold, if the general advice for its code does not fit. It is
	// never stored.
	Remedy string `json:"-"`
}

// validate returns an error for an inconsistent outcome. Only successes and final refusals are ever stored.
func (o *Outcome) validate() error {
	switch {
	case o.Exit != 0 && (o.Exit < 3 || o.Exit > 5):
		return fmt.Errorf("exit status %d is never stored", o.Exit)
	case (o.Exit == 0) != (o.ReasonCode == Done):
		return fmt.Errorf("exit status %d and reason %q contradict each other", o.Exit, o.ReasonCode)
	case o.Exit == 0 && len(o.Holds) > 0:
		return errors.New("it reports both success and holds")
	case o.Command == "" || o.Fingerprint.IsZero():
		return errors.New("it does not say what was done")
	}
	return nil
}

// owner returns the fields of the outcome's command from which the file's name is derived.
func (o *Outcome) owner() Command {
	return Command{OperationID: o.OperationID, Principal: o.Principal, GoalID: o.GoalID}
}

// Done is the reason code of success.
const Done = "done"

// Outcome returns the stored outcome of a command, or nil. It looks only in this folder. A file that is
// malformed, inconsistent, of an unknown schema or for another command is refused with a *TamperedError.
func (f *Folder) Outcome(c Command) (*Outcome, error) {
	o, err := f.readOutcome(f.outcomePath(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return o, err
}

// readOutcome reads and verifies an outcome file.
func (f *Folder) readOutcome(path string) (*Outcome, error) {
	var o Outcome
	if err := f.readDocument(outcomeFormat, path, &o); err != nil {
		return nil, err
	}
	tampered := func(format string, args ...any) (*Outcome, error) {
		return nil, &TamperedError{File: filepath.Base(path), Detail: fmt.Sprintf(format, args...)}
	}
	if o.GoalID != f.goal || f.outcomePath(o.owner()) != path {
		return tampered("it is the outcome of something else")
	}
	if err := o.validate(); err != nil {
		return tampered("%v", err)
	}
	return &o, nil
}

// StoreOutcome stores a command's outcome. An existing outcome is never replaced. If o has no SchemaVersion,
// OperationID, Principal or GoalID, they are filled in; c needs the folder's GoalID.
func (f *Folder) StoreOutcome(c Command, o Outcome) error {
	there, err := f.Outcome(c)
	if err != nil || there != nil {
		return err
	}
	o.SchemaVersion = cmp.Or(o.SchemaVersion, OutcomeSchema)
	o.OperationID = cmp.Or(o.OperationID, c.OperationID)
	o.Principal = cmp.Or(o.Principal, c.Principal)
	err = errors.Join(f.setGoalID(&o.GoalID), o.validate())
	if err == nil && o.owner().fileKey() != c.fileKey() {
		err = errors.New("it needs a Command with the same OperationID, Principal and GoalID")
	}
	if err != nil {
		return fmt.Errorf("the outcome of operation %s cannot be stored: %w", c.OperationID, err)
	}
	return outcomeFormat.write(f.outcomePath(c), o)
}

func (f *Folder) outcomePath(c Command) string {
	return filepath.Join(f.dir, "outcomes", c.fileKey()+".json")
}

// Outcomes returns all stored outcomes, oldest first. If some cannot be read, it returns the others together with
// the first error.
func (f *Folder) Outcomes() ([]Outcome, error) {
	names, err := f.listDocuments("outcomes")
	if err != nil {
		return nil, err
	}
	var all []Outcome
	for _, name := range names {
		var o Outcome
		if unread := outcomeFormat.read(filepath.Join(f.dir, "outcomes", name), &o); unread != nil {
			err = cmp.Or(err, unread)
			continue
		}
		all = append(all, o)
	}
	slices.SortStableFunc(all, func(a, b Outcome) int { return a.At.Compare(b.At) })
	return all, err
}
