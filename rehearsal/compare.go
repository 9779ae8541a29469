package rehearsal

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Names of the checks that this package makes itself.
const (
	checkAnswers  = "answers"  // compares the answer to each operation of the workload
	checkRollback = "way_back" // compares the store that a rollback restored with the control
)

// Values of evidence.CheckVerdict.By, which says what made a check.
const (
	byParity    = "parity"
	byRehearsal = "rehearsal"
)

// storeSizeFunc returns a function that measures a store's files in bytes, or nil for a store in a server.
func storeSizeFunc(ref driver.Ref) func() (int64, error) {
	if ref.Path == "" {
		return nil
	}
	return func() (size int64, err error) {
		for _, suffix := range []string{"", "-wal"} {
			info, err := os.Stat(ref.Path + suffix)
			if errors.Is(err, os.ErrNotExist) && suffix != "" {
				return size, nil
			}
			if err != nil {
				return size, err
			}
			size += info.Size()
		}
		return size, nil
	}
}

// closeAll closes the views. It ignores errors, because they were only read.
func closeAll(all []*storeops.Arm) {
	for _, o := range all {
		_ = o.Close()
	}
}

// openViews opens a view of each arm's store, concurrently because each view verifies its store. The caller
// must close all of them, even if some failed to open.
func (r *run) openViews(ctx context.Context, arms []*arm, at func(*arm) driver.Ref) ([]*storeops.Arm, []error) {
	all := make([]*storeops.Arm, len(arms))
	errs := make([]error, len(arms))
	var views sync.WaitGroup
	for i, a := range arms {
		all[i] = &storeops.Arm{Arm: parity.Arm{Name: a.name}}
		views.Go(func() { errs[i] = all[i].Open(ctx, &storeops.Goal{Stores: r.Stores}, at(a)) })
	}
	views.Wait()
	return all, errs
}

// ensureViews opens a view of each arm that has none yet. A view is verified once, and stays open for all
// comparisons until closeViews. It returns the error for each arm that could not be opened.
func (r *run) ensureViews(ctx context.Context, arms []*arm) map[*arm]error {
	due := slices.DeleteFunc(slices.Clone(arms), func(a *arm) bool { return a.view != nil })
	all, errs := r.openViews(ctx, due, func(a *arm) driver.Ref {
		return r.storeRef(a.goalCopy, a.kind, driver.AccessReadOnly)
	})
	failed := map[*arm]error{}
	for i, a := range due {
		if errs[i] == nil {
			a.view = all[i]
			continue
		}
		failed[a] = errs[i]
		_ = all[i].Close() // it was only read
	}
	return failed
}

func (r *run) closeViews() {
	for _, a := range r.arms {
		if a.view != nil {
			_ = a.view.Close() // it was only read
			a.view = nil
		}
	}
}

// compareAllArms compares the arms after the workload: the answer to each operation, the stores exactly,
// and Markdown files in the fields that Markdown can store.
func (r *run) compareAllArms(ctx context.Context) error {
	start := r.elapsedMillis()
	r.reportActivity("compare_arms", r.healthyArms()...)
	r.compareAnswers()
	var stores []*arm
	var files *arm
	for _, a := range r.healthyArms() {
		if a.kind == authority.KindLegacy {
			files = a
			continue
		}
		if a.role != copyOnly {
			stores = append(stores, a)
		}
	}
	if len(stores) >= 2 {
		if err := r.compareArms(ctx, stores, false); err != nil {
			return err
		}
	}
	for _, a := range copyOnly.filter(r.healthyArms()) {
		if r.arms[0].failed {
			break
		}
		if err := r.compareArms(ctx, []*arm{r.arms[0], a}, false); err != nil {
			return err
		}
	}
	if files != nil && len(stores) > 0 {
		if err := r.compareArms(ctx, append(slices.Clone(stores[:min(2, len(stores))]), files), true); err != nil {
			return err
		}
	}
	r.recordPhase("all", "compare", start)
	return nil
}

// compareArms compares two or three arms. throughFiles is set if one of them is Markdown files, and limits
// the comparison to the fields that Markdown can store.
func (r *run) compareArms(ctx context.Context, arms []*arm, throughFiles bool) (err error) {
	var compared []parity.Arm
	var names []string
	failed := r.ensureViews(ctx, arms)
	for _, a := range arms {
		if failed[a] != nil {
			return r.reportUnreadableArm(ctx, a, failed[a])
		}
		o := *a.view
		if throughFiles {
			o.Projection = markdown.CompatibleName
			o.Compatible = func(head authority.Canonical) authority.Canonical { return r.markdownFormOf(a, head) }
		}
		if lineage := o.Proved.Lineage(); a.kind != authority.KindLegacy {
			a.facts.Events = lineage.Events
			a.facts.Receipts = lineage.Receipts
			a.facts.Bytes = lineage.Bytes
		}
		compared = append(compared, o.Arm)
		names = append(names, a.name)
	}
	if r.kind == authority.KindLegacy {
		r.importCursor = arms[0].base
	}
	report, err := parity.Compare(ctx, compared, parity.Options{DiffAfter: r.importCursor})
	if err != nil && ctx.Err() != nil {
		return err
	}
	if throughFiles {
		r.addMarkdownReport(report, names)
	} else {
		r.addParityReport(report, names, "")
	}
	r.updateArmFacts(report, throughFiles)
	return nil
}

