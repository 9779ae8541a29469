package storecheck

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const (
	// trialGoal gets a new store beside the copy's.
	trialGoal = "loopx-migrate-trial"
	// commitLimit is LoopX's for one commit to a database, less room for the request's own members.
	commitLimit = 16<<20 - 4<<10
	// keptBytes bounds the commits that are held in memory until they are read back.
	keptBytes = 16 << 20
	// writeBudget is roughly how many bytes LoopX may process to rewrite a journal with each commit.
	writeBudget = 64 << 20
)

// Workload is the commits that another copy of a store took after the cursor at which this one ends.
type Workload func(ctx context.Context, use func(authority.View) error) error

// Write has LoopX's code commit to a store, and to a new one beside it, and tries retries and conflicts
// on both. LoopX and this program then read what was stored.
func (r *Runner) Write(ctx context.Context, s *loopx.Session, store Store, workload Workload) (Result, error) {
	return r.run(ctx, s, store, func(c *checker) {
		onCopy := &writing{checker: c}
		onCopy.extendCopy(ctx, workload)
		if store.GatewayRoot != "" {
			c.skip("a new store", "the gateway serves only Goals that were migrated")
			return
		}
		c.at.Goal = trialGoal
		if store.Path != "" {
			c.store.Path = store.Sibling(trialGoal)
		}
		onNew := &writing{checker: c}
		onNew.beginStore(ctx, onCopy)
		if s.Account() != nil && store.Path != "" {
			c.skip("a damaged store", "LoopX runs as another user, whose files this program does not rewrite")
			return
		}
		onNew.tryDamage()
	})
}

// writing is a series of commits to one store.
type writing struct {
	*checker
	identity authority.Identity
	// commits are those that were applied. On a copy they begin with its newest one.
	commits []authority.Transaction
	// state is that of made-up commits, which make up their own if it is nil.
	state      authority.Canonical
	madeUp     int
	kept, cost int
}

func (w *writing) last() (t authority.Transaction) {
	if len(w.commits) > 0 {
		t = w.commits[len(w.commits)-1]
	}
	return t
}

func (w *writing) head() authority.Head {
	return authority.Head{Cursor: w.last().Cursor, Revision: w.last().Revision, Projection: w.last().Projection}
}

func (w *writing) nextMadeUp() authority.Transaction {
	w.madeUp++
	return madeUpCommit(w.madeUp-1, w.at.Goal, w.state)
}

// affordable reports whether there is time and memory for another commit to the copy.
func (w *writing) affordable() bool { return !w.ended() && w.kept < keptBytes && w.cost < writeBudget }

// passedCheckpoint reports whether LoopX has written a checkpoint after the first, and a commit after that.
func (w *writing) passedCheckpoint() bool {
	return len(w.commits) > 0 && slices.ContainsFunc(w.commits[1:], func(t authority.Transaction) bool {
		return t.Cursor%checkpointInterval == 1 && t.Cursor < w.last().Cursor
	})
}

// extendCopy commits the workload to the copy, as far as its size allows.
func (w *writing) extendCopy(ctx context.Context, workload Workload) {
	w.fail(w.store.Read(ctx, w.at.Goal, func(ours authority.View) error {
		page, err := ours.Scan(ctx, ours.Lineage().End.Cursor-1, 1)
		w.commits = page.Transactions
		return err
	}))
	switch {
	case w.ended():
		return
	case w.store.Kind == authority.KindFile && w.journalBytes() > writeBudget/16:
		w.skip("commits to the copy", "LoopX rewrites the whole journal for each; a new, small store took them instead")
		return
	case len(w.last().Projection) > commitLimit/2:
		w.skip("commits to the copy", "its state is near or beyond LoopX's limit for one commit; a new, small store took them instead")
		return
	}
	w.fail(workload(ctx, func(worked authority.View) error { return w.commitWorkload(ctx, worked) }))
	w.state = w.last().Projection
	for w.madeUp < 2 && !w.ended() || !w.passedCheckpoint() && w.affordable() {
		w.commit("commitAuthority", w.nextMadeUp())
	}
	w.compareStored(ctx, nil) // first, because a commit that was stored wrongly also upsets its retry
	w.tryRetriesAndConflicts()
	w.readBack(ctx)
}

func (w *writing) commitWorkload(ctx context.Context, worked authority.View) error {
	begin, end := w.last().Cursor, worked.Lineage().End.Cursor
	for w.last().Cursor < end && w.affordable() {
		page, err := worked.Scan(ctx, w.last().Cursor, max(1, min(checkpointInterval, pageBytes/len(w.last().Projection))))
		if err != nil {
			return err
		}
		for _, t := range page.Transactions {
			if len(t.Events)+len(t.Receipts)+len(t.Projection) > commitLimit {
				w.kept = keptBytes
			}
			if w.affordable() {
				w.commit("commitAuthority", t)
			}
		}
	}
	if !w.ended() && w.last().Cursor < end {
		w.skip(fmt.Sprintf("%d of the workload's %d commits", end-w.last().Cursor, end-begin), "they are large, or LoopX rewrites the whole journal for each")
	}
	return nil
}

