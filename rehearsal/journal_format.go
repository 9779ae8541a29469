package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// upgradeJournalForLoopX rewrites a trial's journal in format v1, if the installed LoopX cannot open its format v0. The
// arms keep their bytes.
func (t *trial) upgradeJournalForLoopX(ctx context.Context) error {
	if t.kind != authority.KindFile {
		return nil
	}
	r := t.run
	problem, err := r.findLoopXProblem(ctx, t.at, t.kind)
	if problem == nil || problem.Code != loopx.JournalOutdated {
		return err
	}
	old := r.storeRef(t.at, t.kind, driver.AccessReadOnly)
	found, err := r.Stores.Glance(ctx, old)
	if err != nil {
		return err
	}
	upgraded := old
	upgraded.Path += ".v1"
	upgraded.Identity = found.Identity
	if _, err := (&storeops.Goal{Stores: r.Stores}).CopyInto(ctx, storeops.CopyRequest{From: old}, upgraded); err != nil {
		return err
	}
	r.noteUncheckedOnce("LoopX on the journal in format v0",
		"this LoopX cannot open that format, so it got a copy in v1; the arms were migrated from the original bytes")
	return faultio.Rename(upgraded.Path, old.Path)
}

// findLoopXProblem returns why the installed LoopX cannot work on a copy, by the table of releases, or nil.
func (r *run) findLoopXProblem(ctx context.Context, at goalCopy, kind authority.Kind) (*loopx.Problem, error) {
	c := check.Checker{
		Program: r.program,
		Goal:    &storeops.Goal{Place: at.place, Folder: manifest.Open(at.place), Stores: r.Stores},
	}
	return c.Current(ctx, manifest.Binding{Kind: kind}, fence.Observation{})
}
