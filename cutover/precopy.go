package cutover

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

// preCopy does everything that does not need the fence: the new store takes what the old one
// holds now, and both are compared. Behind the fence only what came since is left. It refuses,
// before anything is fenced, what cannot fit into the stall budget.
func (r *run) preCopy(ctx context.Context) error {
	d := r.direction()
	switch {
	case d.rollback:
		if err := r.preCopyRollback(ctx, d); err != nil {
			return err
		}
		return r.connectServer(ctx)
	case d.from.Traits().Files: // they have no history of which a part could be copied
		begun := time.Now()
		live, err := d.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err != nil {
			return err
		}
		if _, err := r.g.Prove(ctx, live, nil, authority.Bookmark{}); err != nil {
			return err
		}
		return r.predictStall(ctx, 5, time.Since(begun), 0)
	}
	if err := d.copyRemainder(ctx); err != nil { // it reads all of a copy that an earlier process left
		return err
	}
	if err := r.recordVerdict(ctx); err != nil {
		return err
	}
	begun, copied := time.Now(), r.m.Target.Cursor
	if err := d.copyRemainder(ctx); err != nil { // what came meanwhile, to see what a tail costs
		return err
	}
	r.preCompared = true
	tail, trips := time.Since(begun), 1 // the audit of a store in a server
	if d.to.Traits().Fixed {
		trips++ // to open its candidate
		if r.m.Target.Cursor > copied {
			trips += 2 // to load the tail
		}
	}
	if err := r.verifySource(ctx); err != nil {
		return err
	}
	return r.predictStall(ctx, 3, tail, trips)
}

// prepareFromFiles does before the freeze what costs a cutover from Markdown most of its flushes: it copies the
// files, and creates a local target without rows. The manifest that binds the copy is saved with the fence.
func (d direction) prepareFromFiles(ctx context.Context) error {
	files, is := d.from.(interface{ KeepAhead() error })
	if !is || d.run.m.Fence != nil { // a resumed run may have fenced the files already
		return nil
	}
	if err := files.KeepAhead(); err != nil || d.to.Traits().Fixed {
		return err
	}
	staged, err := d.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	candidate, err := d.run.g.Stores.Candidate(ctx, staged)
	if err != nil {
		return err
	}
	return candidate.Close()
}

// connectServer leaves a connection to the leg's server open for the stall. It refuses a server that does not answer,
// takes no writes or is locked, while writers still work.
func (r *run) connectServer(ctx context.Context) error {
	server := r.direction().from
	if !server.Traits().Fixed {
		server = r.direction().to
	}
	if !server.Traits().Fixed {
		return nil
	}
	ref, err := server.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := side.AwaitServer(ctx, server); err != nil {
		return err
	}
	locked := time.Now()
	_, err = r.g.Stores.Glance(ctx, ref)
	r.roundTrip = min(locked.Sub(begun), time.Since(locked))
	return err
}

// predictStall refuses a walk, before anything is fenced, whose stall cannot fit.
// The stall does the local work of a sample several times, and a known number of round trips.
func (r *run) predictStall(ctx context.Context, times int, sample time.Duration, sampleTrips int) error {
	if err := r.connectServer(ctx); err != nil {
		return err
	}
	local := max(0, sample-time.Duration(sampleTrips)*r.roundTrip)
	network := stallTrips * r.roundTrip
	if r.direction().from.Traits().Files {
		network = markdownStallTrips * r.roundTrip
	}
	predicted := time.Duration(times)*local + network
	r.facts["predicted_stall_ms"] = strconv.FormatInt(predicted.Milliseconds(), 10)
	if predicted > r.request.MaxStall {
		return hold.Refuse(hold.KindRefused, "stall_too_long",
			"the predicted write stall is about %d ms, and the limit is %d ms; nothing was fenced",
			predicted.Milliseconds(), r.request.MaxStall.Milliseconds())
	}
	return r.saveManifest()
}

