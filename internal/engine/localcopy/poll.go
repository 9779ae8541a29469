package localcopy

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// pollInterval does not grow with the work, as a migration's does: what a pause leaves uncopied can be lost.
const pollInterval = time.Second

// copier is the state of one running copy.
type copier struct {
	g *storeops.Goal

	server    manifest.Binding // the store that the selector last named
	serverEnd authority.Cursor
	// compared is the server's bookmark at the file's last commit. It is nil until both have been compared in full.
	compared *authority.Bookmark
	waitsFor error // the error of the last poll
	// checkedRecord is the recorded URL with which the server was last compared.
	checkedRecord string
	database      reconcile.DatabaseCheck // the result of that comparison

	file     driver.Ref
	verified authority.Lineage // of the file
	lastStat fs.FileInfo       // of the file; nil until it has been opened
	// unrecorded says why copy.json does not name the file, if the last attempt to write it has failed.
	unrecorded error
}

func newCopier(g *storeops.Goal, path string) *copier {
	goal := g.Place.GoalID()
	file := driver.Ref{Kind: authority.KindSQLite, Goal: goal, Path: path, Identity: Identity(goal), IsExport: true}
	return &copier{g: g, file: file}
}

// pausedError describes a state of the Goal that another command will end.
type pausedError string

func (e pausedError) Error() string { return string(e) }

const errFrozen pausedError = "the Goal is frozen"

// follow polls until ctx ends, a limit other than zero has passed, or waiting cannot help.
func (c *copier) follow(ctx context.Context, limit time.Duration, show func(Progress)) error {
	began := time.Now()
	for ctx.Err() == nil {
		err := c.poll(ctx)
		if ctx.Err() != nil {
			break
		}
		if err != nil && !isTemporary(err) {
			return err
		}
		c.waitsFor = err
		c.g.Watch = nil // only the first poll is long
		show(c.describeProgress())
		pause := pollInterval
		if limit != 0 {
			pause = min(pause, limit-time.Since(began))
		}
		if pause <= 0 {
			return refuseIfPaused(c.waitsFor)
		}
		_ = lockfile.Pause(ctx, pause) // it fails only when ctx ends
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || c.verified.End.Cursor == 0 {
		return ctx.Err()
	}
	return nil
}

// refuseIfPaused fails a copy with a time limit, whose caller takes success to mean that the file is current.
func refuseIfPaused(lastPoll error) error {
	if paused, is := errors.AsType[pausedError](lastPoll); is {
		return failure.Refuse(failure.KindUnreachable, "source_busy", "the copy may lack commits, since %s", paused).
			WithRemedy("follow `status` until the Goal takes writes again")
	}
	return lastPoll
}

func (c *copier) describeProgress() Progress {
	progress := Progress{Copied: c.verified.End.Cursor, Server: c.serverEnd}
	if c.waitsFor != nil {
		progress.Waits = diagnosis.Describe(c.waitsFor)
	}
	return progress
}

// isTemporary is false for a refused login, since servers ban a client that repeats one every second.
func isTemporary(err error) bool {
	if _, isPaused := errors.AsType[pausedError](err); isPaused {
		return true
	}
	failed, ofStore := errors.AsType[*authority.Error](err)
	return ofStore && failed.Kind == authority.KindPostgreSQL && diagnosis.IsUnread(err) &&
		!diagnosis.IsDamaged(err) && !diagnosis.Of(err).Condition.RefusesClient()
}

// poll copies the new commits. It sets the file's time if the file then has all that agents can have committed.
func (c *copier) poll(ctx context.Context) error {
	if err := c.checkFileNotReplaced(ctx); err != nil {
		return err
	}
	server, err := c.locateServer()
	if err != nil {
		return err
	}
	now, err := c.examineServer(ctx, server)
	if err != nil {
		return err
	}
	if !c.isCurrent(now) {
		guard, _ := c.admit(ctx, server) // after a loss nothing is recorded, and the file decides whether to go on
		if err := c.copyNewCommits(ctx, server, guard); err != nil {
			return c.excuseIfFrozen(ctx, server, err)
		}
	}
	return c.setFileTime()
}

// examineServer returns the server's state, or an error if the agents do not commit there now.
func (c *copier) examineServer(ctx context.Context, server driver.Ref) (authority.Glance, error) {
	now, err := c.askServer(ctx, server)
	switch {
	case err != nil:
		return now, err
	case now.Standby:
		return now, pausedError("the server is a standby")
	case !now.Open && now.End.Cursor <= c.verified.End.Cursor, now.Candidate != "":
		return now, errFrozen
	}
	isUnchecked := !c.database.WasMade() || c.database.Finding == reconcile.Unread
	// A former primary may have come back, at an address that the agents have left.
	if isUnchecked || c.waitsFor != nil || c.readRecordedURL() != c.checkedRecord {
		if err := c.checkIsAgentsDatabase(ctx); err != nil {
			return now, err
		}
	}
	c.serverEnd = now.End.Cursor
	return now, nil
}

func (c *copier) isCurrent(now authority.Glance) bool {
	return c.compared != nil && now.EndsAt(*c.compared)
}

// excuseIfFrozen replaces an error if a move has meanwhile fenced the Goal, and may have set its rows aside.
func (c *copier) excuseIfFrozen(ctx context.Context, ref driver.Ref, err error) error {
	if now, unread := c.g.Stores.Glance(ctx, ref); unread == nil && !now.Open && errors.Is(err, errServerBehind) {
		return errFrozen
	}
	return err
}

// locateServer reads the selector and the recorded address each time, so that the copy follows an adoption.
func (c *copier) locateServer() (driver.Ref, error) {
	if err := c.readSelector(); err != nil {
		return driver.Ref{}, err
	}
	return c.g.Live(c.server, driver.AccessReadOnly), nil
}

// askServer returns the server's state, or an error if it is not the Goal's store.
func (c *copier) askServer(ctx context.Context, server driver.Ref) (authority.Glance, error) {
	now, err := c.g.Stores.Glance(ctx, server)
	switch {
	case err != nil:
	case now.Identity != c.server.Identity:
		err = pausedError("the database has another identity than the Goal's selector names")
	case now.Went != "":
		err = refuseToFollow("the Goal has moved to " + now.Went.Called())
	}
	return now, err
}

// readSelector sets c.server. A frozen Goal keeps the server that it had.
func (c *copier) readSelector() error {
	selector := fence.ReadSelector(c.g.Place)
	switch s := selector.Selection; {
	case s != nil && s.TenantID == storename.ServiceTenant:
		return refuseToFollow("this host reaches the Goal through another host's service")
	case s != nil && s.TenantID != "":
		c.server = manifest.Binding{Kind: s.Provider, Identity: s.StoreIdentity, Tenant: s.TenantID}
		return nil
	case selector.State == fence.SelectorUnreadable:
		return pausedError("the Goal's selector cannot be read")
	case selector.Frozen == nil:
		return refuseToFollow("the Goal is not in PostgreSQL")
	}
	if open, err := transferlog.Open(c.g.Folder); err == nil && open != nil && open.State == transferlog.HandedOver {
		return refuseToFollow("the Goal was handed over")
	}
	if c.server.Tenant == "" {
		return errFrozen
	}
	return nil
}

var errNothingToFollow = errors.New("this host does not connect to the Goal in PostgreSQL")

func refuseToFollow(cause string) error {
	refusal := failure.Refuse(failure.KindRefused, "authority_changed", "%s, so there is nothing to follow", cause).
		WithRemedy("run the copy only while this host connects to the Goal in PostgreSQL")
	refusal.Err = errNothingToFollow
	return refusal
}
