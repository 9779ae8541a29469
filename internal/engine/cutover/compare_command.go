package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// planCompare compares the stores while planning, since a comparison only reads. Executing the plan
// records the verdict.
func (pl planner) planCompare(ctx context.Context) (Plan, error) {
	p := pl.newPlan()
	m := pl.seen.Snapshot.Manifest
	if m.Phase != manifest.PhasePlanned {
		if err := checkStillFrozen(pl.seen, m); err != nil {
			return p, err
		}
	}
	p.Effects = []string{"record this verdict in the manifest"}
	report, err := compareWithRecordedCopy(ctx, pl.f.Goal(), m, pl.r.Parity)
	if isCopyDamaged(m, err) {
		p.damageToCopy = err
		p.Limits = map[string]string{"verdict": candidateDiverged}
		return p, nil
	}
	if err != nil {
		return p, err
	}
	p.report = &report
	p.Limits, err = storeops.ComparisonFacts(m, report)
	return p, err
}

const candidateDiverged = "candidate_diverged"

// isCopyDamaged reports whether a comparison has read a recorded copy, and found it damaged or changed.
func isCopyDamaged(m *manifest.Manifest, err error) bool {
	return err != nil && m.Copied != nil && failure.AsRefusal(err).Reason == candidateDiverged
}

// compareWithRecordedCopy compares the stores. It refuses a copy that an interrupted command has left unrecorded,
// because a verdict refers to the last copied commit.
func compareWithRecordedCopy(
	ctx context.Context,
	g *storeops.Goal,
	m *manifest.Manifest,
	options parity.Options,
) (parity.Report, error) {
	report, err := storeops.ParityWithLiveFiles(ctx, g, m, options)
	if err != nil {
		return report, err
	}
	if m.Copied == nil {
		return report, failure.Refuse(failure.KindRefused, "candidate_missing", "the copy is unfinished").
			WithRemedy("finish it with `import`, then compare again")
	}
	return report, checkSchemaOfLocalCopy(ctx, g, m)
}

// performCompare records the comparison's verdict and, if it passed, advances an imported migration
// to the phase verified.
func (r *run) performCompare(ctx context.Context) error {
	if r.report == nil { // a resumed command makes no plan, and a damaged copy gives no report
		report, err := compareWithRecordedCopy(ctx, r.g, r.m, r.request.Parity)
		if err != nil && r.m.Copied == nil { // the remedy, import, cannot begin while this command is unfinished
			return errors.Join(err, r.clearIntent())
		}
		if isCopyDamaged(r.m, err) {
			r.addVerdict(authority.DigestOf([]byte(candidateDiverged)), false)
			return errors.Join(err, r.clearIntent())
		}
		if err != nil {
			return err
		}
		r.report = &report
	}
	if err := r.recordParityVerdict(ctx); err != nil {
		return err
	}
	if r.m.Phase == manifest.PhaseImported {
		r.m.Phase = manifest.PhaseVerified
	}
	return nil
}

// recordParityVerdict adds the comparison's verdict to the manifest, and returns an error if the comparison
// did not pass. It reuses this run's report if there is one, for example from planning, and otherwise
// compares the stores.
func (r *run) recordParityVerdict(ctx context.Context) error {
	if r.report == nil {
		report, err := storeops.Parity(ctx, r.g, r.m, r.request.Parity)
		if err != nil {
			return err
		}
		r.report = &report
	}
	digest, err := manifest.DigestOf(r.report)
	if err != nil {
		return err
	}
	r.addVerdict(digest, r.report.Verdict == parity.Qualified)
	r.evidence["report"] = digest.String()
	r.facts["cursor"] = r.m.Target.Cursor.String()
	if refusal := storeops.CheckParityPassed(r.report); refusal != nil {
		return errors.Join(refusal, r.clearIntent())
	}
	return nil
}

func (r *run) addVerdict(report authority.Digest, passed bool) {
	r.m.Verdicts = append(r.m.Verdicts, manifest.Verdict{
		Cursor:   r.m.Target.Cursor,
		Revision: r.m.Copied.Bookmark.Revision,
		Logical:  r.m.Target.LogicalDigest,
		Report:   report,
		Passed:   passed,
		At:       r.f.Now(),
	})
}

// compareArms compares stores, and names each in the report by its kind.
func (f *Flow) compareArms(ctx context.Context, options parity.Options, refs ...driver.Ref) (parity.Report, error) {
	var names []string
	for _, ref := range refs {
		names = append(names, string(ref.Kind))
	}
	return f.Goal().Compare(ctx, options, names, refs...)
}