// preCopyRollback brings the returning store to where the live target is, and compares both. Only the run that
// did it knows of it; one that finishes for a dead run compares all of it behind the fence.
func (r *run) preCopyRollback(ctx context.Context, d direction) error {
	if d.to.Traits().Files || d.isRollbackToServer() && (d.from.Traits().Fixed || r.request.Parity.Gated()) {
		return nil // compared in full behind the fence
	}
	live, err := d.from.Ref(side.OwnPlace, side.AccessLive)
	if err != nil {
		return err
	}
	live.Moving = true
	if r.oldVerified == nil {
		proof, err := r.g.Prove(ctx, live, nil, r.m.Intent.Through)
		if err != nil {
			return err
		}
		r.oldVerified = &proof
	}
	// Rows cannot be taken out of a server again, so it is compared as it was retired and loaded behind the fence.
	through, logical := r.m.Source.Cursor, r.m.Source.LogicalDigest
	if d.to.Traits().Ahead {
		r.preCopied, through, logical = r.oldVerified.End, r.oldVerified.End.Cursor, r.oldVerified.Logical
		if err := d.copyToSource(ctx, through, side.AccessLive); err != nil {
			return err
		}
	}
	staged, err := d.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	built, err := r.g.Carries(ctx, staged, r.m.Source, through, logical)
	if err != nil {
		return err
	}
	options := r.request.Parity
	options.Through = through
	report, err := r.f.compareArms(ctx, options, staged, live)
	if err != nil {
		return err
	}
	if r.report = &report; report.Verdict != parity.Qualified {
		return exportDiffersError()
	}
	r.newVerified, r.preCompared = &built, true
	return nil
}

// performImport brings the candidate to the source's end, once more where it was compared already.
func (r *run) performImport(ctx context.Context) error { return r.direction().copyRemainder(ctx) }

// verifySource proves the source before any lock is taken, so that behind the fence only the
// tail is left to read.
func (r *run) verifySource(ctx context.Context) error {
	source := r.g.Store(r.m, side.Source)
	if r.oldVerified != nil || !source.Traits().Follows {
		return nil // proved while the plan was made; or it is read behind the fence only
	}
	inPlace, err := source.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	p, err := r.g.Prove(ctx, inPlace, nil, r.pinnedCommit())
	r.oldVerified = &p
	return err
}

// pinnedCommit is the place that the plan bound.
func (r *run) pinnedCommit() authority.Bookmark {
	if r.m.Intent == nil {
		return authority.Bookmark{}
	}
	return r.m.Intent.Through
}

// performFreeze is a freeze: the walk up to the place where nobody may write and the end is bound.
// What cannot be had on the way there is given back at once.
func (r *run) performFreeze(ctx context.Context) error {
	if r.m.Phase == manifest.PhasePlanned {
		err := r.direction().tryDestinations()
		if err == nil {
			err = r.runStepsThrough(ctx, StepBound)
		}
		if err != nil {
			return errors.Join(err, r.undoAndClearIntent(ctx, err))
		}
	}
	if len(r.m.Fence.Probes) == 0 { // an earlier build bound the end before it saw a writer refused
		_, err := r.direction().verifyBehindFence(ctx)
		if err := errors.Join(err, r.saveManifest()); err != nil { // what was seen is kept either way
			return err
		}
	}
	r.facts["fence_id"] = r.m.Fence.ID
	r.facts["cursor"] = r.m.Source.Cursor.String()
	r.facts["logical_digest"] = r.m.Source.LogicalDigest.String()
	return nil
}

// performPromote makes the candidate the authority, and reads both whole histories again.
func (r *run) performPromote(ctx context.Context) error {
	if r.direction().frozenAfterMismatch() {
		return republishError()
	}
	return r.runStepsThrough(ctx, StepSettled)
}

// verifyBothStores reads both whole histories before anything is moved. A cutover, whose
// stall must not depend on the history, does it before the fence instead.
func (r *run) verifyBothStores(ctx context.Context) error {
	if r.m.Phase != manifest.PhaseVerified || !frozenByMigration(fence.ReadSelector(r.f.Place), r.m) {
		return nil // published before the step died
	}
	for end, bound := range []manifest.Binding{side.Source: r.m.Source, side.Target: r.m.Target} {
		ref, err := r.g.Store(r.m, side.End(end)).Now(side.AccessUntouched)
		if err != nil {
			return err
		}
		if err := r.g.Holds(ctx, ref, bound); err != nil {
			return err
		}
	}
	r.bothVerified = true
	return nil
}
