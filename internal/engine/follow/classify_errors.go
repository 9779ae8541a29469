package follow

import (
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkFollowable returns a refusal if the migration has ended or advanced, or if the source is no
// longer the authority. If the source is only unreadable at the moment, it returns an error for
// which the follower waits.
func (f *Follower) checkFollowable(now observe.State) error {
	m, v := now.Snapshot.Manifest, now.Verdict
	switch {
	case m == nil || m.MigrationID != f.Migration:
		return refuseToFollow("migration_over", "another command has closed migration %s", f.Migration)
	case m.Phase == manifest.PhaseAborted:
		return refuseToFollow("migration_over", "migration %s was aborted, and its copy was quarantined", f.Migration)
	case m.Promotion != nil:
		return refuseToFollow("already_authority", "the Goal was promoted, so the copy is now the authority")
	case m.Phase != manifest.PhasePlanned || v.Reason == "migration_frozen":
		return refuseToFollow("source_frozen", "the source was frozen by another command")
	case m.Intent != nil:
		return cutover.CheckFinished(m)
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

func refuseToFollow(reason, format string, args ...any) *failure.Refusal {
	r := failure.Refuse(failure.KindRefused, reason, format, args...)
	r.Sentence += "; there is nothing to follow any more"
	return r
}

func sourceReplacedError(now authority.Identity) error {
	return refuseToFollow("source_identity_changed", "another store is at the source's location: %s", now)
}

// describeTemporaryError describes a temporary error that the follower waits out. It returns "" for
// an error that must stop the follower.
func (f *Follower) describeTemporaryError(err error) string {
	var busy *lockfile.BusyError
	var store *authority.Error
	switch {
	case errors.As(err, &busy):
		return "another command is working on the Goal"
	case errors.Is(err, manifest.ErrStale):
		return "another command changed the manifest"
	case errors.As(err, &store):
		return f.describeTemporaryStoreError(store)
	}
	if r := failure.AsRefusal(err); r.Kind == failure.KindUnreachable {
		return r.Sentence
	}
	return ""
}

// describeTemporaryStoreError is describeTemporaryError for the error of a store. An unreachable or
// missing store is waited for indefinitely. An unreadable one may be in the middle of being
// replaced, so it counts as broken only after unreadableGrace.
func (f *Follower) describeTemporaryStoreError(e *authority.Error) string {
	name := e.Kind.Called()
	switch {
	case e.Reason == authority.ReasonWriteUnavailable:
		return "another program has " + name + " open"
	case errors.Is(e, authority.ErrMissing):
		return name + " is missing"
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

// refuseIfDiverged turns a divergence between source and candidate into the refusal
// history_rewritten. It returns other errors unchanged.
func refuseIfDiverged(err error) error {
	var diverged *bootstrap.DivergedError
	if !errors.As(err, &diverged) {
		return err
	}
	r := failure.Refuse(failure.KindConflict, "history_rewritten",
		"the source no longer has the commits that were copied: it was restored or rewritten before cursor %s", diverged.Cursor)
	r.Err = err
	return r
}
