// Package writable checks, without running LoopX, whether an agent could write to a live store. It finds problems
// that LoopX's dry run misses because that stops before the commit: a full disk, a foreign trigger, a missing
// privilege. It commits nothing and creates no file.
package writable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Finding is a problem that blocks writes, or soon may. Remedy is an instruction that can follow the word "first".
type Finding struct{ Code, Cause, Remedy string }

// Report is the result of Check.
type Report struct {
	Obstacle *Finding // nil if a write would succeed
	Warnings []Finding
	Evidence string
	// Readers are the PostgreSQL roles that may use the schema but cannot commit. The server cannot tell a dashboard's
	// role from an agents' role that has lost all of its privileges.
	Readers []string `json:"-"`
	// Condition is ReadOnly if a setting of PostgreSQL is the obstacle.
	Condition diagnosis.Condition `json:"-"`
}

const restorePrivileges = "correct that in PostgreSQL; pg install restores any missing privilege"

// ReaderOfAgents returns the obstacle for one of a report's Readers that agents are known to use.
func ReaderOfAgents(role string) Finding {
	cause := fmt.Sprintf("PostgreSQL refuses writes: the role lacks the privileges to commit (role %q)", role)
	return Finding{string(authority.ReasonWriteUnavailable), cause, restorePrivileges}
}

// stuckAfter is how long one transaction may hold a store before it counts as stuck. LoopX's take milliseconds.
const stuckAfter = 2 * time.Second

// Check runs CheckQuickly, and also verifies the rows that a write reads back after its commit.
func Check(ctx context.Context, g *storeops.Goal, live manifest.Binding, head authority.Head) (r Report, err error) {
	if r, err = CheckQuickly(ctx, g, live, head); err == nil && r.Obstacle == nil {
		r.Obstacle, err = verifyRecentRows(ctx, g, live, head)
	}
	return r, err
}

// CheckQuickly checks that LoopX's lock directory and the store are writable and have enough free space.
func CheckQuickly(ctx context.Context, g *storeops.Goal, live manifest.Binding, head authority.Head) (r Report, err error) {
	const block = 4096
	c := checker{g, agentUID(g), &r}
	locks, path := filepath.Dir(g.Place.MaintenanceLock()), g.Live(live, driver.AccessReadOnly).Path
	if err := c.checkDirectory(locks, "LoopX's lock directory", block, 0); err != nil {
		return r, err
	}
	switch live.Kind {
	case authority.KindLegacy:
		if path = g.Registration.StateFile; path == "" {
			return r, nil
		}
		r.Obstacle = cmp.Or(r.Obstacle, StateFile(g))
		if err := c.checkStateFileLock(ctx, path); err != nil {
			return r, err
		}
		fallthrough
	case authority.KindFile: // each write makes a new copy of the file
		size := sizeOf(path)
		r.Evidence = "the store's directory is writable and has room"
		err = c.checkDirectory(filepath.Dir(path), "the store's directory", size+block, estimateGrowth(size, head))
	case authority.KindSQLite:
		r.Evidence = "the database and its directory are writable and have room"
		if err = c.checkSQLite(ctx, path, head); err == nil && r.Obstacle == nil {
			err = c.checkForeignTriggers(ctx, live)
		}
	case authority.KindPostgreSQL:
		err = c.checkHeadAndPostgres(ctx, live, head)
	}
	return r, err
}

// StateFile says why LoopX could not replace the state file, or returns nil.
func StateFile(g *storeops.Goal) *Finding {
	path := g.Registration.StateFile
	if system.MountPoint(path) {
		return &Finding{"state_file_mounted", "the state file is a mount point", "mount the state file's directory instead"}
	}
	if err := system.Writable(storeops.NearestExistingDir(filepath.Dir(path)), agentUID(g)); isWriteDenied(err) {
		return &Finding{"no_permission", "the state file's directory is not writable: " + errors.Unwrap(err).Error(), "make it writable for the agents"}
	}
	return nil
}

// agentUID returns the id of the user that agents run as: the owner of the runtime root.
func agentUID(g *storeops.Goal) int {
	if info, err := os.Stat(g.Place.Root()); err == nil {
		if file, known := system.Of(info); known {
			return file.UID
		}
	}
	return os.Geteuid()
}

type checker struct {
	goal   *storeops.Goal
	uid    int
	report *Report
}

// setObstacle records an obstacle, unless the report already has one.
func (c checker) setObstacle(code, cause, remedy string) {
	if c.report.Obstacle == nil {
		c.report.Obstacle = &Finding{code, cause, remedy}
	}
}

func isWriteDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// checkWriteAccess records an obstacle if agents may not write to path. A missing path is not an error.
func (c checker) checkWriteAccess(path, name string) error {
	err := system.Writable(path, c.uid)
	if isWriteDenied(err) {
		c.setObstacle("no_permission", name+" is not writable: "+errors.Unwrap(err).Error(), "make "+c.goal.Place.Rel(path)+" writable for the agents")
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkDirectory records an obstacle unless agents can write need bytes in the directory. It warns if less than
// reserve would then be left.
func (c checker) checkDirectory(path, name string, need, reserve int64) error {
	path = storeops.NearestExistingDir(path)
	if err := c.checkWriteAccess(path, name); err != nil {
		return err
	}
	free, err := system.SpaceFor(path, c.uid)
	switch left := human.Size(int64(free)); {
	case err != nil:
	case free < uint64(need):
		c.setObstacle("no_space", fmt.Sprintf("the disk of %s is full: a write needs %s, and %s is free", name, human.Size(need), left), "free some space on that disk")
	case free < uint64(need+reserve):
		c.report.Warnings = append(c.report.Warnings, Finding{Code: "no_space", Cause: "the store's disk will soon be full: " + left + " is free"})
	}
	return err
}

// estimateGrowth estimates the space for the next thousand commits.
func estimateGrowth(size int64, head authority.Head) int64 {
	return 1000 * size / int64(max(head.Cursor, 1))
}

func sizeOf(path string) int64 {
	if info, err := os.Stat(path); err == nil {
		return info.Size()
	}
	return 0
}

func (c checker) checkSQLite(ctx context.Context, path string, head authority.Head) error {
	const logAndIndex = 64 << 10 // a new -shm file, and the pages of a small commit
	err := errors.Join(c.checkWriteAccess(path, "the database"), c.checkWriteAccess(path+"-wal", "the database's log"), c.checkWriteAccess(path+"-shm", "the database's index"),
		c.checkDirectory(filepath.Dir(path), "the database's directory", logAndIndex+int64(len(head.Projection)), estimateGrowth(sizeOf(path), head)))
	written := func() (at time.Time) {
		if log, err := os.Stat(path + "-wal"); err == nil {
			at = log.ModTime()
		}
		return at
	}
	pid, before := system.WALWriter(path), written()
	for end := time.Now().Add(stuckAfter); err == nil && pid != 0 && system.WALWriter(path) == pid && written().Equal(before); {
		if time.Now().After(end) {
			c.setObstacle("lock_stuck", fmt.Sprintf("process %d keeps a write transaction open on the database", pid), fmt.Sprintf("end the transaction of process %d", pid))
			break
		}
		err = lockfile.Pause(ctx, 20*time.Millisecond)
	}
	return err
}

// checkStateFileLock checks that the lock which every write to Markdown files takes is accessible and not stuck.
// It covers only holders that leave no record of themselves; lockfile.FindStuck checks the others.
func (c checker) checkStateFileLock(ctx context.Context, state string) error {
	if err := c.checkWriteAccess(lockfile.KernelFile(state), "the state file's lock"); err != nil {
		return err
	}
	first, held := lockfile.HeldWithoutRecord(state)
	for pid, end := first, time.Now().Add(stuckAfter); held && pid == first; pid, held = lockfile.HeldWithoutRecord(state) {
		if time.Now().After(end) {
			holder := "another process"
			if pid > 0 {
				holder = fmt.Sprint("process ", pid)
			}
			c.setObstacle("lock_stuck", holder+" keeps the state file locked", "end "+holder+", or have it release the lock")
			break
		}
		if err := lockfile.Pause(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// verifyRecentRows verifies the rows that a write to SQLite reads after its commit, to look up its receipt: those
// since the newest checkpoint, at most 64.
func verifyRecentRows(ctx context.Context, g *storeops.Goal, live manifest.Binding, head authority.Head) (*Finding, error) {
	if live.Kind != authority.KindSQLite || head.Cursor == 0 {
		return nil, nil
	}
	_, err := storeops.ReadWithFallback(ctx, storeops.QuickReadRef(g, live), func(ref driver.Ref) (authority.Page, error) {
		return storeops.Query(ctx, g.Stores, ref, func(store authority.History, ctx context.Context) (authority.Page, error) {
			return store.Scan(ctx, head.Cursor-1, 1)
		})
	})
	if diagnosis.IsDamaged(err) {
		return Damaged(), nil
	}
	return nil, err
}

// Damaged returns the finding for a store that LoopX refuses as damaged.
func Damaged() *Finding {
	return &Finding{string(authority.ReasonProtocolViolation), "its store is damaged", "locate the damage with verify, and restore the store from a backup"}
}

// checkForeignTriggers tests whether a trigger or constraint that was added to the SQLite database rejects
// commits.
func (c checker) checkForeignTriggers(ctx context.Context, live manifest.Binding) error {
	obstacle, err := storeops.ReadWithFallback(ctx, storeops.QuickReadRef(c.goal, live), func(ref driver.Ref) (string, error) {
		return storeops.Query(ctx, c.goal.Stores, ref, func(store authority.History, ctx context.Context) (string, error) {
			if s, able := store.(driver.ObstacleFinder); able {
				return s.Obstacle(ctx)
			}
			return "", nil
		})
	})
	if obstacle != "" {
		c.setObstacle(string(authority.ReasonWriteUnavailable), "a trigger or constraint that was added to the database refuses commits: "+obstacle,
			"drop it; sqlite3 lists it with .schema")
	}
	return err
}

// gatewayStore is a store that commits through a gateway. The gateway runs the check itself.
type gatewayStore interface {
	Writability(context.Context) (Report, error)
}

// Server is the form of Check that a gateway runs: it checks only the PostgreSQL server, and none of LoopX's
// files.
func Server(ctx context.Context, g *storeops.Goal, live manifest.Binding) (r Report, err error) {
	err = checker{goal: g, report: &r}.checkPostgres(ctx, live)
	return r, err
}

func (c checker) checkPostgres(ctx context.Context, live manifest.Binding) error {
	return c.goal.With(ctx, c.goal.Live(live, driver.AccessReadOnly), func(store authority.History) error {
		if g, is := store.(gatewayStore); is {
			found, err := g.Writability(ctx)
			c.report.Evidence, c.report.Warnings = found.Evidence, append(c.report.Warnings, found.Warnings...)
			if o := found.Obstacle; o != nil {
				c.setObstacle(o.Code, o.Cause, o.Remedy)
			}
			return err
		}
		s, able := store.(driver.RoleLister)
		if !able {
			return nil
		}
		return c.checkRoles(ctx, s)
	})
}

// Roles is [Server] for a store that is open.
func Roles(ctx context.Context, s driver.RoleLister) (r Report, err error) {
	err = checker{report: &r}.checkRoles(ctx, s)
	return r, err
}

func (c checker) checkRoles(ctx context.Context, s driver.RoleLister) error {
	const code = string(authority.ReasonWriteUnavailable)
	roles, found, err := s.CheckWriters(ctx, stuckAfter)
	var obstacles []string
	for _, obstacle := range found {
		if obstacle.Kind == driver.OnlyReads {
			c.report.Readers = append(c.report.Readers, obstacle.Role)
		} else {
			obstacles = append(obstacles, obstacle.Text)
		}
	}
	if err == nil && len(roles) == 0 {
		first := cmp.Or(found...) // readers come last
		remedy := cmp.Or(first.Remedy, obstacleRemedies[first.Kind], "correct that in PostgreSQL")
		c.setObstacle(code, "PostgreSQL refuses writes: "+strings.Join(obstacles, "; "), remedy)
		if first.Kind == driver.ReadOnly {
			c.report.Condition = diagnosis.ReadOnly
		}
		return nil
	}
	c.report.Evidence = "PostgreSQL lets these roles commit: " + strings.Join(roles, ", ")
	for _, obstacle := range obstacles {
		cause := "PostgreSQL refuses the writes of some agents: " + obstacle
		c.report.Warnings = append(c.report.Warnings, Finding{Code: code, Cause: cause})
	}
	return err
}

var obstacleRemedies = map[driver.ObstacleKind]string{
	driver.Standby:            diagnosis.Standby.Remedy,
	driver.HeldLock:           "have that session end its transaction; pg_stat_activity shows whose it is",
	driver.SynchronousStandby: diagnosis.RestoreStandby,
	driver.MissingPrivilege:   restorePrivileges,
	driver.ReadOnly: "turn that setting off; providers set it when storage is full. To move the Goal out " +
		"instead, add the parameter options=-c%20default_transaction_read_only%3Doff to the URL of that command",
}

// ServerDown reports whether an error shows that PostgreSQL is unavailable to every user on this host. An error
// that only rejects this user's session does not count, because agents may still connect.
func ServerDown(err error) bool {
	if c := diagnosis.Of(err).Condition; c != "" {
		return c == diagnosis.NoAnswer || c == diagnosis.Closed || c == diagnosis.Suspended
	}
	type serverError interface {
		error
		SQLState() string
	}
	if said, is := errors.AsType[serverError](err); is {
		return strings.HasPrefix(said.SQLState(), "57P0") || said.SQLState() == "55000" // stopping, starting, or closed to connections
	}
	failure, is := errors.AsType[*authority.Error](err)
	return is && failure.Kind == authority.KindPostgreSQL && failure.Class == authority.ClassUnavailable
}
