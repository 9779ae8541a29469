package report

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// verifyManifest records what manifest verify finds. A store that cannot be read is a finding and no error, because
// its server may be gone for good.
func verifyManifest(ctx context.Context, flow *cutover.Flow) (*evidence.Integrity, error) {
	proof, err := VerifyManifest(ctx, flow)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	integrity := &evidence.Integrity{Findings: []evidence.Finding{}}
	add := func(f evidence.Finding, v verification) {
		f.State = v.state()
		if v.unread != nil {
			f.Reason = failure.AsRefusal(v.unread).Reason // its sentence may name a path or a server
		}
		integrity.Findings = append(integrity.Findings, f)
	}
	for _, s := range proof.Sides {
		store := evidence.Finding{Part: s.Side, What: "the " + s.Side + " (" + s.Kind.Called() + ")", Where: s.Where}
		if proof.OnlyLacksWork(s) {
			store.Reason = hold.CommitsMissing
		}
		add(store, verification{s.Problem, s.Gone, s.Pruned, s.Unread})
	}
	for _, f := range proof.Files {
		file := evidence.Finding{Part: f.File, What: f.Describe(), Where: f.Where}
		add(file, verification{f.Problem, f.Gone, f.Pruned, f.Unread})
	}
	if err != nil && len(integrity.Findings) == 0 {
		add(evidence.Finding{What: "the migration folder"}, verification{unread: err})
	}
	return integrity, nil
}

// verification is what the results for a store and for a file have in common.
type verification struct {
	problem      string
	gone, pruned bool
	unread       error
}

func (v verification) state() string {
	switch {
	case v.unread != nil:
		return "unread"
	case v.pruned:
		return "pruned"
	case v.gone:
		return "missing"
	case v.problem != "":
		return "changed"
	}
	return "intact"
}
