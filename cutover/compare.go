package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// planCompare makes the comparison: reading is all it does. Executing it records the
// verdict, and lets an imported migration go on to verified.
func (pl planner) planCompare(ctx context.Context) (Plan, error) {
	p, m := pl.newPlan(), pl.seen.Snapshot.Manifest
	if m.Phase != manifest.PhasePlanned {
		if err := checkStillFrozen(pl.seen, m); err != nil {
			return p, err
		}
	}
	report, err := side.Parity(ctx, pl.f.Goal(), m, pl.r.Parity)
	if err != nil {
		return p, err
	}
	p.report = &report
	p.Limits, err = side.Found(m, report)
	p.Effects = []string{"record this verdict in the manifest"}
	return p, err
}

// performCompare records what the comparison found. It was made while the plan was, and is
// made again if the step died since.
func (r *run) performCompare(ctx context.Context) error {
	if err := r.recordVerdict(ctx); err != nil {
		return err
	}
	if r.m.Phase == manifest.PhaseImported {
		r.m.Phase = manifest.PhaseVerified
	}
	return nil
}

// recordVerdict puts the verdict of a comparison on record, also one that did not pass.
func (r *run) recordVerdict(ctx context.Context) error {
	if r.report == nil {
		report, err := side.Parity(ctx, r.g, r.m, r.request.Parity)
		if err != nil {
			return err
		}
		r.report = &report
	}
	digest, err := manifest.DigestOf(r.report)
	if err != nil {
		return err
	}
	r.m.Verdicts = append(r.m.Verdicts, manifest.Verdict{Cursor: r.m.Target.Cursor, Revision: r.m.Copied.Bookmark.Revision,
		Logical: r.m.Target.LogicalDigest, Report: digest, Passed: r.report.Verdict == parity.Qualified, At: r.f.Now()})
	r.evidence["report"], r.facts["cursor"] = digest.String(), r.m.Target.Cursor.String()
	if refusal := side.Unqualified(r.report); refusal != nil {
		return errors.Join(refusal, r.clearIntent())
	}
	return nil
}

// compareArms views the arms side by side, and hashes meanwhile what they keep.
func (f *Flow) compareArms(ctx context.Context, options ParityOptions, refs ...side.Ref) (Report, error) {
	var names []string
	for _, ref := range refs {
		names = append(names, string(ref.Kind))
	}
	return f.Goal().Compare(ctx, options, names, refs...)
}
