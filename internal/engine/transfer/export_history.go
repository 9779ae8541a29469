package transfer

import (
	"cmp"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

type executionFollowsKey struct{}

// WithImmediateExecution returns a context for a preview that is executed without a question. The preview of a plain
// backup then reads only the head, since the execution verifies every commit while it writes the file.
func WithImmediateExecution(ctx context.Context) context.Context {
	return context.WithValue(ctx, executionFollowsKey{}, true)
}

// isWrittenNow reports whether r is an execution, or a preview that is executed without a question.
func isWrittenNow(ctx context.Context, r request.Request) bool {
	return r.Execute || ctx.Value(executionFollowsKey{}) != nil
}

// rememberDamage makes status verify the Goal's stores from now on. A backup may run on a read-only runtime root, and
// reports the damage itself, so an error is ignored.
func rememberDamage(f *cutover.Flow) {
	if atomicfile.MkdirAll(f.Folder.Dir(), 0o700) == nil { // a Goal that was never migrated may lack the folder
		_ = reconcile.Remember(f.Goal(), true)
	}
}

// historySurvey is what the plan of a backup needs to know about the history.
type historySurvey struct {
	identity authority.Identity
	head     authority.Canonical
	commits  uint64
	bytes    int64       // zero without an audit
	holds    []hold.Hold // nil without an audit
}

// surveyHistory audits the source, unless a plain backup is about to do that.
func surveyHistory(ctx context.Context, f *cutover.Flow, r request.Request, s exportSource) (historySurvey, error) {
	isPlain := !r.HandOver && s.State == ""
	g := f.Goal()
	return storeops.ReadWithFallback(ctx, g.Live(s.Store, driver.AccessReadOnly), func(ref driver.Ref) (historySurvey, error) {
		if isPlain && isWrittenNow(ctx, r) {
			found, err := storeops.Query(ctx, f.Stores, ref, surveyHead)
			if err == nil || errors.Is(err, authority.ErrUnavailable) {
				return found, err
			}
			// The head is damaged or missing, and only an audit says where the damage begins.
		}
		return surveyAllCommits(ctx, g, ref)
	})
}

func surveyHead(store authority.History, ctx context.Context) (historySurvey, error) {
	newest, err := store.Load(ctx)
	if err != nil {
		return historySurvey{}, err
	}
	identity, err := store.Identity(ctx)
	return historySurvey{identity: identity, head: newest.Projection, commits: uint64(newest.Cursor)}, err
}

func surveyAllCommits(ctx context.Context, g *storeops.Goal, ref driver.Ref) (historySurvey, error) {
	var found historySurvey
	lineage, err := g.Reread(ctx, ref, nil, func(row authority.Row) error {
		found.holds = append(found.holds, hold.UnholdableInSQLite(row)...)
		found.head = append(found.head[:0], row.Projection...)
		return nil
	})
	found.identity, found.commits, found.bytes = lineage.Identity, lineage.Transactions, lineage.Bytes
	return found, err
}

// writeHistory verifies the history while it writes it to an archive, and records where that ends.
func writeHistory(ctx context.Context, f *cutover.Flow, r *transferlog.Record, path string) error {
	g := f.Goal()
	write := func(store authority.History, ctx context.Context) (export.Seal, error) {
		source := &restorableHistory{History: store, goal: g}
		seal, err := export.WriteArchive(ctx, path, source)
		return seal, cmp.Or(source.refusal, err) // WriteArchive reports a refusal as its own failure to write
	}
	seal, err := storeops.ReadWithFallback(ctx, g.Live(r.Store, driver.AccessReadOnly), func(ref driver.Ref) (export.Seal, error) {
		return storeops.Query(ctx, f.Stores, ref, write)
	})
	if end := seal.Lineage.End; err == nil {
		r.Store.Cursor, r.Store.Revision, r.Store.LogicalDigest = end.Cursor, end.Revision, seal.Lineage.Logical
	}
	return err
}

// restorableHistory is a history whose audit also refuses the commits that a restore could not store.
type restorableHistory struct {
	authority.History
	goal    *storeops.Goal
	refusal error
}

// Audit calls visit up to the first such commit, and then only collects the remaining holds.
func (h *restorableHistory) Audit(ctx context.Context, from *authority.Bookmark,
	visit func(authority.Row) error) (authority.Lineage, error) {
	var holds []hold.Hold
	lineage, err := h.goal.Audit(ctx, h.History, from, func(row authority.Row) error {
		holds = append(holds, hold.UnholdableInSQLite(row)...)
		if len(holds) > 0 {
			return nil
		}
		return visit(row)
	})
	if err != nil {
		return lineage, err
	}
	h.refusal = cutover.CheckHolds(cutover.Plan{Holds: holds})
	return lineage, h.refusal
}
