package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

const backupName = "backup.jsonl"

// backUpAndRestore exports the history to an archive, restores it into a new store, and continues the soak there.
// The old store is kept until the next restore.
func backUpAndRestore(ctx context.Context, r *Runner, day int) (s eventResult, err error) {
	if err := r.stopWorker(); err != nil {
		return s, err
	}
	if err := r.removeOldStores(); err != nil {
		return s, err
	}
	backup := filepath.Join(r.Dir, backupName)
	seal, err := r.writeBackup(ctx, backup)
	if err != nil {
		return s, err
	}
	place := fmt.Sprintf("-day%d-%d", day, r.processNumber)
	if err := r.restoreArchive(ctx, backup, r.Plan.storeRef(r.Dir, place), seal.Lineage.Logical); err != nil {
		return s, err
	}
	// Record the move before any agent writes to the new store.
	return eventResult{detail: fmt.Sprintf("restored %d transactions from an archive", seal.Cursor)}, r.appendEntry(Entry{Kind: Moved, Place: place})
}

// removeOldStores removes the previous backup and every local store except the current one.
func (r *Runner) removeOldStores() error {
	err := faultio.RemoveAll(filepath.Join(r.Dir, backupName))
	entries, unread := os.ReadDir(r.Dir)
	for _, entry := range entries {
		path := filepath.Join(r.Dir, entry.Name())
		if strings.HasPrefix(entry.Name(), "store") && path != storeFolder(r.Dir, r.account.storeSuffix) {
			err = errors.Join(err, faultio.RemoveAll(path))
		}
	}
	return errors.Join(err, unread)
}

func (r *Runner) writeBackup(ctx context.Context, path string) (seal export.Seal, err error) {
	store, err := r.openStore(ctx)
	if err != nil {
		return seal, err
	}
	seal, err = export.WriteArchive(ctx, path, store)
	return seal, errors.Join(err, store.Close())
}

// restoreArchive creates a store from an archive. The restored history must have the given digest.
func (r *Runner) restoreArchive(ctx context.Context, path string, to driver.Ref, digest authority.Digest) (err error) {
	archive, err := export.OpenArchive(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, archive.Close()) }()
	candidate, err := r.Stores.Candidate(ctx, to)
	if err != nil {
		return err
	}
	_, err = bootstrap.Copy(ctx, archive, nil, candidate, nil)
	if err = errors.Join(err, candidate.Close()); err != nil {
		return err
	}
	return r.verifyAndUnfence(ctx, to, digest)
}

// verifyAndUnfence verifies the restored history and, if the store is a candidate in a server, opens it for
// writes.
func (r *Runner) verifyAndUnfence(ctx context.Context, to driver.Ref, digest authority.Digest) (err error) {
	store, err := r.Stores.Open(ctx, to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	lineage, err := store.Audit(ctx, nil, nil)
	if err == nil && lineage.Logical != digest {
		err = errors.New("the restored history differs from the one that was backed up")
	}
	if standing, is := store.(driver.ServerStore); is && err == nil {
		err = standing.ReleaseCandidate(ctx, to.CandidateID, authority.Applied{Cursor: lineage.End.Cursor, Revision: lineage.End.Revision})
	}
	return err
}

// The number of Todos that the other program version works on, and of steps for each.
const (
	otherTodos = 2
	otherSteps = 2
)

// runOtherVersion has another version of this program complete some Todos. It uses the canary-agent command, which
// also exists in versions that have no soak.
func runOtherVersion(ctx context.Context, r *Runner, day int) (s eventResult, err error) {
	if r.Other == "" {
		return s, unavailableEventError("needs another version of the program: soak resume --other-program PATH")
	}
	if err := r.stopWorker(); err != nil {
		return s, err
	}
	todos, err := r.createTodos(ctx, fmt.Sprintf("todo_other_%d", day))
	if err != nil {
		return s, err
	}
	journal := canary.Ledger{Path: filepath.Join(r.Dir, fmt.Sprintf("other-program-day-%d.jsonl", day))}
	plan := canary.Plan{Run: fmt.Sprintf("%s-other-%d", r.Plan.Run, day), Goal: r.Plan.Goal(), Todos: todos, Steps: otherSteps, Pace: time.Millisecond, TTLSeconds: 60}
	program := arms.Program{Command: []string{r.Other, "--output=json", "canary-agent"}, Environment: r.Worker.Environment}
	err = program.Run(ctx, arms.Errand{Ref: r.storeRef(), Errand: canary.Errand{Plan: plan, Name: "agent-older", Habit: canary.Steady, Ledger: journal.Path}})
	if err != nil {
		return s, err
	}
	n, err := r.importCanaryLedger(journal)
	if err == nil && n < 2*otherTodos {
		err = fmt.Errorf("the other program completed %d operations and had to do %d at least", n, 2*otherTodos)
	}
	return eventResult{detail: fmt.Sprintf("version %s did %d operations", r.otherVersion(ctx), n)}, err
}

// createTodos creates the Todos for the other program version, and returns their ids.
func (r *Runner) createTodos(ctx context.Context, name string) (todos []string, err error) {
	store, err := r.openStore(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	a := r.Plan.newAuthority(store, r.Now)
	for i := range otherTodos {
		todos = append(todos, fmt.Sprintf("%s_%d", name, i))
		created, err := r.applyAndRecord(ctx, a, agents[0], createTodoCommand(todos[i]))
		if err = errors.Join(err, refusalError(created)); err != nil {
			return nil, err
		}
	}
	return todos, nil
}

// importCanaryLedger copies the operations that the store acknowledged to the other program's agent into the
// soak's ledger, and returns their number.
func (r *Runner) importCanaryLedger(journal canary.Ledger) (n int, err error) {
	entries, err := journal.Entries()
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, e := range entries {
		if e.Kind != canary.Operation || err != nil {
			continue
		}
		n++
		if r.account.receipts[e.Operation] == "" {
			err = r.appendEntry(Entry{Kind: Acknowledged, Operation: e.Operation, Receipt: e.Receipt})
		}
	}
	return n, err
}

func (r *Runner) otherVersion(ctx context.Context) string {
	command := exec.CommandContext(ctx, r.Other, "--output=json", "version")
	command.Env = r.Worker.Environment
	text, err := command.Output()
	var said struct {
		Facts struct{ Version string }
	}
	if err != nil || json.Unmarshal(text, &said) != nil || said.Facts.Version == "" {
		return "unknown"
	}
	return said.Facts.Version
}
