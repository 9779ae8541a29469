package health

import (
	"os"

	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// SlowJournalEffect ends a warning about a journal above [CachedJournalLimit].
const SlowJournalEffect = "larger than 128 MiB, so LoopX verifies all of it for each write, and every write is slow; SQLite avoids that"

// CachedJournalLimit returns the size up to which LoopX keeps a verified journal in memory: 128 of its 512 MiB.
func CachedJournalLimit(env *observe.Env) int64 { return env.Stores.JournalLimit() / 4 }

// IsJournal relies on the journal being the only store without a fence of its own.
func IsJournal(env *observe.Env, store manifest.Binding) bool {
	return reconcile.Traits(env.Goal(), store.Kind).HasNoFence
}

// noteSlowJournal adds a warning that status --strict tolerates, since agents can still work.
func (x examination) noteSlowJournal() {
	if !IsJournal(x.env, x.seen.Authority()) {
		return
	}
	if info, err := os.Stat(x.env.Place.Journal()); err == nil && info.Size() > CachedJournalLimit(x.env) {
		note := Warning{Summary: "the journal is " + SlowJournalEffect, NoRemedy: true}
		x.Health.Warnings = append(x.Health.Warnings, note)
	}
}
