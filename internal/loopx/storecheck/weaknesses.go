package storecheck

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
)

// weakness is a breach of the store contract that some releases are known to have. Their users cannot mend it, so
// it is a note. In any other release it is a difference. Releases after loopx.Newest are judged as that one.
type weakness struct {
	note string
	in   func(Store) bool
}

func inPostgreSQL(s Store) bool { return s.Kind == authority.KindPostgreSQL }

var (
	retryIsConflict = &weakness{"a repeated commit is a conflict", func(s Store) bool { return inPostgreSQL(s) || !s.Release.ReplaysCommits() }}
	// LoopX keeps no digests in PostgreSQL, and only a scan compares the head with the history.
	rowsAreTrusted = &weakness{"most edited or missing rows go unnoticed", inPostgreSQL}
)

// excuse reports whether the store is known to have a weakness, and notes it if so.
func (c *checker) excuse(w *weakness) bool {
	if !w.in(c.store) {
		return false
	}
	if !slices.Contains(c.Weaknesses, w.note) {
		c.Weaknesses = append(c.Weaknesses, w.note)
	}
	return true
}
