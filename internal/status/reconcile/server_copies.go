package reconcile

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ReadServerCopies verifies the Goal's copies in a server whose state is now, and returns them newest first. They are the
// rows that were last the authority there, in LoopX's tables or in the quarantine, and the candidates of later returns
// that did not finish. m may be nil.
func ReadServerCopies(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, ref driver.Ref, now authority.Glance) (copies []Copy, err error) {
	found, err := locateServerCopies(ctx, g, ref, now)
	if err != nil {
		return nil, err
	}
	manifests := records.Manifests(g.Folder, m)
	for _, at := range found {
		fenceID := cmp.Or(at.Fence, now.Candidate)
		made := findMigration(manifests, fenceID)
		aborted := made != nil && made.Phase == manifest.PhaseAborted && !wasAuthority(fenceID, made) && at.Ref.Quarantine != ""
		// The history may have been replaced since an earlier migration, and the next import of Markdown files differs.
		if aborted && (made != m || made.Source.Kind == authority.KindLegacy) {
			continue
		}
		c, err := Examine(ctx, g, at.Ref)
		if err != nil && !errors.Is(err, authority.ErrMissing) {
			return nil, err
		}
		if c.End() == 0 && !c.Damaged || aborted && (c.Damaged || c.Contradicts(made)) {
			continue
		}
		c.Fence = at.Fence
		c.GivenUp = isCopyGivenUp(g, c)
		copies = append(copies, c)
		if wasAuthority(fenceID, made) {
			break
		}
	}
	return copies, nil
}

// locateServerCopies returns the Ref and Fence of each copy that may count, newest first.
func locateServerCopies(ctx context.Context, g *storeops.Goal, ref driver.Ref, now authority.Glance) (found []Copy, err error) {
	if now.End.Cursor > 0 {
		found = []Copy{{Ref: ref, Fence: now.Fence}}
	}
	if now.Candidate == "" && (now.End.Cursor > 0 || now.Fence == "") {
		return found, nil
	}
	err = g.With(ctx, ref, func(store authority.History) error {
		lister, able := store.(driver.QuarantineLister)
		if !able {
			return nil
		}
		ids, fences, err := lister.ListQuarantine(ctx)
		for i, id := range ids {
			c := Copy{Ref: ref, Fence: fences[i]}
			c.Ref.Quarantine = id
			found = append(found, c)
		}
		return err
	})
	return found, err
}

func findMigration(manifests []*manifest.Manifest, fenceID string) *manifest.Manifest {
	i := slices.IndexFunc(manifests, func(m *manifest.Manifest) bool { return fenceID == fenceid.Of(m.MigrationID) })
	if i < 0 {
		return nil
	}
	return manifests[i]
}

// wasAuthority reports whether agents are known to have used the rows under a fence. Only a migration's own fence can
// also be that of a candidate; made is its manifest, or nil if this runtime root has none.
func wasAuthority(fenceID string, made *manifest.Manifest) bool {
	if made != nil {
		return made.Source.Tenant != "" || made.Promotion != nil
	}
	return !fenceid.IsOfKind(fenceID, fenceid.Migration) || fenceid.IsRollback(fenceID)
}

// FencedHead returns the name under which a decision records a copy in a server.
func (c Copy) FencedHead() transferlog.FencedHead {
	head := transferlog.FencedHead{Fence: c.Fence, Cursor: c.Claimed}
	if c.End() > 0 {
		head.Digest = c.History[c.End()-1]
	}
	return head
}

// SharesFirstCommit reports whether a server's copy of the Goal, whose state is now, is known to begin as the history
// of the store live does.
func SharesFirstCommit(
	ctx context.Context,
	g *storeops.Goal,
	ref driver.Ref,
	now authority.Glance,
	live manifest.Binding,
) bool {
	if live.Kind == "" || live.Kind == authority.KindLegacy {
		return false
	}
	server, err := ReadServer(ctx, g, ref, now)
	if err != nil {
		return false
	}
	here, err := storeops.ReadWithFallback(ctx, storeops.QuickReadRef(g, live),
		func(ref driver.Ref) (Copy, error) { return Read(ctx, g, ref) })
	return err == nil && here.Shared(server.History) > 0
}