// markdownFormOf reduces an arm's head to what Markdown files can hold.
func (r *run) markdownFormOf(a *arm, projection authority.Canonical) authority.Canonical {
	if a.kind != authority.KindLegacy {
		projection = r.fit.apply(projection)
	}
	return markdown.Compatible(projection)
}

// addMarkdownReport adds a comparison whose last arm is Markdown files, which have only a head. The other checks
// concern the stores alone, and are already in the report if there are several stores.
func (r *run) addMarkdownReport(report parity.Report, names []string) {
	ofHeads := parity.Report{Readable: report.Readable}
	ofHistories := ofHeads
	for _, c := range report.Checks {
		if c.Name == parity.CheckHead || c.Name == parity.CheckConsumers {
			ofHeads.Checks = append(ofHeads.Checks, c)
		} else if len(names) == 2 || c.Outcome == parity.Failed {
			ofHistories.Checks = append(ofHistories.Checks, c)
		}
	}
	r.addParityReport(ofHeads, names, "")
	r.addParityReport(ofHistories, names[:len(names)-1], "")
}

// planDigestMember is the member of an import's event and receipt that has the digest of its plan.
const planDigestMember = "import_plan_sha256"

// addVerdict adds a check to the report and returns its outcome. It drops one expected difference: each
// import of Markdown files stores the digest of its own plan, which depends on the target. Everything else
// in that commit must still be equal, above all its state.
func (r *run) addVerdict(v evidence.CheckVerdict) parity.Outcome {
	planDigestFields := []string{"events[0]." + planDigestMember, "receipts[0]." + planDigestMember}
	rest := slices.DeleteFunc(slices.Clone(v.Differences), func(d parity.Difference) bool {
		isLogicalDigest := d.Code == "lineage_differs" && d.Field == "logical_sha256" // it covers that commit
		isPlanDigest := d.Cursor == r.importCursor && slices.Contains(planDigestFields, d.Field)
		return r.kind == authority.KindLegacy && (isLogicalDigest || isPlanDigest)
	})
	if excused := uint64(len(v.Differences) - len(rest)); excused > 0 {
		v.Differences = rest
		v.Total -= excused
		v.Notes = append(v.Notes, "the plan digest in each arm's own import was not compared")
		if v.Outcome == parity.Differs && v.Total == 0 {
			v.Outcome = parity.Equal
		}
	}
	r.report.Verdicts = append(r.report.Verdicts, v)
	return v.Outcome
}

// reportUnreadableArm marks an arm as failed because it could not be read, and adds that to the report.
func (r *run) reportUnreadableArm(ctx context.Context, a *arm, err error) error {
	if ctx.Err() != nil {
		return err
	}
	a.failed = true
	refusal := failure.AsRefusal(err)
	r.report.Verdicts = append(r.report.Verdicts, evidence.CheckVerdict{
		By:      byRehearsal,
		Check:   "arm_readable",
		Arms:    []string{a.name},
		Outcome: parity.Failed,
		Total:   1,
		Differences: []parity.Difference{{
			Code:     "arm_unreadable",
			Arm:      a.name,
			Values:   map[string]string{a.name: refusal.Reason},
			Readable: map[string]string{a.name: refusal.Error()},
		}},
	})
	return nil
}

// addParityReport adds a comparison's checks to the report, and reports whether none of them found a
// problem.
func (r *run) addParityReport(report parity.Report, names []string, prefix string) (equal bool) {
	equal = true
	for _, c := range report.Checks {
		if c.Name == parity.CheckSourceUntouched && c.Outcome == parity.NotCompared {
			continue // it concerns the arms; the real source has a check of its own
		}
		outcome := r.addVerdict(evidence.CheckVerdict{
			By:          byParity,
			Check:       prefix + string(c.Name),
			Arms:        names,
			Outcome:     c.Outcome,
			Compared:    c.Compared,
			Total:       c.Total,
			Differences: c.Differences,
			Notes:       c.Notes,
			Diff:        report.Readable,
		})
		equal = equal && (outcome == parity.Equal || outcome == parity.NotCompared)
	}
	return equal
}

