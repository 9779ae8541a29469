package localcopy

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// reportFile has a line for each copy that is not current, and the time of the stalest. The copies' own times cannot
// show which Goals have left PostgreSQL, or have arrived there.
const reportFile = "copies.txt"

// report keeps the reportFile of a folder.
type report struct {
	folder string
	log    func(string)

	held    *lockfile.Lock // nil while the folder is missing
	written *string        // nil unless the file is known to have this text
	failure string         // the last error of writing
}

func (r *report) path() string { return filepath.Join(r.folder, reportFile) }

// lock returns false while the folder cannot be used. It fails only if another process has the lock.
func (r *report) lock(ctx context.Context) (isLocked bool, err error) {
	if r.held != nil && r.held.Check() == nil {
		return true, nil
	}
	r.unlock()
	if !pathname.Exists(r.folder) {
		return false, nil
	}
	r.held, err = lockFile(ctx, r.path(), "folder")
	if err != nil && failure.AsRefusal(err).Reason == "lock_timeout" {
		return false, err
	}
	r.logFailure(err)
	return err == nil, nil
}

func (r *report) unlock() {
	if r.held != nil {
		_ = r.held.Release() // its drive may be gone
	}
	r.held, r.written = nil, nil
}

// update fails only if another process has the lock. A report that cannot be written grows stale by itself.
func (r *report) update(ctx context.Context, statuses []Status) error {
	if isLocked, err := r.lock(ctx); !isLocked {
		return err
	}
	var text strings.Builder
	stalest := time.Now()
	for _, status := range statuses {
		if status.Trouble == nil && time.Since(status.currentAt) > time.Minute {
			status.Trouble = pausedError("its poll has not finished")
		}
		if status.Trouble != nil {
			text.WriteString(status.describe() + "\n")
		}
		if status.currentAt.Before(stalest) {
			stalest = status.currentAt
		}
	}
	err := r.write(text.String(), stalest)
	if err != nil {
		r.written = nil
	}
	r.logFailure(err)
	return nil
}

func (r *report) write(text string, at time.Time) error {
	if r.written == nil || *r.written != text || !pathname.Exists(r.path()) {
		if err := atomicfile.Replace(r.path(), 0o600, []byte(text)); err != nil {
			return err
		}
		r.written = &text
	}
	return os.Chtimes(r.path(), time.Time{}, at)
}

func (r *report) logFailure(err error) {
	var failed string
	if err != nil && !errors.Is(err, context.Canceled) {
		failed = reportFile + " cannot be written: " + failure.AsRefusal(err).Sentence
	}
	if failed != "" && failed != r.failure {
		r.log(failed)
	}
	r.failure = failed
}

// Cause says why the copy is not current, or returns "".
func (s Status) Cause() string {
	if s.Trouble == nil {
		return ""
	}
	if paused, is := errors.AsType[pausedError](s.Trouble); is {
		return string(paused)
	}
	if refusal, is := errors.AsType[*failure.Refusal](s.Trouble); is {
		return refusal.Sentence
	}
	return diagnosis.Describe(s.Trouble)
}

// Remedy says what a person can do about the trouble, or returns "".
func (s Status) Remedy() string {
	if refusal, is := errors.AsType[*failure.Refusal](s.Trouble); is {
		return refusal.Remedy
	}
	return diagnosis.Of(s.Trouble).Remedy
}

func (s Status) describe() string {
	switch {
	case s.Trouble == nil:
		return s.Goal + ": the copy is current"
	case s.Remedy() == "":
		return s.Goal + ": waiting: " + s.Cause()
	}
	return s.Goal + ": waiting: " + s.Cause() + " (" + s.Remedy() + ")"
}

// CheckAllCurrent refuses if a Goal's last poll has not succeeded, with the reason of the first such Goal.
func CheckAllCurrent(statuses []Status) error {
	for _, status := range statuses {
		if status.Trouble == nil {
			continue
		}
		first := failure.AsRefusal(refuseIfPaused(status.Trouble))
		return failure.Refuse(first.Kind, first.Reason, "%s has no current copy: %s", status.Goal, status.Cause()).
			WithRemedy(cmp.Or(status.Remedy(), followStatus))
	}
	return nil
}
