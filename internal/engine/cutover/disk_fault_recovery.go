package cutover

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// flushInterruptedWrites syncs to disk the folders that an interrupted command may have changed. If that
// fails during an abort, it syncs only the folders that the old store needs. A disk fault in another folder
// must not stop the abort, because that fault may be why the operator aborts.
func (r *run) flushInterruptedWrites(m *manifest.Manifest) error {
	err := storeops.SyncFolders(r.g, m)
	if err == nil || r.request.Command != request.CommandAbort {
		return err
	}
	d := r.direction()
	needed := []string{r.f.Place.Selector(), r.g.Ref(d.fromKind, driver.AccessReadOnly).Path}
	if d.from.Traits().IsMarkdown {
		needed = append(needed, r.f.Place.WriterFence())
	}
	for _, path := range needed {
		if path == "" {
			continue
		}
		if err := faultio.SyncDir(filepath.Dir(path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// abortWithoutSavingManifest makes the old store writable again although the manifest cannot be saved. The
// manifest keeps saying that the Goal is frozen until a later abort closes it. If the abort could lose data,
// this function only returns saveErr, because the loss must be recorded first.
func (r *run) abortWithoutSavingManifest(ctx context.Context, plan Plan, saveErr error) error {
	cause := failure.AsRefusal(saveErr)
	if cause.Kind != failure.KindUnreachable || len(plan.Accepted) > 0 || r.direction().isFrozenAfterMismatch() {
		return saveErr
	}
	kind := r.direction().fromKind
	err := r.performAbort(context.WithoutCancel(ctx))
	if !r.oldStoreWritable {
		return errors.Join(saveErr, err)
	}
	return &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   cause.Reason,
		Err:      saveErr,
		Sentence: "the Goal is back in " + kind.Called() + ", but the abort could not be recorded (" + cause.Sentence + ")",
	}
}

// checkNotUnfrozenByAbort refuses to resume an import, compare or promote after abortWithoutSavingManifest
// has unfrozen the Goal, because the source may have taken commits since. A resumed freeze, cutover or
// rollback is allowed, because it finishes the undo instead of continuing.
func (r *run) checkNotUnfrozenByAbort(ctx context.Context) error {
	switch r.request.Command {
	case request.CommandAbort, request.CommandFreeze, request.CommandCutover, request.CommandRollback:
		return nil
	}
	if !r.undoWasInterrupted(ctx) {
		return nil
	}
	now, err := r.g.Observe(ctx)
	if err != nil || now.Authority().Blocked {
		return err
	}
	return failure.Refuse(failure.KindUnproved, "fence_lost",
		"the Goal is no longer frozen, so the %s cannot go on", r.request.Command)
}
