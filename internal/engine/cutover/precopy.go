package cutover

import (
	"cmp"
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// preCopy copies and compares the history while the old store still takes writes, so that only the
// newest commits are left for the downtime. It refuses a move whose estimated downtime exceeds
// the stall limit, before anything is fenced.
func (r *run) preCopy(ctx context.Context) error {
	d := r.direction()
	copyHistory := d.preCopyStore
	if d.rollback {
		copyHistory = d.preCopyRollback
	} else if d.from.Traits().IsMarkdown {
		copyHistory = d.preCopyMarkdown
	}
	if err := copyHistory(ctx); err != nil {
		return err
	}
	if err := r.connectServer(ctx); err != nil {
		return err
	}
	if err := r.checkDowntimeFits(cmp.Or(r.verifiedFiles, r.oldVerified)); err != nil || d.rollback {
		return err
	}
	return r.saveManifest()
}

// preCopyStore is the pre-copy of a cutover from a journal or a database.
func (d direction) preCopyStore(ctx context.Context) error {
	r := d.run
	verify := func(end authority.Bookmark) (storeops.Verification, error) { return d.verifyPreCopy(ctx, end) }
	if err := d.copyAndVerify(ctx, verify); err != nil { // this also verifies in full any copy that an earlier run left
		return err
	}
	if err := r.recordParityVerdict(ctx); err != nil {
		return err
	}
	if err := d.copyRemainder(ctx); err != nil { // the commits made meanwhile
		return err
	}
	r.comparedBeforeFreeze = true
	if err := r.verifySource(ctx); err != nil {
		return err
	}
	r.readConsumers(r.oldVerified.Newest())
	return nil
}

// verifyPreCopy verifies a candidate that has the commits up to end. If it is in a server, the stores are compared
// in the same read, because a second one would transfer every state again.
func (d direction) verifyPreCopy(ctx context.Context, end authority.Bookmark) (storeops.Verification, error) {
	r := d.run
	// A gate counts from a commit that is recorded only afterwards.
	if !d.to.Traits().InServer || r.request.Parity.RequiresCoverage() {
		return d.verifyCandidate(ctx)
	}
	afterCopy := *r.m
	afterCopy.Copied = &manifest.Copied{Bookmark: end}
	candidate, report, err := storeops.VerifyAndCompare(ctx, r.g, &afterCopy, r.request.Parity)
	if err == nil {
		r.report = &report
	} else if candidate.End.Cursor == 0 {
		return candidate, err
	}
	return candidate, nil // a verified copy is recorded even without a report; the comparison is then repeated
}

// preCopyMarkdown is the pre-copy of a cutover from Markdown files.
func (d direction) preCopyMarkdown(ctx context.Context) error {
	if d.run.verifiedFiles == nil { // a resumed run has made no plan
		live, err := d.from.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
		if err != nil {
			return err
		}
		verified, err := d.run.g.Verify(ctx, live, nil, authority.Bookmark{})
		if err != nil {
			return err
		}
		d.run.verifiedFiles = &verified
	}
	return d.preCopyRetainedHistory(ctx)
}

// historyRetainer is a store that keeps its history in an archive: the Markdown files.
type historyRetainer interface {
	StageArchive(ctx context.Context, target driver.Ref) error
	CopyRetainedHistory(context.Context) (authority.Lineage, error)
	CompareCandidate(ctx context.Context, options parity.Options,
		earlier *storeops.Verification) (storeops.Verification, parity.Report, error)
}

// preCopyRetainedHistory copies and verifies the archive that an earlier rollback to Markdown files wrote. The result
// is not saved, so a resumed cutover verifies both stores in full during the downtime.
func (d direction) preCopyRetainedHistory(ctx context.Context) error {
	if d.run.m.Retained == nil || d.run.m.Fence != nil { // a resumed run may have imported the files already
		return nil
	}
	if err := d.run.checkDowntimeFits(d.run.verifiedFiles); err != nil { // a refusal after the copy would discard it
		return err
	}
	copied, err := d.from.(historyRetainer).CopyRetainedHistory(ctx)
	if err != nil {
		return err
	}
	candidate, err := d.verifyCandidate(ctx)
	if err != nil {
		return err
	}
	d.run.preCopied = copied.End
	d.run.oldVerified = &storeops.Verification{Lineage: copied}
	d.run.newVerified = &candidate
	return bootstrap.CheckEqual(copied, candidate.Lineage)
}

// prepareMarkdownCutover shortens the downtime of a cutover from Markdown files. Before the freeze, it does
// the work that needs the most disk flushes: it saves a copy of the files and creates an empty local target.
// The copy's digest is saved in the manifest later, when the files are fenced.
func (d direction) prepareMarkdownCutover(ctx context.Context) error {
	files, is := d.from.(driver.OriginalsKeeper)
	if !is || d.run.m.Fence != nil { // a resumed run may have fenced the files already
		return nil
	}
	if err := files.KeepAhead(); err != nil || d.to.Traits().InServer {
		return err
	}
	staged, err := d.to.Ref(storeops.Staged, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	candidate, err := d.run.g.Stores.Candidate(ctx, staged)
	if err != nil {
		return err
	}
	return candidate.Close()
}

// connectServer opens the PostgreSQL connection that will be used during the downtime, and measures a round
// trip. It runs before the freeze, so that an unreachable, read-only or locked server fails the command while
// agents can still work.
func (r *run) connectServer(ctx context.Context) error {
	server := r.direction().from
	if !server.Traits().InServer {
		server = r.direction().to
	}
	if !server.Traits().InServer {
		return nil
	}
	ref, err := server.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := storeops.AwaitTransactions(ctx, server); err != nil {
		return err
	}
	locked := time.Now()
	_, err = r.g.Stores.Glance(ctx, ref)
	r.roundTrip = min(locked.Sub(begun), time.Since(locked))
	return err
}

// preCopyRollback brings the retired source up to date with the live target, and compares the two.
// The result is not saved, so a resumed rollback compares both stores in full during the downtime.
func (d direction) preCopyRollback(ctx context.Context) error {
	r := d.run
	live, err := d.from.Ref(storeops.DefaultLocation, driver.AccessLive)
	if err != nil {
		return err
	}
	live.Moving = true
	if r.oldVerified == nil {
		verified, err := r.g.Verify(ctx, live, nil, r.m.Intent.Through)
		if err != nil {
			return err
		}
		r.oldVerified = &verified
	}
	if files, is := d.to.(historyRetainer); is {
		return files.StageArchive(ctx, live)
	}
	if d.skipsPreCopy() {
		return nil
	}
	// Rows that were added to a server cannot be removed again. If the source is in a server, nothing is
	// therefore copied to it before the freeze, and the comparison covers only the commits that it had when
	// it was retired.
	through := r.m.Source.Cursor
	logical := r.m.Source.LogicalDigest
	if d.to.Traits().CanPreCopy {
		r.preCopied = r.oldVerified.End
		through = r.oldVerified.End.Cursor
		logical = r.oldVerified.Logical
		if err := d.copyToSource(ctx, through, driver.AccessLive); err != nil {
			return err
		}
	}
	staged, err := d.to.Ref(storeops.Staged, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	built, err := r.g.VerifyRebuiltSource(ctx, staged, r.m.Source, through, logical)
	if err != nil {
		return err
	}
	options := r.request.Parity
	options.Through = through
	report, err := r.f.compareArms(ctx, options, staged, live)
	if err != nil {
		return err
	}
	r.report = &report
	if report.Verdict != parity.Qualified {
		return rollbackCopyDiffersError()
	}
	r.newVerified = &built
	r.comparedBeforeFreeze = true
	return nil
}

// skipsPreCopy reports whether a rollback into PostgreSQL compares the stores in full during the downtime.
func (d direction) skipsPreCopy() bool {
	return d.isRollbackToServer() && (d.from.Traits().InServer || d.run.request.Parity.RequiresCoverage())
}

// pinnedCommit returns the commit that the running command's plan pinned in the live store's
// history.
func (r *run) pinnedCommit() authority.Bookmark {
	if r.m.Intent == nil {
		return authority.Bookmark{}
	}
	return r.m.Intent.Through
}
