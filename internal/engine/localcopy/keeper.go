package localcopy

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// keeper keeps one Goal's copy for a [Machine]. It idles while the Goal is not in PostgreSQL.
type keeper struct {
	Found
	machine *Machine
	stop    context.CancelFunc
	status  atomic.Pointer[Status] // nil while the Goal is not in PostgreSQL

	copier  *copier
	lock    *lockfile.Lock // of the file, or nil
	loss    *loss          // nil unless the server lacks commits of the file
	backoff backoff
}

const errNotCompared pausedError = "the first comparison with the server has not finished"

func (k *keeper) run(ctx context.Context, ends time.Time) {
	k.startOver()
	defer k.unlock()
	for {
		err := k.poll(ctx)
		if errors.Is(err, errFileReplaced) { // it was set aside, or its drive was mounted or unmounted
			k.startOver()
			err = k.poll(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		k.updateStatus(err)
		if !awaitNextPoll(ctx, ends) {
			return
		}
	}
}

// startOver forgets all that is known about the file.
func (k *keeper) startOver() {
	k.unlock()
	g := k.Flow.Goal()
	g.Watch = nil // one line cannot show the progress of several Goals
	k.copier = newCopier(g, k.File)
	k.loss = nil
	k.backoff = backoff{}
}

func (k *keeper) unlock() {
	if k.lock != nil {
		_ = k.lock.Release() // its drive may be gone
		k.lock = nil
	}
}

func (k *keeper) poll(ctx context.Context) error {
	c := k.copier
	server, err := c.locateServer()
	if err != nil {
		return err
	}
	if k.backoff.appliesTo(server) {
		return k.backoff.err
	}
	err = k.copyFrom(ctx, server)
	c.waitsFor = err
	switch {
	case err == nil, isCheapToRetry(err):
		c.waitsFor = nil
		k.backoff = backoff{}
	case !isTemporary(err):
		k.backoff.extend(server, err)
	}
	return err
}

// isCheapToRetry reports whether an error says nothing against the server, and is found again without much work.
func isCheapToRetry(err error) bool {
	reason := failure.AsRefusal(err).Reason
	return errors.Is(err, errAwaitsRecovery) || reason == "folder_missing" || reason == "lock_timeout"
}

func (k *keeper) copyFrom(ctx context.Context, server driver.Ref) error {
	c, slots := k.copier, k.machine.slotsOf(server.Server)
	if err := c.checkFileNotReplaced(ctx); err != nil {
		return err
	}
	var now authority.Glance
	err := slots.connections.use(ctx, func() (err error) {
		if now, err = c.examineServer(ctx, server); err != nil || k.loss == nil {
			return err
		}
		return k.resolveLoss(ctx, server, now)
	})
	if err != nil {
		return err
	}
	if k.status.Load() == nil { // the Goal has arrived, and its first copy may take long
		k.status.Store(k.makeFirstStatus())
	}
	if c.lastStat == nil {
		if err := k.claimFile(ctx); err != nil {
			return err
		}
	}
	catchUp := func() error {
		return slots.connections.use(ctx, func() error { return k.catchUp(ctx, server, now) })
	}
	switch {
	case c.isCurrent(now):
	case c.compared == nil:
		err = slots.wholeHistories.use(ctx, catchUp)
	default:
		err = catchUp()
	}
	if err != nil {
		return err
	}
	return c.setFileTime()
}

// catchUp copies nothing from a server that lacks a seen commit, since the owner has yet to choose a history.
func (k *keeper) catchUp(ctx context.Context, server driver.Ref, now authority.Glance) error {
	c := k.copier
	guard, err := c.admit(ctx, server)
	if err != nil {
		return awaitRecovery(hold.CommitsMissing, "the server lacks commits that this host has seen", followStatus)
	}
	if err = c.copyNewCommits(ctx, server, guard); err == nil {
		return nil
	}
	if err = c.excuseIfFrozen(ctx, server, err); failure.AsRefusal(err).Reason != "history_rewritten" {
		return err
	}
	var unresolved error
	if k.loss, unresolved = c.beginLoss(ctx); unresolved == nil {
		unresolved = k.resolveLoss(ctx, server, now)
	}
	if unresolved != nil {
		return unresolved
	}
	return err // the histories differ, although their operation ids do not
}

// claimFile locks the file, unless it is not this Goal's to write.
func (k *keeper) claimFile(ctx context.Context) (err error) {
	if k.lock != nil && k.lock.Check() != nil {
		k.unlock()
	}
	if err := k.Flow.Permitted(ctx, request.Request{Command: request.CommandImport}); err != nil {
		return err
	}
	if err := k.copier.checkFile(ctx); err != nil {
		return err
	}
	if err := k.checkNoOtherOwner(); err != nil || k.lock != nil {
		return err
	}
	k.lock, err = lockFile(ctx, k.File, "file")
	if refusal := k.checkNoOtherOwner(); refusal != nil { // a Goal with the same id may just have created it
		k.unlock()
		return refusal
	}
	return err
}

// checkNoOtherOwner refuses another Goal's file. The histories alone may not tell, since one can continue the other.
func (k *keeper) checkNoOtherOwner() error {
	const remedy = "copy this Goal into another folder"
	if k.isFileRecorded() {
		return nil
	}
	if root := k.machine.findOtherOwner(k); root != "" {
		return failure.Refuse(failure.KindRefused, "foreign_store",
			"%s is the copy of the Goal with the same id in %s", k.File, root).WithRemedy(remedy)
	}
	_, isCopied, err := k.Flow.Folder.Root()
	if err == nil && pathname.Exists(k.File) && (isCopied || records.WasDetached(k.copier.g.Folder)) {
		return failure.Refuse(failure.KindRefused, "foreign_store",
			"this runtime root is a copy, and %s may belong to the original", k.File).WithRemedy(remedy)
	}
	return err
}

func (k *keeper) isFileRecorded() bool {
	copies, _ := copyrecord.Read(k.Flow.Folder.Dir()) // what cannot be read is no evidence
	return copies.Has(k.File)
}

// makeFirstStatus keeps a restart from failing the nightly check, if the Goal's file is recent.
func (k *keeper) makeFirstStatus() *Status {
	status := &Status{Goal: k.ID, File: k.File, Trouble: errNotCompared, currentAt: time.Unix(0, 0)}
	if info, err := os.Stat(k.File); err == nil && k.isFileRecorded() {
		status.currentAt = info.ModTime()
	}
	return status
}

// updateStatus publishes the result of a poll, and logs it if it is news.
func (k *keeper) updateStatus(err error) {
	before := k.status.Load()
	if k.copier.isElsewhere(err) {
		if before != nil && !errors.Is(before.Trouble, errNotCompared) {
			k.machine.Log(k.ID + ": " + Status{Trouble: err}.Cause())
		}
		k.status.Store(nil)
		k.startOver()
		return
	}
	if before == nil {
		before = k.makeFirstStatus()
	}
	status := *before
	status.Trouble = err
	status.Copied = k.copier.verified.End.Cursor
	if err == nil {
		status.currentAt = time.Now()
	}
	k.status.Store(&status)
	if status.describe() == before.describe() {
		return
	}
	k.machine.Log(status.describe())
	if err == nil && k.copier.unrecorded != nil {
		k.machine.Log(k.ID + ": " + k.copier.describeUnrecorded())
	}
}

// isElsewhere reports whether the error of a poll means that this host does not use the Goal in PostgreSQL.
func (c *copier) isElsewhere(err error) bool {
	if errors.Is(err, errFrozen) && c.server.Tenant == "" {
		snap, unread := c.g.Folder.Load()
		return unread == nil && !reconcile.IsInServer(c.g, snap.Manifest)
	}
	return errors.Is(err, errNothingToFollow)
}

// backoff delays the next attempt after an error that needs a person. An attempt may read a whole history, or repeat a
// login for which the server bans its client.
type backoff struct {
	err    error
	server driver.Ref
	pause  time.Duration
	until  time.Time
}

func (b *backoff) extend(server driver.Ref, err error) {
	const afterRefusedLogin, longest = time.Minute, 4 * time.Minute
	b.pause = min(max(2*b.pause, pollInterval), longest)
	if diagnosis.Of(err).Condition.RefusesClient() {
		b.pause = afterRefusedLogin
	}
	b.err, b.server, b.until = err, server, time.Now().Add(b.pause)
}

// appliesTo is false once another address or identity has been adopted.
func (b *backoff) appliesTo(server driver.Ref) bool {
	return time.Now().Before(b.until) && server.Server == b.server.Server && server.Identity == b.server.Identity
}