// updateArmFacts copies what a comparison found out about each arm to the arm's facts.
func (r *run) updateArmFacts(report parity.Report, throughFiles bool) {
	for _, facts := range report.Arms {
		i := slices.IndexFunc(r.arms, func(a *arm) bool { return a.name == facts.Name })
		if i < 0 {
			continue
		}
		// Keep the fuller facts from the exact comparison.
		wasComparedExactly := !r.arms[i].facts.HeadDigest.IsZero() && facts.Kind != authority.KindLegacy
		if throughFiles && wasComparedExactly {
			continue
		}
		f := &r.arms[i].facts
		f.Projection = facts.Projection
		f.Format = facts.Format
		f.Identity = facts.Identity
		f.Cursor = facts.Cursor
		f.Transactions = facts.Transactions
		if facts.Head != nil {
			f.HeadDigest = *facts.Head
		}
		if facts.Logical != nil {
			f.LogicalDigest = *facts.Logical
		}
		if facts.Kind != authority.KindLegacy {
			f.ReceiptsCompared = report.Check(parity.CheckReceipts).Compared
			f.RowsScanned = report.Check(parity.CheckScans).Compared
		}
	}
}

// compareAnswers compares the arms' answers to each operation. Markdown files have no cursors, so they are
// left out for the operations that they cannot perform.
func (r *run) compareAnswers() {
	v := evidence.CheckVerdict{By: byRehearsal, Check: checkAnswers, Outcome: parity.Equal}
	for _, a := range r.healthyArms() {
		v.Arms = append(v.Arms, a.name)
	}
	for i, o := range r.workload.Operations {
		values := map[string]string{}
		for _, a := range r.healthyArms() {
			answer := a.work.answers[i]
			if answer != notAsked {
				values[a.name] = answer
			}
		}
		v.Compared++
		if arm, same := findOutlier(values); !same {
			v.Total++
			v.Outcome = parity.Differs
			v.Differences = append(v.Differences, parity.Difference{
				Code:        "answer_differs",
				Arm:         arm,
				OperationID: o.ID,
				TodoID:      o.TodoID,
				Values:      values,
			})
		}
	}
	const listed = 20
	v.Differences = v.Differences[:min(len(v.Differences), listed)]
	r.report.Verdicts = append(r.report.Verdicts, v)
}

// findOutlier reports whether all values are the same. If exactly one arm differs from two or more that
// agree, it also returns that arm.
func findOutlier(values map[string]string) (outlier string, same bool) {
	armsByValue := map[string][]string{}
	for arm, value := range values {
		armsByValue[value] = append(armsByValue[value], arm)
	}
	if len(armsByValue) < 2 {
		return "", true
	}
	for _, arms := range armsByValue {
		if len(arms) == 1 && len(armsByValue) == 2 && len(values) >= 3 {
			outlier = arms[0]
		}
	}
	return outlier, false
}

// runIndependentReaders has the witness read the arms in their current state.
func (r *run) runIndependentReaders(ctx context.Context) error {
	defer r.closeViews()
	if r.Witness == nil {
		return nil
	}
	start := r.elapsedMillis()
	r.reportActivity("witness", r.healthyArms()...)
	fitted, err := r.findFittedFields(ctx)
	if err != nil {
		return err
	}
	var arms []independent.Arm
	for _, a := range r.healthyArms() {
		if a.role == copyOnly {
			continue
		}
		arm := independent.Arm{
			Name: a.name,
			Ref:  r.storeRef(a.goalCopy, a.kind, driver.AccessReadOnly),
		}
		if a.files != nil {
			arm.Earlier = a.files.previousFiles
			arm.Fitted = fitted
		}
		if a.view != nil {
			arm.View = a.view.Proved
		}
		arms = append(arms, arm)
	}
	report, err := r.Witness.Testify(ctx, arms)
	if err != nil {
		return err
	}
	for _, v := range report.Verdicts {
		r.addVerdict(v)
	}
	r.report.Planted = append(r.report.Planted, report.Planted...)
	r.report.NotChecked = append(r.report.NotChecked, report.NotChecked...)
	r.recordPhase("all", "witness", start)
	return nil
}

// findFittedFields returns, by Todo, the fields that are still fitted on the rendered arm after the workload.
func (r *run) findFittedFields(ctx context.Context) (map[string][]string, error) {
	arms := r.healthyArms()
	i := slices.IndexFunc(arms, func(a *arm) bool { return a.kind != authority.KindLegacy })
	if i < 0 || len(r.fit.values) == 0 {
		return nil, nil
	}
	ref := r.storeRef(arms[i].goalCopy, arms[i].kind, driver.AccessReadOnly)
	now, err := storeops.Query(ctx, r.Stores, ref, authority.History.Load)
	if err != nil {
		return nil, err
	}
	return r.fit.findChangedFields(now.Projection), nil
}
