// Package reconcile decides which copy of a Goal continues after a restore, a failover or damage. [Read] and [Local]
// gather the copies, [Decide] chooses among them without any I/O, and [Plan] finds what can be saved of damaged ones.
//
// It also decides whether two URLs name one database, whether a failure is due to this shell, whether a server or a
// file's later commits may be or were given up, and which login a gateway uses.
package reconcile

import (
	"sort"

	"github.com/loopx-project/loopx-migrate/authority"
)

// History has one logical digest for each cursor, from 1, which covers all commits up to that cursor. Two stores
// of any kind have the same digest at a cursor exactly if they have the same commits up to it.
type History []authority.Digest

// End is the cursor of the last commit.
func (h History) End() authority.Cursor { return authority.Cursor(len(h)) }

// Has reports whether the history has this digest at this cursor. Every history has cursor 0.
func (h History) Has(cursor authority.Cursor, digest authority.Digest) bool {
	return cursor == 0 || cursor <= h.End() && h[cursor-1] == digest
}

// Shared is the last cursor up to which two histories agree.
func (h History) Shared(other History) authority.Cursor {
	return authority.Cursor(sort.Search(min(len(h), len(other)), func(i int) bool { return h[i] != other[i] }))
}

func (h History) contains(other History) bool { return h.Shared(other) == other.End() }

// Decide returns the index of the history to continue with, and those of the histories that have
// commits which it lacks. If one history contains all the others it is chosen, the first among
// equals. Otherwise the choice contains histories[trusted], and no other history extends it.
func Decide(histories []History, trusted int) (chosen int, diverged []int) {
	chosen = trusted
	for i, h := range histories {
		if h.contains(histories[chosen]) && (i < chosen || h.End() > histories[chosen].End()) {
			chosen = i
		}
	}
	for i, h := range histories {
		if !histories[chosen].contains(h) {
			diverged = append(diverged, i)
		}
	}
	return chosen, diverged
}
