package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// LoopX rewrites a state file only after writes on its own host. The code here rewrites it after writes of other hosts.

const (
	followEvery = 2 * time.Second
	// retryFailedAfter is when a failed refresh is retried although no file has changed, since the cause may be a
	// full disk.
	retryFailedAfter = 5 * time.Minute
)

// errChanged says that LoopX or a migration changed the Goal during the operation. The next poll starts afresh.
var errChanged = errors.New("the Goal changed meanwhile")

// refreshStateFile renders the current head into the state file, as the project command does. It refuses a file with
// Todos that the Goal lacks, because it keeps no backup copy.
func refreshStateFile(ctx context.Context, place authority.Place, registry string, load func(context.Context) (authority.Head, error)) (written bool, err error) {
	registration, err := fence.ReadRegistry(registry, place.GoalID())
	if err != nil || registration.StateFile == "" || registration.Outside() {
		return false, err
	}
	selector := fence.ReadSelector(place).Text
	files, err := (&storeops.Goal{Place: place, Registration: registration}).LoadFiles()
	if err != nil || files.StateMissing {
		return false, err
	}
	head, err := load(ctx)
	if err != nil {
		return false, err
	}
	if _, all, err := markdown.Shows(files.State, head.Projection); err != nil || all {
		return false, err
	}
	if len(markdown.Unknown(files.State, head.Projection)) > 0 {
		return false, errors.New("it has Todos that the Goal lacks; see " + cmdline.PortableGoalCommand(place.GoalID(), "project"))
	}
	if found, err := markdown.CheckDisplay(files.State, head); err != nil || found.Shortened && found.Edited != 0 {
		return false, err // it differs from the head by an edit, which status reports
	}
	shown, err := markdown.Display(files.State, head.Projection, head.Revision, files.Declarations())
	if err != nil || !shown.Changed {
		return false, err
	}
	held, err := fence.Lock(ctx, place, fence.LockRequest{StateFile: registration.StateFile, Wait: lockWait, Operation: "loopx-migrate gateway"})
	if err != nil {
		return false, errChanged
	}
	defer func() { err = errors.Join(err, held.Release()) }()
	// After a rollback to Markdown files this file is the authority.
	if now, err := system.ReadFile(registration.StateFile); err != nil || !bytes.Equal(now, files.State) ||
		!bytes.Equal(fence.ReadSelector(place).Text, selector) || fence.ReadWriterFence(place).State != fence.WriterFenceEngaged {
		return false, errChanged
	}
	err = storeops.PutFile(registration.StateFile, shown.State)
	return err == nil, err
}

// stateFileUpdater keeps one state file up to date.
type stateFileUpdater struct {
	pending bool
	// stamp is the localFilesStamp from before the last refresh, or from after it if it wrote the file.
	stamp string
	// failure is why the last refresh failed, and failedAt when.
	failure  error
	failedAt time.Time
}

// update refreshes the state file if the head has changed, if the local files have changed (as in a git checkout), or
// if the last refresh failed and may succeed now. Each attempt loads the head, over the network on a joined host.
func (d *stateFileUpdater) update(ctx context.Context, place authority.Place, registry string, changed bool, load func(context.Context) (authority.Head, error)) error {
	stamp := localFilesStamp(place, registry)
	if !changed && stamp == d.stamp && (!d.pending || d.failure != nil && time.Since(d.failedAt) < retryFailedAfter) {
		return d.failure
	}
	var unloaded error
	written, err := refreshStateFile(ctx, place, registry, func(ctx context.Context) (head authority.Head, err error) {
		head, unloaded = load(ctx)
		return head, unloaded
	})
	if written {
		stamp = localFilesStamp(place, registry)
	}
	*d = stateFileUpdater{pending: err != nil, stamp: stamp}
	if unloaded == nil && !errors.Is(err, errChanged) && !errors.Is(err, markdown.ErrMoving) {
		d.failure, d.failedAt = err, time.Now()
	}
	return err
}

// localFilesStamp returns a string that changes whenever a local file that refreshStateFile reads changes.
func localFilesStamp(place authority.Place, registry string) (stamp string) {
	registration, _ := fence.ReadRegistry(registry, place.GoalID()) // refreshStateFile reports the error
	for _, path := range []string{registry, registration.StateFile, validation.Dir(place), filepath.Join(validation.Dir(place), "blobs")} {
		if info, err := os.Stat(path); err == nil {
			stamp += fmt.Sprintln(path, info.Size(), info.Mode(), info.ModTime().UnixNano())
		}
	}
	return stamp
}

// warningLogger logs the failures of a background update, without repeating the same error.
type warningLogger struct {
	log           *slog.Logger
	message, goal string
	lastLogged    string
}

func (w *warningLogger) report(ctx context.Context, err error) {
	if err == nil {
		w.lastLogged = ""
	} else if _, reason := authority.ReasonOf(err); ctx.Err() == nil && reason != errFrozen.Reason && !errors.Is(err, errChanged) && w.lastLogged != err.Error() {
		w.lastLogged = err.Error()
		w.log.Warn(w.message, "goal", w.goal, "reason", failure.FirstLine(err))
	}
}

