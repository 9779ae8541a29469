package follow

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// The timing of polls.
const (
	defaultInterval = time.Second
	pollTimeDivisor = 10              // short polls take at most 1/pollTimeDivisor of the time
	longestPause    = 3 * time.Second // unless Often is longer
	unreadableGrace = 5 * time.Second // how long to retry an unreadable store, which may be being replaced
	maxLockWait     = time.Second     // how long one poll waits for the lock of another command
)

// Stand is the progress of a candidate that follows its source.
type Stand struct {
	Since  authority.Cursor // the last commit that was copied before following began
	Proved authority.Cursor // the last commit that was copied and read back
	Source authority.Cursor // the newest commit of the source at the last poll
	Waits  string           // why copying is paused; empty while it is not
}

// Behind returns the number of commits that the candidate lacks.
func (s Stand) Behind() uint64 { return uint64(max(s.Source, s.Proved) - s.Proved) }

// Follower keeps copying new commits from the source to the candidate of a migration that an import
// has started.
type Follower struct {
	Flow      *cutover.Flow
	Migration string
	// Show is called with the progress, at least once after each poll of the source.
	Show func(Stand)
	// Often is the shortest pause between two polls. Zero means one second.
	Often time.Duration
	// For is how long to follow. Zero means until the context ends. The source is polled at least
	// once.
	For time.Duration

	progress        Stand
	unreadableSince time.Time // when a store became unreadable; zero after a successful poll
}

// Run follows the source until ctx ends or the duration For has passed; neither is an error. It
// stops with a refusal if the source was rewound, replaced or frozen, or if the candidate was
// promoted. It waits for a source that is unreachable.
func (f *Follower) Run(ctx context.Context) (Stand, error) {
	if f.Often == 0 {
		f.Often = defaultInterval
	}
	step, first := f.verifyCandidateAndCatchUp, time.Now()
	for {
		began := time.Now()
		err := step(ctx)
		if ctx.Err() != nil {
			return f.progress, nil
		}
		f.progress.Waits = ""
		if err == nil {
			step, f.unreadableSince = f.copyNewCommits, time.Time{}
		} else if f.progress.Waits = f.describeTemporaryError(err); f.progress.Waits == "" {
			return f.progress, refuseIfDiverged(err)
		}
		pause := pauseAfterPoll(time.Since(began), f.Often)
		f.Show(f.progress)
		if f.For != 0 {
			pause = min(pause, f.For-time.Since(first))
		}
		if pause <= 0 {
			return f.progress, nil
		}
		if lockfile.Pause(ctx, pause) != nil {
			return f.progress, nil
		}
	}
}

// pauseAfterPoll returns how long to wait after a poll that took the given time.
func pauseAfterPoll(took, shortest time.Duration) time.Duration {
	return max(shortest, min((pollTimeDivisor-1)*took, longestPause))
}

// verifyCandidateAndCatchUp compares the source and the candidate in full, unless an earlier
// comparison still holds, and then polls once. Commits that are copied later extend that
// comparison, because their digests are checked to be equal.
func (f *Follower) verifyCandidateAndCatchUp(ctx context.Context) error {
	var m manifest.Manifest
	err := f.updateManifest(ctx, func(now *manifest.Manifest) (bool, error) {
		m = *now
		return false, nil
	})
	if err != nil {
		return err
	}
	f.readProgressFromManifest(&m)
	if storeops.RecordedCandidateVerification(ctx, f.Flow.Goal(), &m) != nil {
		return f.copyNewCommits(ctx)
	}
	fingerprint := storeops.ReadChangeToken(ctx, f.Flow.Goal(), &m)
	report, err := storeops.Parity(ctx, f.Flow.Goal(), &m, parity.Options{})
	if err != nil {
		return err
	}
	digest, err := manifest.DigestOf(report)
	if err != nil {
		return err
	}
	refusal := storeops.CheckParityPassed(&report)
	verdict := manifest.Verdict{Cursor: m.Target.Cursor, Revision: m.Copied.Bookmark.Revision, Logical: m.Target.LogicalDigest,
		Report: digest, Passed: refusal == nil, At: f.Flow.Now()}
	err = f.updateManifest(ctx, func(now *manifest.Manifest) (bool, error) {
		if last := len(now.Verdicts) - 1; last < 0 || now.Verdicts[last].Report != digest { // repeated restarts must not add the same verdict again
			now.Verdicts = append(now.Verdicts, verdict)
		}
		now.Following.Candidate = fingerprint
		return true, nil
	})
	if refusal != nil || err != nil {
		return errors.Join(refusal, err)
	}
	return f.copyNewCommits(ctx)
}

// copyNewCommits asks the source for its newest commit and copies any commits that the candidate lacks.
func (f *Follower) copyNewCommits(ctx context.Context) error {
	now, err := f.Flow.ReadState(ctx)
	if err != nil {
		return err
	}
	m := now.Snapshot.Manifest
	if f.checkFollowable(now) != nil { // check again under the lock: another command may be halfway through a change
		return f.updateManifest(ctx, func(*manifest.Manifest) (bool, error) { return false, nil })
	}
	if m.Following == nil { // an older manifest was restored
		return f.verifyCandidateAndCatchUp(ctx)
	}
	f.readProgressFromManifest(m)
	source, err := f.Flow.Goal().Endpoint(m, storeops.Source).Ref(storeops.DefaultLocation, driver.AccessLive)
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
		err := storeops.CatchUp(ctx, f.goalWithoutProgressOutput(), m)
		if err == nil {
			f.readProgressFromManifest(m)
		}
		return err == nil, err
	})
}

// readProgressFromManifest reads the candidate's progress from the manifest.
func (f *Follower) readProgressFromManifest(m *manifest.Manifest) {
	f.progress.Since, f.progress.Proved = m.Following.Since, m.Copied.Bookmark.Cursor
	f.progress.Source = max(f.progress.Source, f.progress.Proved)
}

// goalWithoutProgressOutput returns the Goal with progress reporting turned off, so that the copy
// in each poll prints nothing.
func (f *Follower) goalWithoutProgressOutput() *storeops.Goal {
	g := f.Flow.Goal()
	g.Watch = nil
	return g
}

// updateManifest calls edit on the manifest under the operator lock, which keeps other
// loopx-migrate commands off the Goal. It saves the manifest if edit returns true, or if it had to
// record that following has begun.
func (f *Follower) updateManifest(ctx context.Context, edit func(*manifest.Manifest) (bool, error)) (err error) {
	folder := f.Flow.Folder
	lock, err := lockfile.AcquireKernel(ctx, folder.OperatorLock(), min(maxLockWait, f.Flow.LockWait), "loopx-migrate follow")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if err := storeops.Authorize(f.Flow.Goal(), f.Flow.Principal); err != nil { // the grant may have been revoked since the last poll
		return err
	}
	// A copy of the runtime root has the same manifest, but is not the owner.
	if err := storeops.CheckOwner(ctx, f.Flow.Goal(), storeops.NoServerMove); err != nil {
		return err
	}
	now, err := f.Flow.ReadState(ctx)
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
