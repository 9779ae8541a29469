package soak

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Kind is the type of a ledger entry.
type Kind string

// The kinds of entries.
const (
	Began        Kind = "began"        // a runner process started or resumed the soak
	Beat         Kind = "beat"         // a heartbeat, written after a minute without another entry
	Asked        Kind = "asked"        // an operation was requested, and has no result yet
	Acknowledged Kind = "acknowledged" // the operation was applied; from now on the store must have its receipt
	Refused      Kind = "refused"      // the operation was refused, and changed nothing
	Unanswered   Kind = "unanswered"   // the store failed to answer; the same operation will be retried
	Moved        Kind = "moved"        // a restored store replaced the old one
	WorkerEnded  Kind = "worker_ended" // the worker exited unexpectedly
	Happened     Kind = "event"        // a scheduled event finished
	Finished     Kind = "finished"     // the last day is over
)

// Entry is one line of the ledger. At, Ran and Suspended together distinguish a suspended machine from a changed
// wall clock.
type Entry struct {
	Previous  string    `json:"previous"`     // SHA-256 of the line before, without its line feed; empty in the first
	Process   int       `json:"process"`      // which process wrote it, counted from 1
	At        time.Time `json:"at"`           // by the wall clock
	Ran       int64     `json:"ran_ms"`       // time since that process started, excluding suspensions
	Suspended int64     `json:"suspended_ms"` // how long the machine was suspended since the process began
	Kind      Kind      `json:"kind"`
	Program   string    `json:"program,omitempty"`   // began: the program's version
	Operation string    `json:"operation,omitempty"` // the operation id
	Request   string    `json:"request,omitempty"`   // asked: the whole command, as JSON
	Receipt   string    `json:"receipt,omitempty"`   // acknowledged: SHA-256 of the receipt's canonical form
	Reason    string    `json:"reason,omitempty"`    // refused, unanswered, worker_ended
	Event     string    `json:"event,omitempty"`     // the event's name
	Day       int       `json:"day,omitempty"`       // the day of the schedule, from 1
	Outcome   Outcome   `json:"outcome,omitempty"`   // the event's outcome
	Detail    string    `json:"detail,omitempty"`    // a readable description of the outcome
	Evidence  string    `json:"evidence,omitempty"`  // the folder with the files saved for a failed event
	Place     string    `json:"place,omitempty"`     // moved: the suffix of the new store's folder or tenant
	Consumed  uint64    `json:"consumed,omitempty"`  // cursor up to which the consumer has read
	Head      uint64    `json:"head,omitempty"`      // cursor of the newest transaction
	Digest    string    `json:"history,omitempty"`   // logical digest of the history up to head
	Checked   int       `json:"checked,omitempty"`   // how many acknowledged operations were found, each once
}

// LedgerName is the ledger's file name in a soak's folder. PlanSchema is the version of its format too.
const LedgerName = "ledger.jsonl"

// ledger is the ledger file, opened for appending by the process that holds its lock.
type ledger struct {
	file *faultio.File
	last string
	lock *lockfile.Lock
}

// readLedger calls visit with each entry in order. It returns the digest of the last line and the total length of
// the complete lines, which a crash may have left followed by a partial line.
func readLedger(dir string, visit func(Entry)) (last string, completeBytes int64, err error) {
	file, err := system.Open(filepath.Join(dir, LedgerName))
	if errors.Is(err, fs.ErrNotExist) {
		return "", 0, nil
	}
	if err != nil {
		return "", 0, err
	}
	defer file.Close()
	lines := bufio.NewReaderSize(file, 64<<10)
	for n := 1; ; n++ {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return last, completeBytes, nil // a line without a line feed is incomplete, and is ignored
		}
		if err != nil {
			return "", 0, err
		}
		var e Entry
		if err := json.Unmarshal(line, &e); err != nil || e.Previous != last {
			return "", 0, failure.Refuse(failure.KindUnproved, "soak_ledger_damaged",
				"line %d of the ledger is not what was written there", n)
		}
		visit(e)
		last, completeBytes = authority.DigestOf(line[:len(line)-1]).String(), completeBytes+int64(len(line))
	}
}

// openLedger locks and reads the ledger, and removes any partial last line. It refuses if another process is
// running the soak.
func openLedger(ctx context.Context, dir string, visit func(Entry)) (*ledger, error) {
	path := filepath.Join(dir, LedgerName)
	lock, err := lockfile.AcquireKernel(ctx, path, time.Second, "soak")
	if _, busy := errors.AsType[*lockfile.BusyError](err); busy {
		return nil, &failure.Refusal{Kind: failure.KindRefused, Reason: "soak_running", Sentence: "another process runs this soak", Err: err}
	}
	if err != nil {
		return nil, err
	}
	l := &ledger{lock: lock}
	var whole int64
	if l.last, whole, err = readLedger(dir, visit); err == nil {
		l.file, err = faultio.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	}
	if err == nil {
		err = errors.Join(l.file.Truncate(whole), faultio.SyncDir(dir))
	}
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

// append writes an entry, chained to the previous one by its digest, and flushes it to disk.
func (l *ledger) append(e Entry) error {
	e.Previous = l.last
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if _, err := l.file.Write(append(line, '\n')); err != nil {
		return fmt.Errorf("the ledger cannot be written: %w", err)
	}
	l.last = authority.DigestOf(line).String()
	return l.file.Sync()
}

func (l *ledger) close() error {
	var err error
	if l.file != nil {
		err = l.file.Close()
	}
	return errors.Join(err, l.lock.Release())
}

// isRunning reports whether a process is running the soak. It tests the ledger's lock, which the kernel releases
// when its holder dies.
func isRunning(dir string) (bool, error) {
	file, err := system.Open(filepath.Join(dir, LedgerName+".lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close()
	free, err := system.TryLock(file.Fd())
	if err != nil || !free {
		return err == nil, err
	}
	return false, system.Unlock(file.Fd())
}
