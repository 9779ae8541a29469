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

	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Kind is what a line of the ledger says.
type Kind string

// The kinds of lines. Only an effect changes anything outside the store.
const (
	Effect      Kind = "effect"      // one step of a Todo was performed
	FenceLost   Kind = "fence_lost"  // the agent stopped: its lease is not in force any more
	TakenFirst  Kind = "taken_first" // another agent was faster
	Unreachable Kind = "unreachable" // the store could not be asked
	Operation   Kind = "operation"   // a command was acknowledged
	Replayed    Kind = "replayed"    // and asked for again, with the same receipt
)

// Entry is one line: ids, counters, digests and a time, never a Todo's words.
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

// Ledger is the file in which both agents note what they do, each line in one write.
type Ledger struct{ Path string }

// Append adds a line behind those of everybody else.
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

// countPerformedSteps is how many steps of a Todo were performed, by whomever.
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

// ErrNotDisposable refuses a Goal without its mark.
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
