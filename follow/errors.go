package follow

import (
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkFollowable refuses to go on where the migration or the authority is not what it was. A source that cannot be read now is
// an error to wait for.
func (f *Follower) checkFollowable(now cutover.Seen) error {
	m, v := now.Snapshot.Manifest, now.Verdict
	switch {
	case m == nil || m.MigrationID != f.Migration || m.Phase == manifest.PhaseAborted:
		return refuseToFollow("migration_over", "migration %s was aborted, and its copy was quarantined", f.Migration)
	case m.Promotion != nil:
		return refuseToFollow("already_authority", "the goal was promoted: the copy is the authority now")
	case m.Phase != manifest.PhasePlanned || v.Reason == "migration_frozen":
		return refuseToFollow("source_frozen", "the source was frozen by another command")
	case m.Intent != nil:
		return cutover.Unfinished(m)
	case v.Reason == "selected_store_mismatch":
		return sourceReplacedError(now.Observation.Selected)
	case v.Blocked:
		return &authority.Error{Verb: "glance", Kind: m.Source.Kind, Goal: m.GoalID, Class: authority.ClassUnavailable,
			Reason: authority.ReasonReadUnavailable, Detail: v.Detail}
	case v.Kind != m.Source.Kind || v.Identity != "" && v.Identity != m.Source.Identity:
		return refuseToFollow("authority_changed", "another store is the authority now: %s", v.Row)
	case m.Copied == nil:
		return refuseToFollow("candidate_missing", "the copy was quarantined")
	}
	return nil
}

func refuseToFollow(reason, format string, args ...any) *hold.Refusal {
	r := hold.Refuse(hold.KindRefused, reason, format, args...)
	r.Sentence += "; there is nothing to follow any more"
	return r
}

func sourceReplacedError(now authority.Identity) error {
	return refuseToFollow("source_identity_changed", "another store is at the source's location: %s", now)
}

// waitReason says what is waited for, empty for an error that ends the following.
func (f *Follower) waitReason(err error) string {
	var busy *lockfile.BusyError
	var store *authority.Error
	switch {
	case errors.As(err, &busy):
		return "another command works on the Goal"
	case errors.Is(err, manifest.ErrStale):
		return "another command changed the manifest"
	case errors.As(err, &store):
		return f.storeWaitReason(store)
	}
	if r := hold.AsRefusal(err); r.Kind == hold.KindUnreachable {
		return r.Sentence
	}
	return ""
}

// storeWaitReason tells a store that is away from one that is broken. What cannot be read may be in the middle of being
// replaced, for a moment.
func (f *Follower) storeWaitReason(e *authority.Error) string {
	name := e.Kind.Called()
	switch {
	case e.Reason == authority.ReasonWriteUnavailable:
		return "another program has " + name + " open"
	case errors.Is(e, authority.ErrMissing):
		return name + " is not there"
	case errors.Is(e, authority.ErrUnavailable), e.Reason == authority.ReasonLockTimeout, e.Reason == authority.ReasonReadUnavailable:
		return name + " does not answer"
	case e.Reason == authority.ReasonRewritten:
		return ""
	}
	if f.unreadableSince.IsZero() {
		f.unreadableSince = time.Now()
	}
	if time.Since(f.unreadableSince) > unreadableGrace {
		return ""
	}
	return name + " cannot be read"
}

// finalError is the refusal that an error comes to.
func finalError(err error) error {
	var diverged *bootstrap.DivergedError
	if !errors.As(err, &diverged) {
		return err
	}
	r := hold.Refuse(hold.KindConflict, "history_rewritten",
		"the source no longer holds what was copied: it was restored or rewritten before cursor %s", diverged.Cursor)
	r.Err = err
	return r
}
