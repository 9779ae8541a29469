package rehearsal

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// errSourceChanged reports that something other than agents' commits changed the source.
var errSourceChanged = errors.New("the source changed by more than commits of agents")

// explainSourceChange determines why the source's files have changed since they were copied. It returns the
// number of commits that agents made, or same if the history is unchanged, as when a database file is
// rewritten on closing. Both results are zero if anything else changed, and always for Markdown files,
// which have no history to check.
func (r *run) explainSourceChange(ctx context.Context) (commits uint64, same bool, err error) {
	if r.kind == authority.KindLegacy {
		return 0, false, nil
	}
	source := r.storeRef(goalCopy{place: r.Place}, r.kind, side.AccessUntouched)
	if r.remote != nil {
		source = r.remote.ref
	}
	commits, err = side.Patiently(ctx, source, func(ref side.Ref) (uint64, error) { return r.countAgentCommits(ctx, ref) })
	if err == nil {
		err = checkOtherFilesUnchanged(r, path.Join(runtimeRel, r.Place.Rel(source.Path)), commits > 0)
	}
	if class, _ := authority.ReasonOf(err); class == authority.ClassFailed || errors.Is(err, errSourceChanged) {
		return 0, false, nil
	}
	return commits, err == nil && commits == 0, err
}

// countAgentCommits counts the commits that agents made after the source was copied. It verifies the whole
// history, so that new commits cannot hide another change.
func (r *run) countAgentCommits(ctx context.Context, source side.Ref) (commits uint64, err error) {
	own := map[string]bool{}
	for _, o := range r.workload.Operations {
		own[o.ID] = true
	}
	g := &side.Goal{Stores: r.Stores}
	err = g.With(ctx, source, func(store side.History) error {
		if fencer, able := store.(side.Fencer); able {
			if _, engaged, err := fencer.Fence(ctx); err != nil || engaged {
				return errors.Join(err, errSourceChanged)
			}
		}
		rows := authority.NewLogicalHash()
		lineage, err := g.Audit(ctx, store, nil, func(row authority.Row) error {
			switch {
			case row.Cursor <= r.copiedTo.Cursor:
				rows.Add(row)
			case own[row.OperationID] || strings.HasPrefix(row.OperationID, r.ID):
				return errSourceChanged
			default:
				commits++
			}
			return nil
		})
		if err == nil && (rows.Digest() != r.report.Plan.LogicalDigest || lineage.Identity != r.report.Plan.SourceIdentity) {
			return errSourceChanged
		}
		return err
	})
	return commits, err
}

// checkOtherFilesUnchanged returns errSourceChanged if a file of the Goal other than its store differs from
// the copy. If agents committed, it ignores the event log, the state file and their locks, which LoopX also
// writes. It also ignores the progress of import --follow in the manifest, as plans do.
func checkOtherFilesUnchanged(r *run, store string, committed bool) error {
	goal, leases := path.Join(runtimeRel, "goals", r.Place.GoalID())+"/", path.Join(runtimeRel, r.Place.Rel(r.Place.LeaseDir()))+"/"
	record := path.Join(runtimeRel, r.Place.Rel(r.Place.Migration()), "manifest.json")
	var trees, records [2]authority.Digest
	for i, c := range []goalCopy{r.files, {place: r.Place, registration: r.Registration}} {
		all, err := listGoalFiles(c.place, c.registration)
		if err != nil {
			return err
		}
		known, err := manifest.Open(c.place).Load()
		if err != nil {
			return err
		}
		records[i] = known.Bound().Digest
		others := slices.DeleteFunc(all, func(p goalFile) bool {
			beside := !strings.HasPrefix(p.rel, runtimeRel+"/") || strings.HasPrefix(p.rel, goal) && !strings.HasPrefix(p.rel, leases)
			return strings.TrimSuffix(p.rel, "-wal") == store || p.rel == record || committed && beside
		})
		if trees[i], _, err = hashFiles(others); err != nil {
			return err
		}
	}
	if trees[0] != trees[1] || records[0] != records[1] {
		return errSourceChanged
	}
	return nil
}
