package report

import (
	"context"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
)

// verifyManifest records what manifest verify finds. A store that cannot be read is a finding and no error, because
// its server may be gone for good.
func verifyManifest(ctx context.Context, flow *cutover.Flow) (*evidence.Integrity, error) {
	proof, err := flow.Goal().ProveRecord(ctx)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	integrity := &evidence.Integrity{Findings: []evidence.Finding{}}
	add := func(what, where string, r verification) {
		integrity.Findings = append(integrity.Findings, r.finding(what, where))
	}
	for _, s := range proof.Sides {
		add("the "+s.Side+" ("+s.Kind.Called()+")", s.Where, verification{s.Problem, s.Gone, s.Pruned, s.Unread})
	}
	for _, f := range proof.Files {
		add(f.Called(), f.Where, verification{f.Problem, f.Gone, f.Pruned, f.Unread})
	}
	if err != nil && len(integrity.Findings) == 0 {
		add("the migration folder", "", verification{unread: err})
	}
	return integrity, nil
}

// verification is what the results for a store and for a file have in common.
type verification struct {
	problem      string
	gone, pruned bool
	unread       error
}

// finding keeps only codes, because a problem's text may name a path or a server.
func (v verification) finding(what, where string) evidence.Finding {
	f := evidence.Finding{What: what, Where: where, State: "intact"}
	switch {
	case v.unread != nil:
		f.State = "unread"
		f.Reason = hold.AsRefusal(v.unread).Reason
	case v.pruned:
		f.State = "pruned"
	case v.gone:
		f.State = "missing"
	case v.problem != "":
		f.State = "changed"
	}
	return f
}
