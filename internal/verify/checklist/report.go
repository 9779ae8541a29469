package checklist

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/soak"
)

// Results are the results that were given to report. Each may be nil.
type Results struct {
	Rehearsal *evidence.Rehearsal
	// RehearsalDigest is that of the result's file.
	RehearsalDigest authority.Digest
	Qualification   []byte // the ledger's file
	Soak            *soak.Report
}

// ForReport lists the evidence that the promotion of m had, and marks the given results that it did not use. m and
// health may be nil.
func ForReport(m *manifest.Manifest, health *evidence.Health, given Results) []evidence.ChecklistItem {
	p := findPromotion(m)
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
	soakItem := item{Evidence: kindSoak, State: missing, Detail: "none is attached"}
	if given.Soak != nil {
		soakItem = describeSoak(given.Soak)
		soakItem.Unused = "no promotion uses a soak"
	}
	return slices.Concat(
		p.matchResult(kindRehearsal, rehearsal, given.RehearsalDigest),
		[]item{describeComparison(m), p.describeLoopXCheck(health)},
		qualifications,
		[]item{soakItem},
	)
}

// promotion is what a manifest records of the command that promoted its target.
type promotion struct {
	m        *manifest.Manifest
	happened bool
	step     manifest.Step // zero until the command has finished
}

func findPromotion(m *manifest.Manifest) promotion {
	p := promotion{m: m, happened: m != nil && m.Promotion != nil}
	if !p.happened {
		return p
	}
	if i := slices.IndexFunc(m.Steps, func(s manifest.Step) bool { return s.Phase == manifest.PhasePromoted }); i >= 0 {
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
	had := item{Evidence: kind, State: missing, Detail: "none was given"}
	unused := "the promotion did not use it"
	switch {
	case !p.happened:
		unused = "no promotion has used it"
	case used != "":
		had.State = notIncluded
		had.Detail = "its file has the SHA-256 " + used
	case p.wasInterrupted():
		had.Detail = "the promotion was interrupted, and did not record whether it had one"
		unused = "the promotion is not known to have used it"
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

// describeLoopXCheck describes this host's latest check, which is the only one that is kept. It concerns the
// promotion only while the target is the authority.
func (p promotion) describeLoopXCheck(h *evidence.Health) item {
	i := item{Evidence: kindLoopXCheck, State: missing, Detail: "none is on record for the installed LoopX"}
	switch {
	case !p.happened:
		i.Detail = "it runs after a promotion"
	case p.m.Phase != manifest.PhasePromoted:
		i.Detail = "only the latest check is kept, and a rollback has followed"
	case h != nil && h.Check != "" && !h.CheckedAt.Before(p.m.Promotion.PublishedAt):
		i.State = h.Check
		i.Detail = "LoopX " + h.LoopX + ", last at " + h.CheckedAt.UTC().Format(screen.TimeLayout)
	}
	return i
}
