package cutover

import (
	"context"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

const slowJournalEffect = "larger than 128 MiB, so LoopX verifies all of it for each write, and every write is slow; SQLite avoids that"

// cachedJournalLimit returns the size up to which LoopX keeps a verified journal in memory: 128 of its 512 MiB.
func (f *Flow) cachedJournalLimit() int64 { return f.Stores.JournalLimit() / 4 }

// isJournal relies on the journal being the only store without a fence of its own.
func (f *Flow) isJournal(store manifest.Binding) bool {
	return reconcile.Traits(f.Goal(), store.Kind).Bare
}

// warnOfSlowJournal adds a warning to the preview of a move that ends in a journal above that size. sizeBound is an
// upper bound on the size of the commits that onto lacks.
func (pl planner) warnOfSlowJournal(ctx context.Context, p *Plan, onto manifest.Binding, sizeBound int64) {
	if pl.r.Execute || !pl.f.isJournal(onto) {
		return
	}
	limit := pl.f.cachedJournalLimit()
	if onto.Bytes <= limit {
		g := pl.f.Goal()
		onto.Bytes += pl.f.Stores.JournalLimit() - limit // so that TooLong applies the lower limit
		// The plan has just verified this history, and a failed second read must not block the move.
		holds, _ := g.TooLong(ctx, g.Live(pl.seen.Authority(), side.AccessUntouched), onto, sizeBound)
		if len(holds) == 0 {
			return
		}
	}
	p.Notes = append(p.Notes, Note{screen.WarningLabel, "the journal will be " + slowJournalEffect})
}

// noteSlowJournal adds a warning that status --strict tolerates, since agents can still work.
func (x examination) noteSlowJournal() {
	if !x.f.isJournal(x.seen.Authority()) {
		return
	}
	if info, err := os.Stat(x.f.Place.Journal()); err == nil && info.Size() > x.f.cachedJournalLimit() {
		note := Warning{Summary: "the journal is " + slowJournalEffect, NoRemedy: true}
		x.Health.Warnings = append(x.Health.Warnings, note)
	}
}
