package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// fencePrefix starts the name of every object that this tool creates in LoopX's database.
const fencePrefix = "loopx_migrate_fence_"

// The tables and operations that a fence blocks. LoopX's commit inserts into the first two tables and updates the
// third.
var (
	fencedTables     = []string{"commits", "checkpoints", "head"}
	fencedOperations = []string{"INSERT", "UPDATE", "DELETE"}
	fenceTriggers    = len(fencedTables) * len(fencedOperations)
)

// fenceIDPattern extracts the fence id from a trigger's SQL. It is compiled on first use, so that it does not slow
// the start of commands that use no fence.
var fenceIDPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`RAISE\(ABORT, '` + authority.FenceMessage + `([A-Za-z0-9._:-]{1,200})'\)`)
})

func fenceTriggerSQL(table, operation, fenceID string) string {
	return fmt.Sprintf("CREATE TRIGGER %s%s_%s BEFORE %s ON %s BEGIN SELECT RAISE(ABORT, '%s%s'); END",
		fencePrefix, table, strings.ToLower(operation), operation, table, authority.FenceMessage, fenceID)
}

// EngageFence makes every write to the store's tables fail with the fence id. In the same transaction it checks
// that the head is the expected one, so each commit either is part of that head or fails. An existing fence with
// the same id is kept. The errors are ReasonFenceID, ClassConflict with ReasonFenceHeld (another fence) or
// ReasonRevisionMismatch, and those of Commit.
func (s *Store) EngageFence(ctx context.Context, fenceID string, expected authority.Applied) error {
	err := authority.CheckFenceID(fenceID)
	if err == nil {
		err = s.withWriteTransaction(ctx, "engage fence", func(in *session) error { return in.engageFence(ctx, fenceID, expected) })
	}
	if err == nil {
		s.tryToEmptyLog()
	}
	return s.wrapError("fence", err, writeFailure)
}

// tryToEmptyLog checkpoints the log, which closing does not do while another process keeps a connection. Otherwise
// each read in mode Untouched would copy the whole database during the downtime. A failure costs only that time.
func (s *Store) tryToEmptyLog() {
	const waitForReaders = 250 * time.Millisecond
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writer == nil {
		return
	}
	if s.writer.setBusyTimeout(min(waitForReaders, s.options.BusyWait)) == nil {
		_ = s.writer.truncateWAL()
	}
	if s.writer.setBusyTimeout(s.options.BusyWait) != nil {
		_ = s.closeConnections() // the next call reopens the database
	}
}

func (s *session) setBusyTimeout(wait time.Duration) error {
	_, err := s.conn.ExecContext(context.Background(), fmt.Sprintf("PRAGMA busy_timeout = %d", wait.Milliseconds()))
	return err
}

func (s *session) engageFence(ctx context.Context, fenceID string, expected authority.Applied) error {
	e, err := s.verifyHead()
	if err != nil {
		return err
	}
	if now := e.toApplied(s.identity); now != expected {
		return authority.Conflict(authority.ReasonRevisionMismatch, "", now)
	}
	standing, err := s.readFence()
	if err != nil || standing == fenceID {
		return err
	}
	if standing != "" {
		return fenceHeldError("there is another fence: " + standing)
	}
	for _, table := range fencedTables {
		for _, operation := range fencedOperations {
			if _, err := s.conn.ExecContext(context.WithoutCancel(ctx), fenceTriggerSQL(table, operation, fenceID)); err != nil {
				return err
			}
		}
	}
	return nil
}

// LiftFence drops the triggers of that fence, which restores sqlite_master to its earlier content. Without a fence
// it does nothing. A fence with another id is ReasonFenceHeld.
func (s *Store) LiftFence(ctx context.Context, fenceID string) error {
	err := authority.CheckFenceID(fenceID)
	if err == nil {
		err = s.withWriteTransaction(ctx, "lift fence", func(in *session) error { return in.liftFence(ctx, fenceID) })
	}
	return s.wrapError("fence", err, writeFailure)
}

func (s *session) liftFence(ctx context.Context, fenceID string) error {
	if err := s.checkMetadata(); err != nil {
		return err
	}
	standing, err := s.readFence()
	if err != nil || standing == "" {
		return err
	}
	if standing != fenceID {
		return fenceHeldError("there is another fence: " + standing)
	}
	for _, table := range fencedTables {
		for _, operation := range fencedOperations {
			drop := "DROP TRIGGER " + fencePrefix + table + "_" + strings.ToLower(operation)
			if _, err := s.conn.ExecContext(context.WithoutCancel(ctx), drop); err != nil {
				return err
			}
		}
	}
	return nil
}

// Fence returns the id of the database's fence, if it has one. An incomplete or inconsistent set of fence triggers
// is ReasonFenceHeld. A missing database has no fence.
func (s *Store) Fence(ctx context.Context) (fenceID string, engaged bool, err error) {
	err = s.withReadTransaction(ctx, func(in *session) (err error) {
		if in == nil {
			return nil
		}
		fenceID, err = in.readFence()
		return err
	})
	if err != nil {
		return "", false, s.wrapError("fence", err, readFailure)
	}
	return fenceID, fenceID != "", nil
}

// readFence returns the id of the database's fence, or "" if it has none. It fails if the fence is incomplete.
func (s *session) readFence() (fenceID string, err error) {
	found := 0
	err = s.eachRow(func(rows *sql.Rows) error {
		var name, text string
		if err := rows.Scan(&name, &text); err != nil {
			return err
		}
		match := fenceIDPattern().FindStringSubmatch(text)
		if match == nil || fenceID != "" && match[1] != fenceID || !isExactFenceTrigger(text, match[1]) {
			return fenceHeldError("trigger " + name + " does not belong to one fence")
		}
		fenceID = match[1]
		found++
		return nil
	}, "SELECT name, sql FROM sqlite_master WHERE type = 'trigger' AND name GLOB ?", fencePrefix+"*")
	if err != nil {
		return "", err
	}
	if found != 0 && found != fenceTriggers {
		return "", fenceHeldError(fmt.Sprintf("%d of %d triggers of fence %s are in place", found, fenceTriggers, fenceID))
	}
	return fenceID, nil
}

// isExactFenceTrigger reports whether text is exactly the SQL of one of the fence's triggers. A trigger that does
// anything more could change what is committed.
func isExactFenceTrigger(text, fenceID string) bool {
	return slices.ContainsFunc(fencedTables, func(table string) bool {
		return slices.ContainsFunc(fencedOperations, func(operation string) bool { return text == fenceTriggerSQL(table, operation, fenceID) })
	})
}

func fenceHeldError(detail string) *refusal {
	return newDraft(authority.ClassConflict, authority.ReasonFenceHeld, detail).Field("sqlite_master")
}
