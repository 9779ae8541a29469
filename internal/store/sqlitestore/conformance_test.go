package sqlitestore

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// minted counts identities, so that no two stores have the same.
var minted atomic.Int64

func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Harness{
		Kind: authority.KindSQLite,
		New: func(t testing.TB) authority.Store {
			return open(t, emptyDatabase(t, "goal-any", authority.Identity(fmt.Sprintf("sqlite:%032x", minted.Add(1)))))
		},
		Reopen: func(t testing.TB, store authority.Store) authority.Store {
			return open(t, store.(*Store).options)
		},
		Load: func(t testing.TB, rows iter.Seq[authority.Row]) authority.Store {
			o := candidateOptions(t, fixture.HistoryGoal, identitySmall)
			c := newCandidate(t, o)
			requireLoaded(t, c, rows)
			if err := c.Seal(context.Background()); err != nil {
				t.Fatal(err)
			}
			return open(t, Options{Path: o.Path, GoalID: o.GoalID, Mode: ReadWrite})
		},
		Snapshot: func(t testing.TB, store authority.Store) fixture.Tree {
			return durableTree(t, store.(*Store).options.Path)
		},
		Rewrite: rewriteLast,
		Differences: storetest.Differences{
			// LoopX's SQLite store decodes the id where it decodes its own rows.
			InvalidReceiptID:        authority.ReasonProtocolViolation,
			ExpectedMustHaveShape:   true,
			CapacityBytes:           capacity,
			RefusesLoneSurrogateIDs: true,
		},
	})
}

func open(t testing.TB, o Options) *Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// durableTree is what the database holds, whichever of its files holds it. The files
// themselves differ by where the log was last emptied, which is no write.
func durableTree(t testing.TB, path string) fixture.Tree {
	t.Helper()
	if mark, err := statDatabase(path); err != nil || mark == (databaseStamp{}) {
		return ""
	}
	return fixture.Tree(strings.Join(dump(t, path), "\n") + "\n")
}

// rewriteLast replaces the newest row by hand: same cursor and operation id, another
// state, every digest right.
func rewriteLast(t testing.TB, store authority.Store) {
	t.Helper()
	s := store.(*Store)
	o := s.options
	requireClosed(t, s)
	w := open(t, o)
	defer requireClosed(t, w)
	err := w.withWriteTransaction(t.Context(), "forge", func(in *session) error {
		e, err := in.verifyHead()
		if err != nil {
			return err
		}
		var before []byte
		if e.cursor > 1 {
			err = in.verifyRange(t.Context(), e.cursor-1, e.cursor-1, func(_ record, state []byte) error {
				before = append([]byte(nil), state...)
				return nil
			})
		}
		if err != nil {
			return err
		}
		d, err := newDeltaBuilder(before, e.last.parent)
		if err != nil {
			return err
		}
		row := newRow(in.identity, e.cursor, e.last.operationID, e.last.events, []byte(`{"forged":true}`), e.last.receipts)
		if err := d.setDeltaAndDigests(row); err != nil {
			return err
		}
		if err := in.updateHead(row); err != nil {
			return err
		}
		if checkpointFor(e.cursor) == e.cursor {
			err = in.exec("UPDATE checkpoints SET projection = ?, projection_digest = ? WHERE cursor = ?",
				string(row.projection), row.stateDigest.String(), int64(e.cursor))
		}
		if err != nil {
			return err
		}
		return in.exec("UPDATE commits SET commit_digest = ?, state_digest = ?, delta = ? WHERE cursor = ?",
			row.commit.String(), row.stateDigest.String(), string(row.delta), int64(e.cursor))
	})
	if err != nil {
		t.Fatal(err)
	}
}
