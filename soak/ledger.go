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
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Kind is what a line of the ledger says.
type Kind string

// The kinds of lines.
const (
	Began        Kind = "began"        // a process takes up the soak
	Beat         Kind = "beat"         // it lives; written when there was nothing else for a minute
	Asked        Kind = "asked"        // an operation is asked for, and has no answer yet
	Acknowledged Kind = "acknowledged" // it was applied: from now on its receipt must be there
	Refused      Kind = "refused"      // it was refused, and changed nothing
	Unanswered   Kind = "unanswered"   // the store could not answer; the same operation is asked again
	Moved        Kind = "moved"        // a restored store has taken the place of the old one
	WorkerEnded  Kind = "worker_ended" // the worker ended, and nobody had stopped it
	Happened     Kind = "event"        // an event of the schedule has its outcome
	Finished     Kind = "finished"     // the last day is over
)

// Entry is a line of the ledger. The three times together tell a machine that was suspended from a
// clock that was set.
type Entry struct {
	Previous  string    `json:"previous"`     // SHA-256 of the line before, without its line feed; empty in the first
	Process   int       `json:"process"`      // which process wrote it, counted from 1
	At        time.Time `json:"at"`           // by the wall clock
	Ran       int64     `json:"ran_ms"`       // since that process began, without the time in which the machine was suspended
	Suspended int64     `json:"suspended_ms"` // how long the machine was suspended since the process began
	Kind      Kind      `json:"kind"`
	Program   string    `json:"program,omitempty"`   // began: its version
	Operation string    `json:"operation,omitempty"` // its id
	Request   string    `json:"request,omitempty"`   // asked: the whole command, as JSON
	Receipt   string    `json:"receipt,omitempty"`   // acknowledged: SHA-256 of the receipt's canonical form
	Reason    string    `json:"reason,omitempty"`    // refused, unanswered, worker_ended
	Event     string    `json:"event,omitempty"`     // its name in the schedule
	Day       int       `json:"day,omitempty"`       // of the schedule, from 1
	Outcome   Outcome   `json:"outcome,omitempty"`   // of the event
	Detail    string    `json:"detail,omitempty"`    // what was seen, for people
	Evidence  string    `json:"evidence,omitempty"`  // folder with what a failed event left
	Place     string    `json:"place,omitempty"`     // moved: the store is in the folder storePLACE since then
	Consumed  uint64    `json:"consumed,omitempty"`  // cursor up to which the consumer has read
	Head      uint64    `json:"head,omitempty"`      // cursor of the newest transaction
	Digest    string    `json:"history,omitempty"`   // logical digest of the history up to head
	Checked   int       `json:"checked,omitempty"`   // how many acknowledged operations were found, each once
}

// LedgerName is the ledger's name in the folder of a soak. PlanSchema versions its format too.
const LedgerName = "ledger.jsonl"

// ledger is open for one process, which holds its lock.
type ledger struct {
	file *faultio.File
	last string
	lock *lockfile.Lock
}

// readLedger shows every line in order. It returns the digest of the last one, and how long the
// whole lines are: a crash may have left a part of one behind them.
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
			return last, completeBytes, nil // without its line feed it was never written to its end
		}
		if err != nil {
			return "", 0, err
		}
		var e Entry
		if err := json.Unmarshal(line, &e); err != nil || e.Previous != last {
			return "", 0, hold.Refuse(hold.KindUnproved, "soak_ledger_damaged",
				"line %d of the ledger is not what was written there", n)
		}
		visit(e)
		last, completeBytes = authority.DigestOf(line[:len(line)-1]).String(), completeBytes+int64(len(line))
	}
}

// openLedger takes the ledger's lock and reads it. A soak that another process runs is refused.
func openLedger(ctx context.Context, dir string, visit func(Entry)) (*ledger, error) {
	path := filepath.Join(dir, LedgerName)
	lock, err := lockfile.AcquireKernel(ctx, path, time.Second, "soak")
	if _, busy := errors.AsType[*lockfile.BusyError](err); busy {
		return nil, &hold.Refusal{Kind: hold.KindRefused, Reason: "soak_running", Sentence: "another process runs this soak", Err: err}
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

// append makes a line durable.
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

// isRunning reports whether a process runs the soak, by the lock that the kernel takes from a dead one.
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
