package rehearsal

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Source builds a workload, given the rehearsal's copy of the source store.
type Source func(ctx context.Context, source authority.Reader) (Workload, error)

// FromHead returns a Source that generates about n built-in operations for the source's head. A nil now means
// time.Now.
func FromHead(n int, now func() time.Time) Source {
	now = orSystemClock(now)
	return func(ctx context.Context, source authority.Reader) (Workload, error) {
		head, err := source.Load(ctx)
		return BuiltIn(head.Projection, n, now()), err
	}
}

// FromHistory returns a Source that repeats the source's last n commits. A nil now means time.Now.
func FromHistory(n int, now func() time.Time) Source {
	now = orSystemClock(now)
	return func(ctx context.Context, source authority.Reader) (Workload, error) {
		if source.Kind() == authority.KindLegacy {
			return Workload{}, failure.Refuse(failure.KindUsage, "workload_not_recorded",
				"Markdown files have no history for %s to replay", reason.Options(ctx).RecordedWorkload).
				WithRemedy("omit " + reason.Options(ctx).Workload + " to use the built-in one")
		}
		return Recorded(ctx, source, n, now())
	}
}

// FromFile returns a Source for a workload file. It reads the file at once, so that an invalid one is
// refused before the rehearsal starts.
func FromFile(path string) (Source, error) {
	file, err := system.Open(path)
	if err != nil {
		return nil, failure.Unreachable("workload_unreachable", "the workload file cannot be read", err)
	}
	w, err := ReadWorkload(file)
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, failure.Refuse(failure.KindUsage, "workload_invalid", "%s (%s)", err, filepath.Base(path))
	}
	return func(context.Context, authority.Reader) (Workload, error) { return w, nil }, nil
}
