package storeops

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// RecordedVerifications returns the verification results that the manifest records for a live source and for the
// candidate that follows it. They say that both stores were read in full, and agreed up to the
// candidate's last commit. Both are nil if no candidate follows the source or the last comparison
// failed. RecordedVerifications reads neither store, so its results are not enough to promote the candidate.
func RecordedVerifications(m *manifest.Manifest) (source, candidate *Verification) {
	if m == nil || m.Phase != manifest.PhasePlanned || m.Following == nil || m.Copied == nil {
		return nil, nil
	}
	if last := len(m.Verdicts) - 1; last < 0 || !m.Verdicts[last].Passed {
		return nil, nil
	}
	candidate = verificationFromManifest(m.Target)
	read := *candidate
	read.Identity, read.Logical, read.End = m.Source.Identity, m.Copied.TargetDigest, m.Copied.Bookmark
	return &read, candidate
}

// RecordedCandidateVerification returns the candidate's result from [RecordedVerifications], or nil if
// [ReadChangeToken] shows that the candidate was edited. A command that follows the source uses it to avoid
// reading the whole candidate again. The result is no substitute for a verification.
func RecordedCandidateVerification(ctx context.Context, g *Goal, m *manifest.Manifest) *Verification {
	if _, candidate := RecordedVerifications(m); candidate != nil && candidateUnchanged(ctx, g, m) {
		return candidate
	}
	return nil
}

// candidateUnchanged reports whether the candidate looks as it did when it was last verified. It
// returns false if the candidate cannot be examined.
func candidateUnchanged(ctx context.Context, g *Goal, m *manifest.Manifest) bool {
	now := ReadChangeToken(ctx, g, m)
	return now != "" && now == m.Following.Candidate
}

