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

// ahead does everything that does not need the fence: the new store takes what the old one
// holds now, and both are compared. Behind the fence only what came since is left. It refuses,
// before anything is fenced, what cannot fit into the stall budget.
func (w *walk) ahead(ctx context.Context) error {
	l := w.leg()
	switch {
	case l.back:
		if err := w.aheadBack(ctx, l); err != nil {
			return err
		}
		return w.connect(ctx)
	case l.from.Traits().Files: // they have no history of which a part could be copied
		begun := time.Now()
		live, err := l.from.Ref(side.OwnPlace, side.AccessUntouched)
		if err != nil {
			return err
		}
		if _, err := w.g.Prove(ctx, live, nil, authority.Bookmark{}); err != nil {
			return err
		}
		return w.predict(ctx, 5, time.Since(begun), 0)
	}
	if err := l.load(ctx); err != nil { // it reads all of a copy that an earlier process left
		return err
	}
	if err := w.verdict(ctx); err != nil {
		return err
	}
	begun, copied := time.Now(), w.m.Target.Cursor
	if err := l.load(ctx); err != nil { // what came meanwhile, to see what a tail costs
		return err
	}
	w.joins = true
	tail, trips := time.Since(begun), 1 // the audit of a store in a server
	if l.to.Traits().Fixed {
		trips++ // to open its candidate
		if w.m.Target.Cursor > copied {
			trips += 2 // to load the tail
		}
	}
	if err := w.readSource(ctx); err != nil {
		return err
	}
	return w.predict(ctx, 3, tail, trips)
}

// prepareFromFiles does before the freeze what costs a cutover from Markdown most of its flushes: it copies the
// files, and creates a local target without rows. The manifest that binds the copy is saved with the fence.
func (l leg) prepareFromFiles(ctx context.Context) error {
	files, is := l.from.(interface{ KeepAhead() error })
	if !is || l.w.m.Fence != nil { // a resumed run may have fenced the files already
		return nil
	}
	if err := files.KeepAhead(); err != nil || l.to.Traits().Fixed {
		return err
	}
	staged, err := l.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	candidate, err := l.w.g.Stores.Candidate(ctx, staged)
	if err != nil {
		return err
	}
	return candidate.Close()
}

