package rehearsal

import (
	"bytes"
	"context"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// rollBackArms rolls back every migrated arm, and verifies that the restored store equals the control,
// which ran the same workload without being migrated.
func (r *run) rollBackArms(ctx context.Context) error {
	if _, err := r.advanceClockPastLeases(r.arms[0].goalCopy); err != nil {
		return err
	}
	var returned []*arm
	for _, a := range r.migratedArms() {
		if a.failed {
			continue
		}
		r.reportActivity("roll_back", a)
		way := evidence.WayBack{Arm: a.name}
		start := r.elapsedMillis()
		var before authority.Canonical
		err := r.runPhase(ctx, a, "rollback", func() (err error) {
			if before, err = r.loadHeadBeforeRollback(ctx, a); err != nil {
				return err
			}
			result, err := r.previewAndExecute(ctx, a, request.Request{Command: request.CommandRollback})
			// Absent if the rollback failed.
			way.Exported, _ = strconv.ParseUint(result.Facts["exported_transactions"], 10, 64)
			return err
		})
		if err != nil {
			return err
		}
		way.DurationMillis = r.elapsedMillis() - start
		way.NotCompared = !a.failed && r.arms[0].failed
		if !a.failed && !way.NotCompared {
			if way.Proved, err = r.verifyRollback(ctx, a, before); err != nil {
				return err
			}
		}
		if way.Proved {
			returned = append(returned, a)
		}
		r.report.WayBack = append(r.report.WayBack, way)
		if err := r.reportMigration(a); err != nil {
			return err
		}
	}
	if !r.runCommands {
		return nil
	}
	return r.runInParallel("loopx_after_rollback", returned, func(r *run, a *arm) error {
		return r.runPhase(ctx, a, "loopx_after_rollback", func() error { return r.checkListAfterRollback(ctx, a) })
	})
}

// reportMigration adds an arm's copy rate to the report, with the probes and the rollback's downtime from
// its manifest.
func (r *run) reportMigration(a *arm) error {
	snap, err := a.flow.Folder.Load()
	if err != nil {
		return err
	}
	if len(a.copyRate.points) > 0 {
		r.report.Rates = append(r.report.Rates, evidence.Series{
			Arm:    a.name,
			Name:   "import_rate",
			X:      "seconds",
			Y:      "transactions per second",
			Points: a.copyRate.points,
		})
	}
	m := snap.Manifest
	if m == nil || m.Fence == nil {
		return nil
	}
	for _, p := range m.Fence.Probes {
		phase := "cutover"
		if p.Arm == string(a.kind) {
			phase = "rollback"
		}
		r.report.Probes = append(r.report.Probes, evidence.NamedProbe{Phase: phase, Probe: p})
	}
	if back := m.Rollback; back != nil && !back.RestoredAt.IsZero() {
		r.report.Stalls = append(r.report.Stalls, evidence.Stall{
			Arm:            a.name,
			Phase:          "rollback",
			StartMillis:    (back.FrozenAt.Sub(r.report.StartedAt) - r.clockOffset).Milliseconds(),
			DurationMillis: back.StallMillis,
		})
	}
	return nil
}

// verifyRollback compares the store that a rollback restored with the control.
func (r *run) verifyRollback(ctx context.Context, a *arm, before authority.Canonical) (bool, error) {
	control := r.arms[0]
	names := []string{control.name, a.name}
	if r.kind == authority.KindLegacy {
		return r.verifyMarkdownRollback(control, a, names, before)
	}
	var compared []parity.Arm
	sides := []*arm{control, a}
	all, errs := r.openViews(ctx, sides, func(a *arm) driver.Ref {
		return r.storeRef(a.goalCopy, r.kind, driver.AccessReadOnly)
	})
	defer closeAll(all)
	for i, o := range all {
		if errs[i] != nil {
			return false, r.reportUnreadableArm(ctx, sides[i], errs[i])
		}
		compared = append(compared, o.Arm)
	}
	report, err := parity.Compare(ctx, compared, parity.Options{})
	if err != nil && ctx.Err() != nil {
		return false, err
	}
	return r.addParityReport(report, names, checkRollback+"_") && report.Verdict == parity.Qualified, nil
}

// verifyMarkdownRollback compares the head of the restored Markdown files with that of the control, in the
// fields that Markdown can store. It compares their order with before, the arm's head in its store.
func (r *run) verifyMarkdownRollback(control, a *arm, names []string, before authority.Canonical) (bool, error) {
	v := evidence.CheckVerdict{
		By:      byRehearsal,
		Check:   checkRollback,
		Arms:    names,
		Outcome: parity.Equal,
		Notes:   []string{"through " + markdown.CompatibleName},
	}
	var heads [2][]byte
	for i, side := range []*arm{control, a} {
		projection, err := side.goalCopy.headFromFiles()
		if err != nil {
			return false, err
		}
		state := head.Of(projection)
		if side == control { // a rollback leaves the files in their own mode, as its hold says
			state.Members.SetText("handoff_mode", r.report.Plan.HandoffMode)
		} else {
			v.Differences = compareOrder(a.name, before, projection)
		}
		heads[i] = markdown.Compatible(state.Spell())
	}
	v.Compared = uint64(len(head.Of(heads[0]).Todos))
	if !bytes.Equal(heads[0], heads[1]) {
		v.Differences = []parity.Difference{firstDifference(names, heads[0], heads[1])}
	}
	if v.Total = uint64(len(v.Differences)); v.Total > 0 {
		v.Outcome = parity.Differs
	}
	r.report.Verdicts = append(r.report.Verdicts, v)
	return v.Outcome == parity.Equal, nil
}

// firstDifference names the first record and field in which the heads of two arms differ.
func firstDifference(arms []string, left, right []byte) parity.Difference {
	at := jsondiff.First(left, right)
	d := parity.Difference{
		Code:   "field_differs",
		TodoID: at.Todo,
		Field:  at.Path,
		Values: map[string]string{
			arms[0]: jsondiff.Shareable(at.Path, at.Left),
			arms[1]: jsondiff.Shareable(at.Path, at.Right),
		},
		Readable: jsondiff.ReadableByName(arms[0], arms[1], at.Left, at.Right),
	}
	if strings.HasPrefix(at.Path, "todos") || strings.HasPrefix(at.Path, "leases") {
		d.Code = "record_differs"
	}
	return d
}