func (s *server) stateFileWarningLogger(place authority.Place) *warningLogger {
	return &warningLogger{log: s.Log, message: "cannot update the state file with changes from other hosts", goal: place.GoalID()}
}

func (s *server) notifyCommitted() {
	select {
	case s.committed <- struct{}{}:
	default:
	}
}

// keepServedStateFilesCurrent keeps the serving host's state files current.
func (s *server) keepServedStateFilesCurrent(ctx context.Context) {
	displays, warners := map[*servedGoal]*stateFileUpdater{}, map[*servedGoal]*warningLogger{}
	for _, place := range goalsWithRecord(s.Root, hostsName) {
		s.servedGoalAt(place).stateFileStale.Store(true) // an earlier run may have been killed after a commit
	}
	for ctx.Err() == nil {
		select {
		case <-s.committed:
		case <-time.After(followEvery):
		case <-ctx.Done():
		}
		for _, entry := range s.goals.Range {
			g := entry.(*servedGoal)
			if displays[g] == nil {
				displays[g], warners[g] = &stateFileUpdater{}, s.stateFileWarningLogger(g.place)
			}
			if !g.stateFileStale.Load() && !displays[g].pending {
				continue
			}
			limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout)
			hosts, err := LoadHosts(g.place)
			if err == nil {
				err = displays[g].update(limited, g.place, hosts.Registry, g.stateFileStale.Swap(false), g.Load)
			}
			warners[g].report(ctx, err)
			cancel()
		}
	}
}

// keepJoinedGoalsCurrent keeps each joined Goal current in its own goroutine, so that one unresponsive service delays
// no other Goal.
func (s *server) keepJoinedGoalsCurrent(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	followed := map[authority.Place]bool{}
	repeatEvery(ctx, followEvery, func() {
		for root := range s.roots.Range {
			for _, place := range JoinedGoals(root.(string)) {
				if !followed[place] {
					followed[place] = true
					running.Go(func() { s.keepJoinedGoalCurrent(ctx, place) })
				}
			}
		}
	})
}

// keepJoinedGoalCurrent polls the service and installs the owner's decisions until ctx ends. A second goroutine updates the
// Todos, so that their slow download cannot delay the owner's stop of the Goal.
func (s *server) keepJoinedGoalCurrent(ctx context.Context, place authority.Place) {
	type news struct {
		joinedGoal
		Description
	}
	latest := make(chan news)
	defer runInBackground(ctx, func(ctx context.Context) {
		todos, w := todoFollower{}, s.stateFileWarningLogger(place)
		for {
			select {
			case n := <-latest:
				w.report(ctx, todos.follow(ctx, s.withSeenCommit(n.joinedGoal), n.Description))
			case <-ctx.Done():
				return
			}
		}
	})()
	w := warningLogger{log: s.Log, message: "cannot synchronize decisions and agents with the serving host", goal: place.GoalID()}
	repeatEvery(ctx, followEvery, func() {
		if !Joined(place) || isJoiningOrLeaving(place) { // keep polling: the Goal may be joined again
			return
		}
		j, err := openJoinedGoal(place)
		var d Description
		if err == nil {
			j.host.OnUndo = s.OnUndo
			d, err = j.installDecisions(ctx, false)
		}
		w.report(ctx, err)
		if d.Glance.End.Revision == "" {
			return
		}
		select {
		case latest <- news{j, d}:
		case <-time.After(followEvery / 4): // the Todo goroutine is still busy
		}
	})
}

// todoFollower reacts to new commits on a joined host: it records them as seen, offers validation commands to the
// service, and refreshes the state file.
type todoFollower struct {
	stateFileUpdater
	revision           authority.Revision
	validationsOffered bool
}

func (f *todoFollower) follow(ctx context.Context, j joinedGoal, d Description) (err error) {
	changed := d.Glance.End.Revision != f.revision
	if changed {
		recordSeenCursor(ctx, j.host.Place, j.client, d.Glance.End.Cursor)
	}
	f.revision = d.Glance.End.Revision
	if changed || !f.validationsOffered {
		err = j.offerValidations(ctx, d.WantedValidations)
		f.validationsOffered = err == nil
	}
	return errors.Join(f.update(ctx, j.host.Place, j.host.Registry, changed, j.Load), err)
}

// Follow installs the owner's decisions and the Todos on a host that has just joined. The first installation also
// copies the state file's local sections, such as Next Action, which the host then maintains itself.
func Follow(ctx context.Context, place authority.Place) error {
	j, err := openJoinedGoal(place)
	if err != nil {
		return err
	}
	d, err := j.installDecisions(ctx, j.host.Known() == "")
	if d.Glance.End.Revision == "" {
		return err
	}
	return errors.Join(err, new(todoFollower).follow(ctx, j, d))
}
