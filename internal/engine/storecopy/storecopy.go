// Package storecopy copies a history into a store or an archive, outside any migration.
package storecopy

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Result describes a copy. Its Status is "replayed" if the copy was there already, and otherwise "done".
type Result struct {
	Status string
	Facts  map[string]string
}

// ToStore copies a history into a store, or continues that copy, and verifies it. The result is zero if the source
// could not be verified.
func ToStore(ctx context.Context, g *storeops.Goal, from, to driver.Ref) (Result, error) {
	source, err := g.Verify(ctx, from, nil, authority.Bookmark{})
	if err != nil {
		return Result{}, err
	}
	facts := map[string]string{
		"copied_through": source.End.Cursor.String(),
		"logical_digest": source.Logical.String(),
		"store_identity": string(to.Identity),
	}
	there, err := g.Verify(ctx, to, nil, authority.Bookmark{})
	if err == nil && there.Identity == to.Identity && bootstrap.CheckEqual(source.Lineage, there.Lineage) == nil {
		return Result{"replayed", facts}, nil
	}
	return Result{"done", facts}, copyAndVerify(ctx, *g, from, to)
}

// copyAndVerify copies a history and verifies the copy. It reports a failure after the first write
// as copy_unfinished.
func copyAndVerify(ctx context.Context, g storeops.Goal, from, to driver.Ref) error {
	to.IsExport = true
	var written atomic.Bool
	caller := g
	g.Watch = func(p progress.Report) { written.Store(true); caller.ReportProgress(p) }
	copied, err := g.CopyInto(ctx, storeops.CopyRequest{From: from}, to)
	// A target with another history is refused before a row is added to it.
	if _, foreign := errors.AsType[*bootstrap.DivergedError](err); foreign || err != nil && !written.Load() {
		return err
	}
	if err != nil {
		return unfinishedCopyError(err, "the copy in "+to.Kind.Called()+" is incomplete and must not be used")
	}
	verified, err := g.Verify(ctx, to, nil, authority.Bookmark{})
	if err == nil {
		err = bootstrap.CheckEqual(copied, verified.Lineage)
	}
	return unfinishedCopyError(err, "the copy in "+to.Kind.Called()+" was written but is not verified")
}

// unfinishedCopyError wraps the error of a copy that failed after it wrote to the target. leftoverText tells
// the user what remains there. An interruption keeps its exit status.
func unfinishedCopyError(err error, leftoverText string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return &failure.Refusal{
			Kind:     failure.KindInterrupted,
			Reason:   "interrupted",
			Sentence: "stopped: " + leftoverText,
			Err:      err,
		}
	}
	return &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   "copy_unfinished",
		Sentence: failure.AsRefusal(err).Sentence + "; " + leftoverText,
		Err:      err,
	}
}

// ToArchive writes a history up to the pinned commit to path, or verifies the archive that is there.
func ToArchive(ctx context.Context, g *storeops.Goal, from driver.Ref, path string, pinned manifest.Binding) (Result, error) {
	status := "done"
	seal := export.Seal{}
	_, before := os.Lstat(path)
	err := g.With(ctx, from, func(store authority.History) (err error) {
		seal, err = export.WriteArchive(ctx, path, pinnedSource{store, pinned.Cursor})
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		status = "replayed"
		seal, err = export.VerifyFile(ctx, path)
		end := seal.Lineage.End
		isPlanned := end.Revision == pinned.Revision &&
			end.Cursor == pinned.Cursor &&
			seal.Lineage.Logical == pinned.LogicalDigest
		if err == nil && !isPlanned {
			err = failure.Refuse(failure.KindConflict, "archive_exists",
				"there is already another archive; nothing is ever overwritten")
		}
	} else if _, after := os.Lstat(path); before != nil && after == nil {
		err = unfinishedCopyError(err, "the archive was written but is not verified")
	}
	if err != nil {
		return Result{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return Result{}, err
	}
	return Result{
		Status: status,
		Facts: map[string]string{
			"archive_sha256": seal.SHA256.String(),
			"cursor":         seal.Lineage.End.Cursor.String(),
			"logical_digest": seal.Lineage.Logical.String(),
			"bytes":          strconv.FormatInt(info.Size(), 10),
		},
	}, nil
}

// pinnedSource presents a store as if its history ended at the commit that a plan pinned.
type pinnedSource struct {
	authority.History
	through authority.Cursor
}

func (s pinnedSource) Load(ctx context.Context) (authority.Head, error) {
	head, err := s.History.Load(ctx)
	if err != nil || head.Cursor == s.through {
		return head, err
	}
	page, err := s.Scan(ctx, s.through-1, 1)
	if err != nil || len(page.Transactions) == 0 {
		changed := failure.Refuse(failure.KindConflict, "plan_changed", "the history no longer has cursor %s", s.through)
		return head, cmp.Or(err, error(changed))
	}
	pinned := page.Transactions[0]
	return authority.Head{Cursor: pinned.Cursor, Revision: pinned.Revision, Projection: pinned.Projection}, nil
}