// beginStore tries what only an empty store shows, and the states that a Goal's own history lacks.
func (w *writing) beginStore(ctx context.Context, onCopy *writing) {
	w.expectHead("loadAuthority of an empty store", authority.Head{})
	w.expectReceipt("readReceipt of another Goal's operation", authority.Transaction{OperationID: onCopy.last().OperationID})
	w.expect(subject{about: "scanCommitted of an empty store"}, w.call("scanCommitted", nil, 1),
		status("page"), member{"transactions", []byte("[]")}, member{"next_cursor", null}, member{"has_more", []byte("false")})
	w.expect(subject{about: "scanCommitted beyond an empty store"}, w.call("scanCommitted", "1", 1), status("failed"), text("reason_code", authority.ReasonScanRange))
	first := w.nextMadeUp()
	w.expectConflict("commitAuthority to an empty store on another Goal's revision", first, onCopy.last().Revision, authority.ReasonRevisionMismatch)
	w.commit("commitAuthority to an empty store", first)
	for !w.ended() && (w.madeUp < len(listLengths) || !onCopy.passedCheckpoint() && !w.passedCheckpoint()) {
		w.expectHead("loadAuthority", w.head())
		w.commit("commitAuthority", w.nextMadeUp())
	}
	w.compareStored(ctx, nil)
	w.tryRetriesAndConflicts()
	w.tryOutages()
	w.readBack(ctx)
	w.beginSecondStore()
}

// beginSecondStore commits the least that a store takes: an empty state, without events or receipts.
// A local store gets the same Goal in another folder, and must not share the first one's identity.
func (w *writing) beginSecondStore() {
	first := w.at
	defer func() { w.at = first }()
	if w.store.Path == "" {
		w.at.Goal += "-2"
	} else {
		w.at.Directory = filepath.Join(w.at.Directory, trialGoal)
	}
	second := &writing{checker: w.checker}
	second.commit("commitAuthority of an empty state", authority.Transaction{OperationID: trialGoal, Events: []byte("[]"), Receipts: []byte("[]"), Projection: []byte("{}")})
	w.expectHead("loadAuthority of an empty state", second.head())
	if w.store.Path != "" && canonical.MapOf(w.call("storeIdentity")).Text("store_identity") == string(w.identity) {
		w.differ(subject{about: "storeIdentity of two new stores"}, "store_identity", "different", "the same")
	}
}

// commit expects a commit on the newest revision to be applied. Two instances of the store take turns,
// as two writers do.
func (w *writing) commit(about string, t authority.Transaction) {
	answer := w.callTogether(call{Handle: len(w.commits) % 2, Method: "commitAuthority", Args: []any{requestFor(t, w.last().Revision)}})[0]
	w.expectApplied(about, t, answer)
}

func (w *writing) expectApplied(about string, t authority.Transaction, answer []byte) {
	t.Cursor, t.Revision = w.last().Cursor+1, authority.Revision(canonical.MapOf(answer).Text("provider_revision"))
	if w.expect(aboutCommit(about, t), answer, status("applied"), text("cursor", t.Cursor.String())); w.ended() {
		return
	}
	w.commits, w.kept = append(w.commits, t), w.kept+len(t.Projection)
	if w.store.Kind == authority.KindFile {
		w.cost += w.journalBytes()
	}
}

// readBack compares the commits with what this program reads in the store, and that with what LoopX reads.
func (w *writing) readBack(ctx context.Context) {
	w.compareStored(ctx, func(ours authority.View) {
		if read := w.readHistory(ctx, ours, w.commits[0].Cursor-1); w.at.Goal == trialGoal {
			read.readEdgeCases(ctx)
		}
	})
}

// compareStored compares the commits with this program's view of the store, which it then lends to next, unless that is nil.
func (w *writing) compareStored(ctx context.Context, next func(authority.View)) {
	if w.ended() {
		return
	}
	const about = "commitAuthority, as read back by loopx-migrate"
	err := w.store.Read(ctx, w.at.Goal, func(ours authority.View) error {
		w.identity = ours.Lineage().Identity
		for rest := w.commits; len(rest) > 0 && !w.ended(); {
			page, err := ours.Scan(ctx, rest[0].Cursor-1, min(len(rest), checkpointInterval))
			if err != nil || len(page.Transactions) == 0 {
				w.fail(err)
				break
			}
			for i, stored := range page.Transactions {
				got := canonical.Map{}
				for _, m := range membersOf(stored) {
					got[m.name] = m.value
				}
				w.expect(subject{about, rest[i].Cursor, rest[i].OperationID, "stored"}, got.Spell(), membersOf(rest[i])...)
			}
			rest = rest[len(page.Transactions):]
		}
		if end := ours.Lineage().End.Cursor; end != w.last().Cursor {
			w.differ(subject{about: about, cursor: w.last().Cursor, by: "stored"}, "number of commits", w.last().Cursor, end)
		}
		if next != nil {
			next(ours)
		}
		return nil
	})
	// The store was sound before LoopX wrote to it.
	if defect, is := errors.AsType[*authority.Error](err); is && !w.ended() && (defect.Class == authority.ClassFailed || defect.Class == authority.ClassMissing) {
		w.differ(subject{about, defect.Cursor, defect.OperationID, "stored"}, "history", "valid", string(defect.Class)+" ("+string(defect.Reason)+"): "+defect.Detail)
	}
	w.fail(err)
}
