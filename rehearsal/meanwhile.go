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

// errSourceChanged is a source that changed by more than the work of agents.
var errSourceChanged = errors.New("the source changed by more than commits of agents")

// explainSourceChange looks what changed the source since it was copied: how many commits agents made, or that only its files are others
// now, as those of a database are when somebody closes it. Both are nothing where anything else changed. Legacy files have no
// history that could tell.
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

// countAgentCommits counts the commits of agents behind the history that was copied. All of it is read: a commit excuses no other change.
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

// checkOtherFilesUnchanged refuses a Goal of which a file beside its store is not as it was copied. Where agents committed, LoopX
// wrote its event log, its display in the state file and their locks as well. How far a copy has come that follows the
// source is not compared, as no plan binds it.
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
