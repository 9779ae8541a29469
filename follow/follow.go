package follow

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// How often a source is looked at, and how much of the time that may take.
const (
	defaultInterval = time.Second
	pollTimeDivisor = 10              // a look takes at most one part in so many of the time
	unreadableGrace = 5 * time.Second // what cannot be read may be about to be replaced, for as long as this
	maxLockWait     = time.Second     // for another command of this program
)

// Stand is how far a candidate has come.
type Stand struct {
	Since  authority.Cursor // the last commit that was copied before the following began
	Proved authority.Cursor // the last commit that was copied and read back
	Source authority.Cursor // the newest commit of the source, as it was last seen
	Waits  string           // why the candidate does not go on, empty while it does
}

// Behind is how many commits the candidate lacks.
func (s Stand) Behind() uint64 { return uint64(max(s.Source, s.Proved) - s.Proved) }

// Follower follows the source of one migration that was begun by an import.
type Follower struct {
	Flow      *cutover.Flow
	Migration string
	// Show is told where the candidate stands, at least after each look.
	Show func(Stand)
	// Often is the shortest time between two looks, zero for a second.
	Often time.Duration
	// For is how long to follow, zero for as long as nobody stops it. There is one look at least.
	For time.Duration

	progress        Stand
	unreadableSince time.Time // since when the source cannot be read, zero while it can
}

// Run follows until ctx ends or its time is over, which is its normal end and no error. A source that went back, that
// is another store now, or that was frozen or promoted ends it with a refusal. One that does not answer is waited for.
func (f *Follower) Run(ctx context.Context) (Stand, error) {
	if f.Often == 0 {
		f.Often = defaultInterval
	}
	step, first := f.compareAndPoll, time.Now()
	for {
		began := time.Now()
		err := step(ctx)
		if ctx.Err() != nil {
			return f.progress, nil
		}
		f.progress.Waits = ""
		if err == nil {
			step, f.unreadableSince = f.pollSource, time.Time{}
		} else if f.progress.Waits = f.waitReason(err); f.progress.Waits == "" {
			return f.progress, finalError(err)
		}
		f.Show(f.progress)
		pause := max(f.Often, (pollTimeDivisor-1)*time.Since(began))
		if f.For != 0 {
			pause = min(pause, f.For-time.Since(first))
		}
		if pause <= 0 {
			return f.progress, nil
		}
		select {
		case <-ctx.Done():
			return f.progress, nil
		case <-time.After(pause):
		}
	}
}

// compareAndPoll compares both sides in full, unless that was done. What comes later joins that comparison by equal digests.
func (f *Follower) compareAndPoll(ctx context.Context) error {
	var m manifest.Manifest
	err := f.updateManifest(ctx, func(now *manifest.Manifest) (bool, error) {
		m = *now
		return false, nil
	})
	if err != nil {
		return err
	}
	f.updateProgress(&m)
	if side.FollowedCandidate(ctx, f.Flow.Goal(), &m) != nil {
		return f.pollSource(ctx)
	}
	fingerprint := side.Changed(ctx, f.Flow.Goal(), &m)
	report, err := side.Parity(ctx, f.Flow.Goal(), &m, cutover.ParityOptions{})
	if err != nil {
		return err
	}
	digest, err := manifest.DigestOf(report)
	if err != nil {
		return err
	}
	refusal := side.Unqualified(&report)
	verdict := manifest.Verdict{Cursor: m.Target.Cursor, Revision: m.Copied.Bookmark.Revision, Logical: m.Target.LogicalDigest,
		Report: digest, Passed: refusal == nil, At: f.Flow.Now()}
	err = f.updateManifest(ctx, func(now *manifest.Manifest) (bool, error) {
		if last := len(now.Verdicts) - 1; last < 0 || now.Verdicts[last].Report != digest { // or it is started again and again
			now.Verdicts = append(now.Verdicts, verdict)
		}
		now.Following.Candidate = fingerprint
		return true, nil
	})
	if refusal != nil || err != nil {
		return errors.Join(refusal, err)
	}
	return f.pollSource(ctx)
}

// pollSource asks the source where it ends, and takes what came since.
func (f *Follower) pollSource(ctx context.Context) error {
	now, err := f.Flow.Look(ctx)
	if err != nil {
		return err
	}
	m := now.Snapshot.Manifest
	if f.checkFollowable(now) != nil { // or another command is in the middle of its work: then the lock is not free
		return f.updateManifest(ctx, func(*manifest.Manifest) (bool, error) { return false, nil })
	}
	if m.Following == nil { // the record was put back as it was before
		return f.compareAndPoll(ctx)
	}
	f.updateProgress(m)
	source, err := f.Flow.Goal().Store(m, side.Source).Ref(side.OwnPlace, side.AccessLive)
	if err != nil {
		return err
	}
	seen, err := f.Flow.Stores.Glance(ctx, source)
	if err != nil {
		return err
	}
	if seen.Identity != m.Source.Identity {
		return sourceReplacedError(seen.Identity)
	}
	f.progress.Source, f.progress.Waits = seen.End.Cursor, ""
	if seen.EndsAt(m.Copied.Bookmark) {
		return nil
	}
	f.Show(f.progress)
	return f.updateManifest(ctx, func(m *manifest.Manifest) (bool, error) {
		err := side.CatchUp(ctx, f.goalWithoutProgress(), m)
		if err == nil {
			f.updateProgress(m)
		}
		return err == nil, err
	})
}

// updateProgress takes from the record how far the candidate has come.
func (f *Follower) updateProgress(m *manifest.Manifest) {
	f.progress.Since, f.progress.Proved = m.Following.Since, m.Copied.Bookmark.Cursor
	f.progress.Source = max(f.progress.Source, f.progress.Proved)
}

// goalWithoutProgress is the Goal without signs of life of each look.
func (f *Follower) goalWithoutProgress() *side.Goal {
	g := f.Flow.Goal()
	g.Watch = nil
	return g
}

// updateManifest changes the record while no other command of this program works on the Goal. It is saved if do says so, or
// if the candidate follows only from now on.
func (f *Follower) updateManifest(ctx context.Context, edit func(*manifest.Manifest) (bool, error)) (err error) {
	folder := f.Flow.Folder
	lock, err := lockfile.AcquireKernel(ctx, folder.OperatorLock(), min(maxLockWait, f.Flow.LockWait), "loopx-migrate follow")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := side.Authorize(f.Flow.Goal(), f.Flow.Principal); err != nil { // a grant may be withdrawn meanwhile
		return err
	}
	if err := side.Leads(ctx, f.Flow.Goal(), side.Stays); err != nil { // a copy of the runtime root has the same record
		return err
	}
	now, err := f.Flow.Look(ctx)
	if err != nil {
		return err
	}
	if err := f.checkFollowable(now); err != nil {
		return err
	}
	m := now.Snapshot.Manifest
	starting := m.Following == nil
	if starting {
		at := m.Copied.Bookmark
		m.Following = &manifest.Following{Since: at.Cursor, Revision: at.Revision, At: f.Flow.Now()}
	}
	if save, err := edit(m); err != nil || !save && !starting {
		return err
	}
	_, err = folder.Save(now.Snapshot, m)
	return err
}