// connect leaves a connection to the leg's server open for the stall. It refuses a server that does not answer,
// takes no writes or is locked, while writers still work.
func (w *walk) connect(ctx context.Context) error {
	server := w.leg().from
	if !server.Traits().Fixed {
		server = w.leg().to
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
	_, err = w.g.Stores.Glance(ctx, ref)
	w.roundTrip = min(locked.Sub(begun), time.Since(locked))
	return err
}

// predict refuses a walk, before anything is fenced, whose stall cannot fit.
// The stall does the local work of a sample several times, and a known number of round trips.
func (w *walk) predict(ctx context.Context, times int, sample time.Duration, sampleTrips int) error {
	if err := w.connect(ctx); err != nil {
		return err
	}
	local := max(0, sample-time.Duration(sampleTrips)*w.roundTrip)
	network := stallTrips * w.roundTrip
	if w.leg().from.Traits().Files {
		network = filesTrips * w.roundTrip
	}
	predicted := time.Duration(times)*local + network
	w.facts["predicted_stall_ms"] = strconv.FormatInt(predicted.Milliseconds(), 10)
	if predicted > w.request.MaxStall {
		return hold.Refuse(hold.KindRefused, "stall_too_long",
			"the predicted write stall is about %d ms, and the limit is %d ms; nothing was fenced",
			predicted.Milliseconds(), w.request.MaxStall.Milliseconds())
	}
	return w.save()
}

// aheadBack brings the returning store to where the live target is, and compares both. Only the run that
// did it knows of it; one that finishes for a dead run compares all of it behind the fence.
func (w *walk) aheadBack(ctx context.Context, l leg) error {
	if l.to.Traits().Files || l.intoServer() && (l.from.Traits().Fixed || w.request.Parity.Gated()) {
		return nil // compared in full behind the fence
	}
	live, err := l.from.Ref(side.OwnPlace, side.AccessLive)
	if err != nil {
		return err
	}
	live.Moving = true
	if w.old == nil {
		proof, err := w.g.Prove(ctx, live, nil, w.m.Intent.Through)
		if err != nil {
			return err
		}
		w.old = &proof
	}
	// Rows cannot be taken out of a server again, so it is compared as it was retired and loaded behind the fence.
	through, logical := w.m.Source.Cursor, w.m.Source.LogicalDigest
	if l.to.Traits().Ahead {
		w.copied, through, logical = w.old.End, w.old.End.Cursor, w.old.Logical
		if err := l.loadBack(ctx, through, side.AccessLive); err != nil {
			return err
		}
	}
	staged, err := l.to.Ref(side.Staged, side.AccessUntouched)
	if err != nil {
		return err
	}
	built, err := w.g.Carries(ctx, staged, w.m.Source, through, logical)
	if err != nil {
		return err
	}
	options := w.request.Parity
	options.Through = through
	report, err := w.f.compareArms(ctx, options, staged, live)
	if err != nil {
		return err
	}
	if w.report = &report; report.Verdict != parity.Qualified {
		return exportDiffers()
	}
	w.new, w.joins = &built, true
	return nil
}

// imports brings the candidate to the source's end, once more where it was compared already.
func (w *walk) imports(ctx context.Context) error { return w.leg().load(ctx) }

// readSource proves the source before any lock is taken, so that behind the fence only the
// tail is left to read.
func (w *walk) readSource(ctx context.Context) error {
	source := w.g.Store(w.m, side.Source)
	if w.old != nil || !source.Traits().Follows {
		return nil // proved while the plan was made; or it is read behind the fence only
	}
	inPlace, err := source.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	p, err := w.g.Prove(ctx, inPlace, nil, w.through())
	w.old = &p
	return err
}

// through is the place that the plan bound.
func (w *walk) through() authority.Bookmark {
	if w.m.Intent == nil {
		return authority.Bookmark{}
	}
	return w.m.Intent.Through
}

// toBound is a freeze: the walk up to the place where nobody may write and the end is bound.
// What cannot be had on the way there is given back at once.
func (w *walk) toBound(ctx context.Context) error {
	if w.m.Phase == manifest.PhasePlanned {
		err := w.leg().tryDestinations()
		if err == nil {
			err = w.on(ctx, StepBound)
		}
		if err != nil {
			return errors.Join(err, w.giveBack(ctx, err))
		}
	}
	if len(w.m.Fence.Probes) == 0 { // an earlier build bound the end before it saw a writer refused
		_, err := w.leg().behind(ctx)
		if err := errors.Join(err, w.save()); err != nil { // what was seen is kept either way
			return err
		}
	}
	w.facts["fence_id"] = w.m.Fence.ID
	w.facts["cursor"] = w.m.Source.Cursor.String()
	w.facts["logical_digest"] = w.m.Source.LogicalDigest.String()
	return nil
}

// promote makes the candidate the authority, and reads both whole histories again.
func (w *walk) promote(ctx context.Context) error {
	if w.leg().failed() {
		return notAgain()
	}
	return w.on(ctx, StepSettled)
}

// proveBoth reads both whole histories before anything is moved. A cutover, whose
// stall must not depend on the history, does it before the fence instead.
func (w *walk) proveBoth(ctx context.Context) error {
	if w.m.Phase != manifest.PhaseVerified || !ours(fence.ReadSelector(w.f.Place), w.m) {
		return nil // published before the step died
	}
	for end, bound := range []manifest.Binding{side.Source: w.m.Source, side.Target: w.m.Target} {
		ref, err := w.g.Store(w.m, side.End(end)).Now(side.AccessUntouched)
		if err != nil {
			return err
		}
		if err := w.g.Holds(ctx, ref, bound); err != nil {
			return err
		}
	}
	w.reread = true
	return nil
}
