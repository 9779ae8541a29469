package side

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Followed is what is proved of a live source and of the candidate that follows it: both were read in
// full and compared, and hold the same rows up to where the candidate ends. Both are nil where nothing
// follows, or the last comparison did not pass. Neither is read now, so no authority may be moved on their word.
func Followed(m *manifest.Manifest) (source, candidate *Proof) {
	if m == nil || m.Phase != manifest.PhasePlanned || m.Following == nil || m.Copied == nil {
		return nil, nil
	}
	if last := len(m.Verdicts) - 1; last < 0 || !m.Verdicts[last].Passed {
		return nil, nil
	}
	candidate = recordedProof(m.Target)
	read := *candidate
	read.Identity, read.Logical, read.End = m.Source.Identity, m.Copied.TargetDigest, m.Copied.Bookmark
	return &read, candidate
}

// FollowedCandidate is Followed for the candidate alone, nil also where Changed shows an edit. That spares a follower
// a second reading; it is no proof.
func FollowedCandidate(ctx context.Context, g *Goal, m *manifest.Manifest) *Proof {
	if _, candidate := Followed(m); candidate != nil && candidateUnchanged(ctx, g, m) {
		return candidate
	}
	return nil
}

// candidateUnchanged reports whether the candidate is what it was when it was proved last. One that cannot be asked now is not.
func candidateUnchanged(ctx context.Context, g *Goal, m *manifest.Manifest) bool {
	now := Changed(ctx, g, m)
	return now != "" && now == m.Following.Candidate
}

// Changed is the size and the time of the last change of a candidate's file, as the record has them, and in a server
// the versions of its rows. It is empty where they cannot be had now.
func Changed(ctx context.Context, g *Goal, m *manifest.Manifest) string {
	staged, err := g.Store(m, Target).Ref(Staged, AccessUntouched)
	if err != nil {
		return ""
	}
	if staged.Path == "" {
		mark, _ := Ask(ctx, g.Stores, staged, func(store History, ctx context.Context) (string, error) {
			sealed, able := store.(Sealed)
			if !able {
				return "without versions", nil
			}
			return sealed.Versions(ctx)
		})
		return mark
	}
	info, err := os.Stat(staged.Path)
	if err != nil {
		return ""
	}
	mark := fmt.Sprintf("%d bytes, %d ns", info.Size(), info.ModTime().UnixNano())
	if log, err := os.Stat(staged.Path + "-wal"); err == nil && log.Size() > 0 {
		mark += ", with a log" // which a finished copy never has
	}
	return mark
}

// recordedProof is what was proved of a store when it was bound.
func recordedProof(b manifest.Binding) *Proof {
	return &Proof{Fields: b.FieldManifest, Lineage: authority.Lineage{Format: b.Format, Identity: b.Identity, Transactions: b.Transactions,
		Events: b.Events, Receipts: b.Receipts, Bytes: b.Bytes, Logical: b.LogicalDigest, End: b.End}}
}

// CatchUp brings the candidate of a live source to the source's end, reads back what it took, and writes into the
// record how far it has come. What was copied and proved before is not read again.
func CatchUp(ctx context.Context, g *Goal, m *manifest.Manifest) error {
	source, err := g.Store(m, Source).Ref(OwnPlace, AccessLive)
	if err != nil {
		return err
	}
	target, earlier := g.Store(m, Target), recordedProof(m.Target)
	if !candidateUnchanged(ctx, g, m) {
		earlier = nil
	}
	copied, err := target.Load(ctx, Rows{From: source, Proved: []authority.Bookmark{m.Copied.Bookmark}})
	if err != nil {
		return err
	}
	staged, err := target.Ref(Staged, AccessUntouched)
	if err != nil {
		return err
	}
	changed := Changed(ctx, g, m)
	candidate, err := g.ProveCandidate(ctx, staged, earlier)
	if err != nil {
		return err
	}
	if err := bootstrap.Done(copied, candidate.Lineage); err != nil {
		return err
	}
	m.Target = candidate.Bound(m.Target)
	m.Copied = &manifest.Copied{Bookmark: copied.End, TargetDigest: copied.Logical}
	m.Following.Candidate = changed
	return nil
}

// CannotFollow refuses to follow a source that is frozen.
func CannotFollow(follow bool) error {
	if !follow {
		return nil
	}
	return hold.Refuse(hold.KindRefused, "source_frozen", "the source is frozen: nothing is committed that could be followed")
}

// ProveOn is ProveLive of the source of a migration. Where a candidate follows it, a plan binds the cursor that the
// candidate had reached at the preview.
func ProveOn(ctx context.Context, g *Goal, m *manifest.Manifest, inPlace Ref, onto manifest.Binding, through authority.Cursor) (LiveProof, error) {
	earlier, _ := Followed(m)
	if earlier == nil || inPlace.Kind != m.Source.Kind {
		return ProveLive(ctx, g, inPlace, onto, through)
	}
	found, err := ProveLive(ctx, g, inPlace, onto, cmp.Or(through, earlier.End.Cursor))
	if found.End.Cursor > 0 && found.End.Cursor < earlier.End.Cursor { // an older source was restored, which the import reports
		return ProveLive(ctx, g, inPlace, onto, through)
	}
	found.Copied = found.At.Cursor
	return found, err
}

// Parity compares source and candidate of a migration, check by check. A live source is compared as far as it was
// copied, and a coverage gate counts only what was committed since the candidate follows it.
func Parity(ctx context.Context, g *Goal, m *manifest.Manifest, options parity.Options) (parity.Report, error) {
	return compareSourceAndTarget(ctx, g, m, options, nil)
}

// ProveByParity is Parity and ProveCandidate with one audit of the candidate.
func ProveByParity(ctx context.Context, g *Goal, m *manifest.Manifest, options parity.Options) (candidate Proof, report parity.Report, err error) {
	report, err = compareSourceAndTarget(ctx, g, m, options, &candidate)
	return candidate, report, err
}

func compareSourceAndTarget(ctx context.Context, g *Goal, m *manifest.Manifest, options parity.Options, candidate *Proof) (parity.Report, error) {
	target, err := g.Store(m, Target).Ref(Staged, AccessUntouched)
	if err != nil {
		return parity.Report{}, err
	}
	source, err := g.Store(m, Source).Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return parity.Report{}, err
	}
	if m.Phase == manifest.PhasePlanned && m.Copied != nil {
		options.Through, source.Moving = m.Copied.Bookmark.Cursor, true
		target.Moving = m.Following != nil
	}
	if options.Gated() {
		options.Since = m.Target.Cursor
		if m.Following != nil {
			options.Since = m.Following.Since
		}
	}
	names := []string{string(source.Kind), string(target.Kind)}
	report, err := Patiently(ctx, source, func(source Ref) (parity.Report, error) {
		return Patiently(ctx, target, func(target Ref) (parity.Report, error) { // a candidate that follows is written, too
			return g.compareStores(ctx, options, names, []Ref{source, target}, candidate)
		})
	})
	return report, explainDamagedCandidate(target.Kind, err)
}

// Found is what a plan binds of a comparison: the report, or only its verdict while the source is live and may grow.
func Found(m *manifest.Manifest, report parity.Report) (map[string]string, error) {
	if m.Phase == manifest.PhasePlanned {
		return map[string]string{"verdict": string(report.Verdict)}, nil
	}
	digest, err := manifest.DigestOf(report)
	return map[string]string{"report": digest.String()}, err
}
