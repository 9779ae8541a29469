package report

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Results are the results that were given to report. Each may be nil.
type Results struct {
	Rehearsal *evidence.Rehearsal
	// RehearsalDigest is that of the result's file.
	RehearsalDigest authority.Digest
	Qualification   []byte // the ledger's file
	Soak            *soak.Report
}

// checklistForReport lists the evidence that a bundle's promotion had, and marks the given results that it did not use.
func checklistForReport(c evidence.Contents, given Results) []evidence.ChecklistItem {
	p := findPromotion(c.Manifest)
	var rehearsal, qualification *item
	if given.Rehearsal != nil {
		rehearsal = new(describeRehearsal(given.Rehearsal))
	}
	if given.Qualification != nil {
		qualification = new(describeQualification(given.Qualification))
	}
	qualifications := p.matchResult(kindQualification, qualification, authority.DigestOf(given.Qualification))
	if why := p.whyQualificationWasUnsuitable(); why != "" {
		qualifications[0] = markUnsuitable(qualifications[0], why)
	}
	soakItem := item{Evidence: kindSoak, State: missing, Detail: noneAttached}
	if given.Soak != nil {
		soakItem = describeSoak(given.Soak)
		soakItem.Unused = "no promotion uses a soak"
	}
	return slices.Concat(
		p.matchResult(kindRehearsal, rehearsal, given.RehearsalDigest),
		[]item{p.reportComparison(c), p.describeLoopXCheck(c.Health, c.Outcomes)},
		qualifications,
		[]item{soakItem},
	)
}

// UsedRehearsal returns the digest of the rehearsal's result that a manifest's promotion used, or "". m may be nil.
func UsedRehearsal(m *manifest.Manifest) string { return findPromotion(m).step.Evidence[kindRehearsal] }

// promotion is what a manifest records of the command that promoted its target.
type promotion struct {
	m        *manifest.Manifest
	happened bool
	step     manifest.Step // zero until the command has finished
}

func findPromotion(m *manifest.Manifest) promotion {
	last := manifest.PhasePromoted
	if records.IsExport(m) {
		m, last = records.AsMigration(m), manifest.PhaseRolledBack
	}
	p := promotion{m: m, happened: m != nil && m.Promotion != nil}
	if !p.happened {
		return p
	}
	if i := slices.IndexFunc(m.Steps, func(s manifest.Step) bool { return s.Phase == last }); i >= 0 {
		p.step = m.Steps[i]
	}
	return p
}

// wasInterrupted reports whether the step may lack the digests of results that the promotion used: the record of an
// unfinished command does not keep them.
func (p promotion) wasInterrupted() bool { return p.step.Seq == 0 || !p.step.ResumedAt.IsZero() }

// matchResult returns the item for the result that the promotion used, and another if a different one was given.
func (p promotion) matchResult(kind string, given *item, digest authority.Digest) []item {
	used := p.step.Evidence[kind]
	if given != nil && used == digest.String() {
		return []item{*given}
	}
	had := item{Evidence: kind, State: missing, Detail: noneGiven}
	unused := "the promotion did not use it"
	switch {
	case !p.happened:
		unused = "no promotion has used it"
	case used != "":
		had.State = notIncluded
		had.Detail = "to include it, give --" + kind + " the file with the SHA-256 " + used
	case p.wasInterrupted():
		had.Detail = "the promotion was interrupted, and did not record whether it had one"
		unused = "the promotion is not known to have used it"
	case given != nil:
		had.Detail = "the promotion was made without one; the one in this report is only attached"
	}
	if given == nil {
		return []item{had}
	}
	given.Unused = unused
	if !p.happened {
		return []item{*given}
	}
	return []item{had, *given}
}

func (p promotion) whyQualificationWasUnsuitable() string {
	if !p.happened {
		return ""
	}
	for _, a := range p.m.Accepted {
		if a.Hold == hold.QualificationUnsuitable && a.OperationID == p.m.Promotion.OperationID {
			return a.Owner + " accepted it as unsuitable (" + a.Record + ")"
		}
	}
	return ""
}

// reportComparison describes the last comparison. Until a promotion has verified both stores again, it counts only
// while they are as they were compared.
func (p promotion) reportComparison(c evidence.Contents) item {
	i := describeComparison(p.m)
	if p.happened || c.Integrity == nil {
		return i
	}
	isChangedCopy := func(f evidence.Finding) bool { return f.Part == "target" && f.State == "changed" }
	isChangedSource := func(f evidence.Finding) bool { return f.Part == "source" && f.State == "changed" }
	switch findings := c.Integrity.Findings; {
	case slices.ContainsFunc(findings, isChangedCopy):
		return markChangedSince(i, "copy")
	case p.m.Phase.Closed(): // the source is in use again
	case slices.ContainsFunc(findings, isChangedSource), len(c.Observed.Trips) > 0:
		return markChangedSince(i, "source")
	}
	return i
}

// describeLoopXCheck describes the promotion's own check if that failed, and otherwise this host's latest check of
// the target. Only failures outlast a rollback, and a later one is not the promotion's.
func (p promotion) describeLoopXCheck(h *evidence.Health, outcomes []manifest.Outcome) item {
	i := item{Evidence: kindLoopXCheck, State: missing, Detail: noCheckOnRecord}
	if !p.happened {
		i.Detail = notYetPromoted
		return i
	}
	own := history.FindFailedCheck(outcomes, p.m.MigrationID, history.Migration)
	later := history.FindFailedCheck(outcomes, p.m.MigrationID, "")
	isPromoted := p.m.Phase == manifest.PhasePromoted
	hasLatest := isPromoted && h != nil && h.Check != "" && !h.CheckedAt.Before(p.m.Promotion.PublishedAt)
	switch {
	case own != nil:
		i = describeFailedCheck(*own)
		if hasLatest && h.Check == passed && h.CheckedAt.After(own.At) {
			i.Detail += "; a later check passed"
		}
	case later != nil && (!hasLatest || h.Check != passed):
		i.Detail = "no failure of its own is on record; a later check failed (" + describeFailedCheck(*later).Detail + ")"
	case hasLatest:
		i.State = h.Check
		i.Detail = "LoopX " + h.LoopX + ", last at " + h.CheckedAt.UTC().Format(human.TimeLayout)
	case !isPromoted:
		i.Detail = "no failure is on record, and a pass is not kept after a rollback"
	}
	return i
}

func describeFailedCheck(c history.FailedCheck) item {
	detail := strings.TrimSpace("LoopX "+c.Release) + ", at " + c.At.UTC().Format(human.TimeLayout)
	return item{Evidence: kindLoopXCheck, State: failed, Detail: detail}
}
