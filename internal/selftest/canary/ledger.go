package canary

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Kind is the kind of a ledger entry.
type Kind string

// The kinds of entry. Only an effect stands for a change outside the store.
const (
	Effect      Kind = "effect"      // one step of a Todo was performed
	FenceLost   Kind = "fence_lost"  // the agent stopped, because it lost its lease
	TakenFirst  Kind = "taken_first" // another agent claimed the Todo first
	Unreachable Kind = "unreachable" // the store was unreachable
	Operation   Kind = "operation"   // a command was acknowledged
	Replayed    Kind = "replayed"    // a command was sent again, and got the same receipt
)

// Entry is one line of the ledger. It contains ids, counters, digests and a time, but never Todo text.
type Entry struct {
	Kind       Kind      `json:"kind"`
	Agent      string    `json:"agent"`
	TodoID     string    `json:"todo_id,omitempty"`
	Step       int       `json:"step"`
	LeaseID    string    `json:"lease_id,omitempty"`
	LeaseEpoch int64     `json:"lease_epoch,omitempty"`
	Operation  string    `json:"operation_id,omitempty"`
	Command    string    `json:"command,omitempty"`
	Receipt    string    `json:"receipt_sha256,omitempty"`
	At         time.Time `json:"at"`
}

// Ledger is the file in which both agents log what they do. Each line is appended in a single write.
type Ledger struct{ Path string }

// Append adds an entry to the end of the ledger.
func (l Ledger) Append(e Entry) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	file, err := faultio.OpenFile(l.Path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(append(text, '\n'))
	return errors.Join(err, file.Close())
}

// Entries reads every line in the order in which they were written.
func (l Ledger) Entries() ([]Entry, error) {
	text, err := system.ReadFile(l.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []Entry
	for line := range bytes.Lines(text) {
		var e Entry
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("line %d of the ledger: %w", len(all)+1, err)
		}
		all = append(all, e)
	}
	return all, nil
}

// countPerformedSteps returns how many steps of a Todo have been performed, by any agent.
func (l Ledger) countPerformedSteps(todo string) (int, error) {
	all, err := l.Entries()
	n := 0
	for _, e := range all {
		if e.Kind == Effect && e.TodoID == todo {
			n++
		}
	}
	return n, err
}

// MarkName is the file in a runtime root that makes a Goal disposable. It holds the Goal
// id and a line feed, so that a copied root does not mark another Goal.
const MarkName = ".loopx-migrate-disposable"

// ErrNotDisposable reports a Goal that is not marked disposable.
var ErrNotDisposable = errors.New("the goal is not marked disposable")

// Mark marks a Goal disposable.
func Mark(root, goal string) error {
	file, err := faultio.OpenFile(filepath.Join(root, MarkName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write([]byte(goal + "\n"))
	return errors.Join(err, file.Close())
}

// CheckMark returns ErrNotDisposable unless the mark names exactly this Goal.
func CheckMark(root, goal string) error {
	path := filepath.Join(root, MarkName)
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ErrNotDisposable
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%w: its mark is no file", ErrNotDisposable)
	}
	text, err := system.ReadFile(path)
	if err == nil && string(text) != goal+"\n" {
		return fmt.Errorf("%w: its mark names another", ErrNotDisposable)
	}
	return err
}
