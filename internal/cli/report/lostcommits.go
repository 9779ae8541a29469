package report

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Verification is a manifest's proof, together with what is known of later commits.
type Verification struct {
	storeops.ManifestCheck
	// Loss says why the authority may lack work, or is nil.
	Loss *failure.Refusal
}

// VerifyManifest verifies the manifest at one moment. Its results are those of [storeops.Goal.VerifyManifest], except that
// source_busy replaces any fault that a running command may have caused.
func VerifyManifest(ctx context.Context, flow *cutover.Flow) (Verification, error) {
	return moment.Read(ctx, flow.Place, flow.LockWait, func(ctx context.Context) (Verification, error) {
		proof, err := flow.Goal().VerifyManifest(ctx)
		found := Verification{proof, markLoss(ctx, flow, proof)}
		busy := moment.Of(ctx).Explain(err)
		if found.hasProblem() {
			busy = moment.Of(ctx).CheckQuiet()
		}
		if busy != nil {
			return Verification{}, busy
		}
		return found, cmp.Or(err, ctx.Err())
	})
}

// OnlyLacksWork reports whether a store matches the manifest, and its problem is Loss.
func (v Verification) OnlyLacksWork(s storeops.StoreCheck) bool {
	return v.Loss != nil && s.Problem == v.Loss.Sentence
}

func (v Verification) hasProblem() bool {
	return v.Loss != nil ||
		slices.ContainsFunc(v.Sides, func(s storeops.StoreCheck) bool { return s.Problem != "" }) ||
		slices.ContainsFunc(v.Files, func(f storeops.FileCheck) bool { return f.Problem != "" })
}

// markLoss returns why the authority may lack work, or nil. It also makes that the problem of the authority's entry in
// proof, if that has none. Accepting a loss resets the records that it reads.
func markLoss(ctx context.Context, flow *cutover.Flow, proof storeops.ManifestCheck) *failure.Refusal {
	m := proof.Manifest
	if m == nil {
		return nil
	}
	name, live := "source", m.Source
	if m.Phase == manifest.PhasePromoted {
		name, live = "target", m.Target
	}
	i := slices.IndexFunc(proof.Sides, func(s storeops.StoreCheck) bool { return s.Side == name })
	if i >= 0 && proof.Sides[i].Unread != nil { // do not wait for its server again
		return nil
	}
	// During a command, the stores may be between two places.
	isVerified := i >= 0 && proof.Sides[i].Problem == "" && !proof.Sides[i].Pruned && m.Intent == nil
	var lastSeen manifest.Seen
	if isVerified && live.Kind != authority.KindLegacy {
		live.Cursor = 0
		lastSeen, _ = flow.Folder.Seen() // status reports the records that cannot be read
	} else {
		live = manifest.Binding{}
	}
	loss := failure.AsRefusal(flow.CheckHasAllWork(ctx, live, lastSeen))
	switch {
	case loss.Reason != hold.Outdated && loss.Reason != hold.CommitsMissing:
		return nil
	case live.Kind != "":
		proof.Sides[i].Problem = loss.Sentence
	case loss.Reason == hold.CommitsMissing: // the proof has the more exact finding
		return nil
	}
	return loss
}