// ReadChangeToken returns a token that changes when the candidate is edited: the size and modification time
// of its file, or the versions of its rows in a server. It returns "" if the candidate cannot be
// examined.
func ReadChangeToken(ctx context.Context, g *Goal, m *manifest.Manifest) string {
	staged, err := g.Endpoint(m, Target).Ref(Staged, driver.AccessReadOnly)
	if err != nil {
		return ""
	}
	if staged.Path == "" {
		mark, _ := Query(ctx, g.Stores, staged, func(store authority.History, ctx context.Context) (string, error) {
			sealed, ok := store.(driver.ChecksummedStore)
			if !ok {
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
		mark += ", with a log" // a finished copy never has a write-ahead log
	}
	return mark
}

// verificationFromManifest returns the verification result that the manifest recorded for a store.
func verificationFromManifest(b manifest.Binding) *Verification {
	return &Verification{Fields: b.FieldManifest, Lineage: authority.Lineage{
		Format: b.Format, Identity: b.Identity, Transactions: b.Transactions,
		Events: b.Events, Receipts: b.Receipts, Bytes: b.Bytes, Logical: b.LogicalDigest, End: b.End,
	}}
}

// CatchUp copies the new commits of a live source into its candidate, reads them back, and records
// the progress in m. Commits that were verified before are read again only if the candidate was
// edited.
func CatchUp(ctx context.Context, g *Goal, m *manifest.Manifest) error {
	source, err := g.Endpoint(m, Source).Ref(DefaultLocation, driver.AccessLive)
	if err != nil {
		return err
	}
	target, earlier := g.Endpoint(m, Target), verificationFromManifest(m.Target)
	if !candidateUnchanged(ctx, g, m) {
		earlier = nil
	}
	copied, err := target.CopyInto(ctx, CopyRequest{From: source, Proved: []authority.Bookmark{m.Copied.Bookmark}})
	if err != nil {
		return err
	}
	staged, err := target.Ref(Staged, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	changed := ReadChangeToken(ctx, g, m)
	candidate, err := g.VerifyCandidate(ctx, staged, earlier)
	if err != nil {
		return err
	}
	if err := bootstrap.CheckEqual(copied, candidate.Lineage); err != nil {
		return err
	}
	m.Target = candidate.Binding(m.Target)
	m.Copied = &manifest.Copied{Bookmark: copied.End, TargetDigest: copied.Logical}
	m.Following.Candidate = changed
	return nil
}

// RefuseToFollowFrozen returns the refusal to follow a frozen source, or nil if follow is false.
func RefuseToFollowFrozen(follow bool) error {
	if !follow {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "source_frozen", "the source is frozen, so there are no new commits to follow")
}

// VerifyLiveSource verifies the live source of a migration, like [VerifyLive]. The two differ if a candidate
// follows the source. The plan then records the cursor that the candidate had reached at the preview,
// instead of the source's last cursor.
func VerifyLiveSource(ctx context.Context, g *Goal, m *manifest.Manifest, inPlace driver.Ref,
	onto manifest.Binding, through authority.Cursor) (LiveVerification, error) {
	earlier, _ := RecordedVerifications(m)
	if earlier == nil || inPlace.Kind != m.Source.Kind {
		return VerifyLive(ctx, g, inPlace, onto, through)
	}
	found, err := VerifyLive(ctx, g, inPlace, onto, cmp.Or(through, earlier.End.Cursor))
	if found.End.Cursor > 0 && found.End.Cursor < earlier.End.Cursor { // the source was rewound; import reports that
		return VerifyLive(ctx, g, inPlace, onto, through)
	}
	found.Copied = found.At.Cursor
	return found, err
}

// Parity compares the source and the candidate of a migration. A live source is compared only as far
// as it was copied.
//
// The options may require a number of operations or certain kinds of event. Only commits made after
// the candidate began to follow the source count towards them. If the candidate does not follow the
// source, only commits after the candidate's recorded last commit count.
func Parity(ctx context.Context, g *Goal, m *manifest.Manifest, options parity.Options) (parity.Report, error) {
	return compareSourceAndTarget(ctx, g, m, options, nil, nil)
}

// VerifyAndCompare does the work of Parity and VerifyCandidate, but reads the candidate only once.
func VerifyAndCompare(ctx context.Context, g *Goal, m *manifest.Manifest,
	options parity.Options) (candidate Verification, report parity.Report, err error) {
	report, err = compareSourceAndTarget(ctx, g, m, options, nil, &candidate)
	return candidate, report, err
}

// compareSourceAndTarget verifies the target from the end of earlier, and stores the result in candidate. Both may be nil.
func compareSourceAndTarget(ctx context.Context, g *Goal, m *manifest.Manifest,
	options parity.Options, earlier, candidate *Verification) (parity.Report, error) {
	target, err := g.Endpoint(m, Target).Ref(Staged, driver.AccessReadOnly)
	if err != nil {
		return parity.Report{}, err
	}
	source, err := g.Endpoint(m, Source).Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return parity.Report{}, err
	}
	if earlier != nil {
		target.Verified = &earlier.End
	}
	if m.Phase == manifest.PhasePlanned && m.Copied != nil {
		options.Through, source.Moving = m.Copied.Bookmark.Cursor, true
		target.Moving = m.Following != nil
	}
	if options.RequiresCoverage() {
		options.Since = m.Target.Cursor
		if m.Following != nil {
			options.Since = m.Following.Since
		}
	}
	names := []string{string(source.Kind), string(target.Kind)}
	report, err := ReadWithFallback(ctx, source, func(source driver.Ref) (parity.Report, error) {
		// The follow command may be writing the candidate.
		return ReadWithFallback(ctx, target, func(target driver.Ref) (parity.Report, error) {
			return g.compareStores(ctx, options, names, []driver.Ref{source, target}, candidate, markdown.Compatible)
		})
	})
	return report, explainDamagedCandidate(target.Kind, err)
}

// ComparisonFacts returns the facts that a plan records about a comparison, normally the digest of the report.
// While the source is live it returns only the verdict, because each new commit changes the report.
func ComparisonFacts(m *manifest.Manifest, report parity.Report) (map[string]string, error) {
	if m.Phase == manifest.PhasePlanned {
		return map[string]string{"verdict": string(report.Verdict)}, nil
	}
	digest, err := manifest.DigestOf(report)
	return map[string]string{"report": digest.String()}, err
}
