package observe

import (
	"context"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Limits on the size of a store that is verified in full without a sign of damage. They apply to a live
// journal and to the stores of an open migration. Verifying a store of this size takes well under a second.
const (
	autoVerifyMaxCommits = 5000
	autoVerifyMaxBytes   = 16 << 20
)

// mismatchReasons are the reason codes that can result when a store is consistent in itself but has
// the wrong content.
var mismatchReasons = []string{
	reason.StoreNotAsBound,
	reason.Incident,
	reason.CandidateDiverged,
	reason.ParityDiffers,
	reason.ExportDiffers,
	reason.ReadBackDiffers,
	reason.HistoryRewritten,
	reason.SourceMovedWhileFrozen,
	reason.TargetMovedWhileFrozen,
	hold.CommitsMissing,
}

// FindDamageAfterCommand runs FindDamage if a command failed or damage is already suspected. After an
// execution, it saves a marker that tells status about the damage. The marker stays until the damage is gone
// or adopt accepts it. executedCommand is the command's name; it is empty for a preview, which must not write
// the marker.
func (env *Env) FindDamageAfterCommand(
	ctx context.Context,
	executedCommand string,
	failed error,
	record states.LoadedManifest,
	seen *states.Facts,
) {
	// The marker is only a hint for status, so a failure to write it does not fail the command.
	if failed == nil && executedCommand == request.CommandAdopt {
		_ = reconcile.Remember(env.Goal(), false)
	}
	switch {
	case failed == nil && !reconcile.Suspect(ctx, env.Goal()):
		return
	case diagnosis.IsDamaged(failed),
		failed != nil && slices.Contains(mismatchReasons, failure.AsRefusal(failed).Reason):
		ctx = reconcile.Thoroughly(ctx)
	}
	if env.FindDamage(ctx, record, seen) && executedCommand != "" {
		_ = reconcile.Remember(env.Goal(), seen.A.Damaged || seen.B.Damaged)
	}
}

// shouldVerifyInFull reports whether to read the stores in full. Reading only the newest commit
// misses damage in older rows.
func (env *Env) shouldVerifyInFull(ctx context.Context, record states.LoadedManifest, seen states.Facts) bool {
	p := states.Locate(record, seen)
	m := record.Manifest
	isMigrating := m != nil && p.Leg != states.NoDirection && p.Reached < states.StageFinished
	isDamage := diagnosis.IsDamaged
	if seen.Selector.Frozen != nil {
		isDamage = diagnosis.IsDamagedWhileFrozen
	}
	switch running := lockfile.Running(env.Folder.OperatorLock()).PID; {
	case p.A.How == states.StoreUnreachable && !isDamage(seen.A.Err),
		p.B.How == states.StoreUnreachable && !isDamage(seen.B.Err):
		return false
	case isDamage(seen.A.Err), isDamage(seen.B.Err), p.Incident, reconcile.Suspect(ctx, env.Goal()):
		return true
	case running != 0 && running != os.Getpid(), max(seen.A.End.Cursor, seen.B.End.Cursor) > autoVerifyMaxCommits:
		return false // another command is verifying the stores, or they are too large
	case isMigrating && max(m.Source.Cursor, m.Target.Cursor) > 0:
		return max(m.Source.Bytes, m.Target.Bytes) <= autoVerifyMaxBytes
	}
	return !p.Authority.Blocked &&
		reconcile.Traits(env.Goal(), p.Authority.Kind).HasNoFence && env.isSmallDamagedJournal(ctx)
}

// isSmallDamagedJournal reports whether the live journal is small enough to check and is damaged.
// LoopX refuses a whole journal for one damaged row.
func (env *Env) isSmallDamagedJournal(ctx context.Context) bool {
	journal := env.Goal().Ref(authority.KindFile, driver.AccessReadOnly)
	if info, err := os.Stat(journal.Path); err != nil || info.Size() > autoVerifyMaxBytes {
		return false
	}
	_, err := storeops.Query(ctx, env.Stores, journal, authority.History.Load)
	return diagnosis.IsDamaged(err)
}

// FindDamage verifies the stores if shouldVerifyInFull says so, and reports whether it did. It updates *seen
// with which stores are damaged and how much adopt could repair.
func (env *Env) FindDamage(ctx context.Context, record states.LoadedManifest, seen *states.Facts) bool {
	a, b := record.Stores(seen.Observation)
	seen.A.Verified = reconcile.Traits(env.Goal(), a.Kind).IsMarkdown // Markdown files are always read in full
	if !env.shouldVerifyInFull(ctx, record, *seen) {
		return false
	}
	g := env.Goal()
	m := record.Manifest
	g.Watch = nil
	copies, err := reconcile.Local(ctx, g, m, seen.Observation)
	stores := map[*states.StoreStatus]manifest.Binding{&seen.A: a, &seen.B: b}
	for glance, recorded := range stores {
		if err == nil && recorded.Tenant != "" && glance.End.Cursor > 0 {
			recorded.Identity = ""
			var served reconcile.Copy
			served, err = reconcile.Examine(ctx, g, g.Live(recorded, driver.AccessReadOnly))
			served.Selected = seen.Authority().Kind == recorded.Kind
			copies = append(copies, served)
		}
	}
	if err != nil {
		return false
	}
	for glance := range stores {
		for _, c := range copies {
			if g.Where(c.Ref) == glance.Name {
				glance.Damaged = c.Damaged || c.Contradicts(m)
				glance.Verified = !glance.Damaged
				glance.Defect = c.Defect()
			}
		}
	}
	seen.Repair = assessRepairability(ctx, g, m, copies)
	return true
}

func assessRepairability(
	ctx context.Context,
	g *storeops.Goal,
	m *manifest.Manifest,
	copies []reconcile.Copy,
) states.Repair {
	sound, damaged := reconcile.Separate(m, copies)
	var base reconcile.Copy
	for _, c := range sound {
		isBetter := c.End() > base.End() || c.End() == base.End() && c.Selected
		if !c.Unfenced && isBetter {
			base = c
		}
	}
	switch r, err := reconcile.Plan(ctx, g, base, damaged); {
	case err != nil:
	case r.AsIs:
		return states.RepairAsIs
	case r.End() > 0 && r.Missing > 0:
		return states.RepairPartial
	case r.End() > 0:
		return states.RepairWhole
	}
	return ""
}
