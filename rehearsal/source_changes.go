package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// errSourceChanged reports that something other than agents' commits changed the source.
var errSourceChanged = errors.New("the source changed by more than commits of agents")

// authorityFileFilter selects, by their path in a copy, the stores and the files that say which is the authority.
func authorityFileFilter(place authority.Place) func(rel string) bool {
	all := []string{place.Selector(), place.WriterFence(), place.Journal(), place.Database(), place.Database() + "-wal"}
	for i, file := range all {
		all[i] = pathInCopy(place, file)
	}
	return func(rel string) bool { return slices.Contains(all, rel) }
}

// markdownFileFilter selects the files with the Todos and leases of a Goal in Markdown files.
func markdownFileFilter(place authority.Place) func(rel string) bool {
	leases := pathInCopy(place, place.LeaseDir())
	return func(rel string) bool {
		isLease := path.Dir(rel) == leases && path.Ext(rel) == ".json" && !strings.Contains(path.Base(rel), ".lock")
		return rel == stateRel || isLease
	}
}

func manifestInCopy(place authority.Place) string {
	return pathInCopy(place, place.Migration()) + "/manifest.json"
}

// nameSourceFiles names the first of some files, relative to the runtime root or as the state file, and counts
// the rest.
func nameSourceFiles(registration fence.Registration, rels []string) string {
	name := strings.TrimPrefix(rels[0], runtimeRel+"/")
	if name == stateRel {
		name = filepath.Base(registration.StateFile)
	}
	if len(rels) > 1 {
		name += fmt.Sprintf(" and %d more", len(rels)-1)
	}
	return name
}

// recheckSource compares the source with what was copied, in the parts that decide a move. A change that agents do
// not make fails the rehearsal. Their work on Markdown files makes it incomplete, because such files have no history
// in which the rehearsed state could be found again.
func (r *run) recheckSource(ctx context.Context) error {
	phase := evidence.Phase{Arm: "source", Name: "recheck", StartMillis: r.elapsedMillis(), Failed: true}
	now, err := readGoalFileStates(r.Place, r.Registration, anyFile)
	if err != nil {
		return err
	}
	source := &r.report.Source
	source.TreeAfter, _ = now.tree()
	if source.LeftAlone() {
		return nil
	}
	changed, commits, err := r.findForeignChanges(ctx, now)
	switch {
	case err != nil:
		return err
	case len(changed) > 0:
		phase.Differs = true
		phase.Error = nameSourceFiles(r.Registration, changed) + " changed, and not by an agent's commit"
	case r.kind == authority.KindLegacy:
		phase.Error = r.describeMarkdownChange(ctx, now)
	}
	if phase.Error == "" {
		source.Meanwhile = commits
		source.SameHistory = commits == 0
		return nil
	}
	phase.DurationMillis = r.elapsedMillis() - phase.StartMillis
	r.report.Phases = append(r.report.Phases, phase)
	r.noteUnchecked(findings.After(phase.Arm, phase.Name), r.shareableMessage(phase.Error, "the Goal's files changed"))
	return ctx.Err()
}

// findForeignChanges lists what something other than agents has changed, and counts the agents' commits.
func (r *run) findForeignChanges(ctx context.Context, now fileStates) (changed []string, commits uint64, err error) {
	source := r.storeRef(goalCopy{place: r.Place}, r.kind, driver.AccessReadOnly)
	store := pathInCopy(r.Place, source.Path)
	if r.remote != nil {
		source = r.remote.ref
		store = "the Goal in PostgreSQL"
	}
	ofAuthority := authorityFileFilter(r.Place)
	changed = r.copiedFiles.changedIn(now, func(rel string) bool {
		return ofAuthority(rel) && strings.TrimSuffix(rel, "-wal") != store
	})
	copied, errCopied := manifest.Open(r.files.place).Load()
	current, errCurrent := manifest.Open(r.Place).Load()
	if err := errors.Join(errCopied, errCurrent); err != nil {
		return nil, 0, err
	}
	// This leaves out the progress of import --follow, as plans do.
	if copied.ForPlanDigest().Digest != current.ForPlanDigest().Digest {
		changed = append(changed, manifestInCopy(r.Place))
	}
	if len(changed) > 0 || r.kind == authority.KindLegacy {
		return changed, 0, nil
	}
	commits, err = storeops.ReadWithFallback(ctx, source, func(ref driver.Ref) (uint64, error) {
		return r.countAgentCommits(ctx, ref)
	})
	class, _ := authority.ReasonOf(err)
	if class == authority.ClassFailed || class == authority.ClassMissing || errors.Is(err, errSourceChanged) {
		return []string{store}, 0, nil
	}
	return nil, commits, err
}

// describeMarkdownChange says where the Todos or leases differ from those that were copied, or "" if they do not.
func (r *run) describeMarkdownChange(ctx context.Context, now fileStates) string {
	changed := r.copiedFiles.changedIn(now, markdownFileFilter(r.Place))
	if len(changed) == 0 {
		return ""
	}
	files := nameSourceFiles(r.Registration, changed)
	source := r.storeRef(goalCopy{place: r.Place, registration: r.Registration}, r.kind, driver.AccessReadOnly)
	current, err := storeops.Query(ctx, r.Stores, source, authority.History.Load)
	if err != nil {
		return files + " changed, and could not be read again: " + failure.FirstLine(err)
	}
	if authority.DigestOf(current.Projection) == r.copiedHead {
		return ""
	}
	return "Todos or leases changed in " + files + "; stop the agents and rehearse again"
}

// countAgentCommits counts the commits that agents made after the source was copied. It verifies the whole
// history, so that new commits cannot hide another change.
func (r *run) countAgentCommits(ctx context.Context, source driver.Ref) (commits uint64, err error) {
	own := map[string]bool{}
	for _, o := range r.workload.Operations {
		own[o.ID] = true
	}
	g := &storeops.Goal{Stores: r.Stores}
	err = g.With(ctx, source, func(store authority.History) error {
		if fencer, able := store.(driver.Fencer); able {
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
		differs := rows.Digest() != r.report.Plan.LogicalDigest || lineage.Identity != r.report.Plan.SourceIdentity
		if err == nil && differs {
			return errSourceChanged
		}
		return err
	})
	return commits, err
}
