package evidence

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Judge computes the rehearsal's result from its contents, with the reasons why it is not Passed. The author of a
// Rehearsal stores this result, and a verifier computes it again.
func (r *Rehearsal) Judge() (Result, []string) {
	failed := r.failedChecks()
	if !r.Source.LeftAlone() && !slices.ContainsFunc(r.Phases, Phase.foundAgentsWork) {
		failed = append(failed, "the source changed while it was rehearsed")
	}
	for _, p := range r.Planted {
		if !p.Found {
			failed = append(failed, fmt.Sprintf("the planted difference %s on %s was not found", p.Name, p.Arm))
		}
	}
	for _, w := range r.WayBack {
		if !w.Proved && !w.NotCompared {
			failed = append(failed, "the rollback of arm "+w.Arm+" was not verified")
		}
	}
	missing := r.incompleteParts()
	switch {
	case len(failed) > 0:
		return Failed, append(failed, missing...)
	case len(missing) > 0:
		return Incomplete, missing
	}
	return Passed, nil
}

// rechecksSource reports whether the phase is the final comparison of the source with what was copied.
func (p Phase) rechecksSource() bool { return p.Arm == "source" && p.Name == "recheck" }

// foundAgentsWork reports whether the phase found that Todos or leases in Markdown files had changed, and nothing else.
func (p Phase) foundAgentsWork() bool { return p.rechecksSource() && p.Failed && !p.Differs }

// failedChecks lists the checks and phases with differences that were not accepted, and the test writes that a
// fence let through.
func (r *Rehearsal) failedChecks() []string {
	var found []string
	for _, v := range r.Verdicts {
		bad := v.Outcome == parity.Failed || v.Outcome == parity.Differs && (v.Total == 0 || v.Accepted < v.Total)
		if bad {
			found = append(found, fmt.Sprintf("check %s by %s: %s, %d differences, %d accepted", v.Check, v.By, v.Outcome, v.Total, v.Accepted))
		}
	}
	for _, p := range r.Phases {
		if p.Failed && p.Differs && (!p.rechecksSource() || r.Source.LeftAlone()) { // Judge reports a changed source
			found = append(found, "phase "+p.Name+" of arm "+p.Arm+" found a difference")
		}
	}
	for _, p := range r.Probes {
		if !p.Refused {
			found = append(found, "a test write was not refused behind the fence of "+p.Arm)
		}
	}
	return found
}

// incompleteParts lists the reasons why a rehearsal is incomplete.
func (r *Rehearsal) incompleteParts() []string {
	var missing []string
	for _, p := range r.Phases {
		switch {
		case p.foundAgentsWork():
			missing = append(missing, "the Goal's Markdown files changed meanwhile, so their newest state was not rehearsed")
		case p.Failed && !p.Differs:
			missing = append(missing, "phase "+p.Name+" of arm "+p.Arm+" failed")
		}
	}
	return append(missing, r.Lacks()...)
}

// Lacks lists the required parts of a rehearsal that this one does not have.
func (r *Rehearsal) Lacks() []string {
	var missing []string
	for _, need := range []struct {
		there bool
		what  string
	}{
		{len(r.Arms) >= 2, "fewer than two arms"},
		{len(r.Verdicts) > 0, "no check was made"},
		{len(r.Planted) > 0, "no difference was planted: the verifier was not tested"},
		{len(r.WayBack) > 0, "the rollback was not rehearsed"},
		{!r.FinishedAt.IsZero(), "it did not finish"},
		{!r.Source.TreeBefore.IsZero(), "the source's tree was not hashed"},
	} {
		if !need.there {
			missing = append(missing, need.what)
		}
	}
	if r.SchemaVersion == RehearsalSchema {
		return missing
	}
	return append(missing, r.lacksSinceV2()...)
}

// lacksSinceV2 lists the missing parts that version 1 did not require.
func (r *Rehearsal) lacksSinceV2() (missing []string) {
	if r.Workload.Outcomes == nil {
		missing = append(missing, "no arm finished the workload")
	} else if r.Workload.Outcomes.Applied == 0 {
		missing = append(missing, "the workload committed nothing")
	}
	if !r.hasCompared(parity.CheckReceipts) || !r.hasCompared(parity.CheckScans) {
		missing = append(missing, "receipts and scans were not compared")
	}
	if slices.ContainsFunc(r.WayBack, func(w WayBack) bool { return w.NotCompared }) {
		missing = append(missing, "a rollback was not compared")
	}
	return missing
}

// hasCompared reports whether a check has compared anything between two arms.
func (r *Rehearsal) hasCompared(check parity.CheckName) bool {
	return slices.ContainsFunc(r.Verdicts, func(v CheckVerdict) bool {
		return v.Check == string(check) && len(v.Arms) >= 2 && v.Compared > 0
	})
}

// Encode returns the canonical JSON of a rehearsal, with a final line feed.
func (r *Rehearsal) Encode() ([]byte, error) {
	text, err := manifest.Encode(r)
	return append(text, '\n'), err
}

// DecodeRehearsal reads what Encode wrote. It rejects unknown fields, another schema, and a result that does not
// follow from the contents.
func DecodeRehearsal(text []byte) (*Rehearsal, error) {
	var r Rehearsal
	if err := canonical.DecodeStrict(text, &r); err != nil {
		return nil, fmt.Errorf("rehearsal result: %w", err)
	}
	if !slices.Contains([]string{RehearsalSchema, RehearsalSchemaV2, RehearsalSchemaV3}, r.SchemaVersion) {
		return nil, fmt.Errorf("rehearsal result: its schema %q is not %s", r.SchemaVersion, RehearsalSchemaV3)
	}
	again, err := r.Encode()
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, text) {
		return nil, fmt.Errorf("rehearsal result: its text is not as this program writes it")
	}
	if result, _ := r.Judge(); result != r.Result {
		return nil, fmt.Errorf("rehearsal result: it says %q, but its parts say %q", r.Result, result)
	}
	return &r, nil
}
