// Package lostcommits completes the verification of a manifest, which knows nothing of the commits after its move.
package lostcommits

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Mark adds a problem to the authority's entry in proof if that store lacks commits which this host has seen, and
// returns it, or "". Accepting a loss resets the records that it reads.
func Mark(ctx context.Context, flow *cutover.Flow, proof side.RecordProof) string {
	m := proof.Manifest
	if m == nil || m.Intent != nil { // the stores may be between two places
		return ""
	}
	name, live := "source", m.Source
	if m.Phase == manifest.PhasePromoted {
		name, live = "target", m.Target
	}
	i := slices.IndexFunc(proof.Sides, func(s side.SideProof) bool {
		return s.Side == name && s.Problem == "" && s.Unread == nil && !s.Pruned
	})
	if i < 0 || live.Kind == authority.KindLegacy {
		return ""
	}
	proof.Sides[i].Problem = describeLoss(ctx, flow, live)
	return proof.Sides[i].Problem
}

// describeLoss returns "" if no loss is known. Status reports the records that cannot be read.
func describeLoss(ctx context.Context, flow *cutover.Flow, live manifest.Binding) string {
	if n, err := countMissingCommits(ctx, flow.Goal(), live); err == nil && n > 0 {
		return "it lacks at least " + screen.Count(n, "commit") + " that this host has seen"
	}
	shown, _ := flow.Display(ctx)
	isLoss := func(remark hold.Hold) bool { return remark.Code == hold.CommitsMissing }
	if shown != nil && slices.ContainsFunc(shown.Remarks, isLoss) {
		return "it lacks commits that the state file shows"
	}
	return ""
}

func countMissingCommits(ctx context.Context, g *side.Goal, live manifest.Binding) (authority.Cursor, error) {
	seen, err := g.Folder.Seen() // before the store, which may grow meanwhile
	if err != nil || seen.Cursor == 0 {
		return 0, err
	}
	ref := g.Live(live, side.AccessUntouched)
	ref.Marked = seen.Cursor
	now, err := g.Stores.Glance(ctx, ref)
	if err != nil {
		return 0, err
	}
	n, _, err := side.Missing(ctx, g, ref, now, seen)
	return n, err
}
