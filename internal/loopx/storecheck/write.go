package storecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const (
	// trialGoal is the id of the Goal for which a new store is created beside the copy's.
	trialGoal = "loopx-migrate-trial"
	// commitLimit is LoopX's size limit for one commit to a database, minus room for the request's other members.
	commitLimit = 16<<20 - 4<<10
	// maxBytesHeld bounds the commits that are held in memory until they are read back.
	maxBytesHeld = 16 << 20
	// writeBudget is roughly how many bytes LoopX may process to rewrite a journal with each commit.
	writeBudget = 64 << 20
)

// Workload is another copy of the store, whose additional commits are replayed on the store under test.
type Workload struct {
	Read func(ctx context.Context, use func(View) error) error
	// Cyclic says that the commits repeat a short cycle, so the replay ends once it must have passed a checkpoint.
	Cyclic bool
}

// Write has LoopX's code commit to a store, and to a new one beside it, and tries retries and conflicts
// on both. LoopX and this program then read what was stored.
func (r *Runner) Write(ctx context.Context, s *loopx.Session, store Store, workload Workload) (Result, error) {
	return r.run(ctx, s, store, func(c *checker) {
		onCopy := &writeCheck{checker: c}
		onCopy.commitWorkloadToCopy(ctx, workload)
		if store.GatewayRoot != "" {
			c.skip("a new store", "the gateway serves only Goals that were migrated")
			return
		}
		c.moveTo(store.Root, trialGoal)
		onNew := &writeCheck{checker: c}
		onNew.checkNewStore(ctx, onCopy.lastCommit())
		onNew.checkTenants(ctx)
		second := onNew.checkSecondStore()
		switch {
		case store.Path == "" && store.Admin == nil:
			c.skip("a damaged store", "rows are damaged only in a database with LoopX's own schema")
		case s.Account() != nil:
			c.skip("a damaged store", "LoopX runs as another user, whose files this program does not rewrite")
		default:
			c.checkDamage(ctx, second)
		}
	})
}

// moveTo directs later calls to another Goal's store, which they open by its class. It returns that Goal's place.
func (c *checker) moveTo(root, goal string) authority.Place {
	place, err := authority.NewPlace(root, goal)
	c.fail(err)
	c.location.Goal, c.location.Root = goal, ""
	if c.store.Path != "" {
		c.store.Path = storePath(place, c.store.Kind)
		c.location.Directory = filepath.Dir(c.store.Path)
	}
	return place
}

func storePath(place authority.Place, kind authority.Kind) string {
	if kind == authority.KindFile {
		return place.Journal()
	}
	return place.Database()
}

// trialRoot returns a new runtime root inside the copy.
func (c *checker) trialRoot(name string) string { return filepath.Join(c.store.Root, trialGoal, name) }

// writeCheck is a series of commits to one store.
type writeCheck struct {
	*checker
	identity authority.Identity
	// commits are the commits that were applied. For a copy, they begin with the newest commit that it already had.
	commits []authority.Transaction
	// state is the state to use in synthetic commits. If it is nil, each generates its own.
	state                     authority.Canonical
	readTo                    authority.Cursor // LoopX has read the commits back up to here
	syntheticCount            int
	bytesHeld, bytesRewritten int
}

func (w *writeCheck) lastCommit() (t authority.Transaction) {
	if len(w.commits) > 0 {
		t = w.commits[len(w.commits)-1]
	}
	return t
}

func (w *writeCheck) head() authority.Head {
	return authority.Head{Cursor: w.lastCommit().Cursor, Revision: w.lastCommit().Revision, Projection: w.lastCommit().Projection}
}

func (w *writeCheck) nextSyntheticCommit() authority.Transaction {
	w.syntheticCount++
	return syntheticCommit(w.syntheticCount, w.state)
}

// withinBudget reports whether there is time and memory for another commit to the copy.
func (w *writeCheck) withinBudget() bool {
	return !w.stopped() && w.bytesHeld < maxBytesHeld && w.bytesRewritten < writeBudget
}

// commitWorkloadToCopy commits the workload to the copy, as far as its size allows.
func (w *writeCheck) commitWorkloadToCopy(ctx context.Context, workload Workload) {
	w.fail(w.store.Read(ctx, w.location.Goal, func(ours View) error {
		page, err := ours.Scan(ctx, ours.Lineage().End.Cursor-1, 1)
		w.commits = page.Transactions
		return err
	}))
	switch {
	case w.stopped():
		return
	case w.store.Kind == authority.KindFile && w.journalBytes() > writeBudget/16:
		w.skip("commits to the copy", "LoopX rewrites the whole journal for each; a new, small store took them instead")
		return
	case len(w.lastCommit().Projection) > commitLimit/2:
		w.skip("commits to the copy", "its state is near or beyond LoopX's limit for one commit; a new, small store took them instead")
		return
	}
	w.fail(workload.Read(ctx, func(worked View) error {
		end := worked.Lineage().End.Cursor
		if workload.Cyclic {
			end = min(end, w.lastCommit().Cursor+checkpointInterval)
		}
		return w.commitWorkload(ctx, worked, end)
	}))
	w.state = w.lastCommit().Projection
	w.commitPlainly(2)
	w.readBack(ctx) // first, because a commit that was stored wrongly also upsets its retry
	w.tryRetriesAndConflicts()
	w.readBack(ctx)
}

func (w *writeCheck) commitPlainly(commits int) {
	for range commits {
		w.commit("commitAuthority", w.nextSyntheticCommit())
	}
}

func (w *writeCheck) commitWorkload(ctx context.Context, worked View, end authority.Cursor) error {
	begin := w.lastCommit().Cursor
	for w.lastCommit().Cursor < end && w.withinBudget() {
		page, err := worked.Scan(ctx, w.lastCommit().Cursor, max(1, min(checkpointInterval, int(end-w.lastCommit().Cursor), pageBytes/len(w.lastCommit().Projection))))
		if err != nil {
			return err
		}
		for _, t := range page.Transactions {
			if len(t.Events)+len(t.Receipts)+len(t.Projection) > commitLimit {
				w.bytesHeld = maxBytesHeld
			}
			if w.withinBudget() {
				w.commit("commitAuthority", t)
			}
		}
	}
	if !w.stopped() && w.lastCommit().Cursor < end {
		w.skip(fmt.Sprintf("%d of the workload's %d commits", end-w.lastCommit().Cursor, end-begin), "they are large, or LoopX rewrites the whole journal for each")
	}
	return nil
}

// checkNewStore tests an empty store, and then commits synthetic states that a Goal's own history would lack.
func (w *writeCheck) checkNewStore(ctx context.Context, ofAnotherGoal authority.Transaction) {
	w.expectHead("loadAuthority of an empty store", authority.Head{})
	w.expectReceipt("readReceipt of another Goal's operation", authority.Transaction{OperationID: ofAnotherGoal.OperationID})
	w.expect(subject{about: "scanCommitted of an empty store"}, w.call("scanCommitted", nil, 1),
		statusMember("page"), member{"transactions", []byte("[]")}, member{"next_cursor", null}, member{"has_more", []byte("false")})
	w.expect(subject{about: "scanCommitted beyond an empty store"}, w.call("scanCommitted", "1", 1), statusMember("failed"), textMember("reason_code", authority.ReasonScanRange))
	first := w.nextSyntheticCommit()
	w.expectConflict("commitAuthority to an empty store on another Goal's revision", first, ofAnotherGoal.Revision, authority.ReasonRevisionMismatch)
	w.commit("commitAuthority to an empty store", first)
	w.commitPlainly(2)
	w.readBack(ctx) // plain reads come first, so that their faults are not blamed on an oddity or an outage
	w.tryRetriesAndConflicts()
	w.checkConnectionOutages()
	odd := oddCommits(w.store.Kind)
	w.commitPlainly(checkpointInterval + 2 - len(w.commits) - len(odd)) // the history must pass a checkpoint
	for _, t := range odd {
		w.commit("commitAuthority", t)
		w.compareHead(commitSubject("loadAuthority", w.lastCommit()), w.head())
	}
	w.compareStoredCommits(ctx, func(ours View) { w.readHistory(ctx, ours, 0).readEdgeCases(ctx) })
	w.retryCommit("from before a checkpoint", 1, 0)
}

// checkSecondStore sends the smallest valid commit to a second new store: an empty state, without events or receipts.
// A local store gets the same Goal in another folder, and must not share the first one's identity.
func (w *writeCheck) checkSecondStore() authority.Place {
	goal := trialGoal
	if w.store.Path == "" {
		goal += "-second"
	}
	place := w.moveTo(w.trialRoot("second"), goal)
	second := &writeCheck{checker: w.checker}
	second.commit("commitAuthority of an empty state", authority.Transaction{OperationID: trialGoal, Events: []byte("[]"), Receipts: []byte("[]"), Projection: []byte("{}")})
	w.expectHead("loadAuthority of an empty state", second.head())
	if w.store.Path != "" && canonical.MapOf(w.call("storeIdentity")).Text("store_identity") == string(w.identity) {
		w.recordDifference(subject{about: "storeIdentity of two new stores"}, "store_identity", "different", "the same")
	}
	return place
}

// commit expects a commit on the newest revision to be applied. Two instances of the store take turns,
// as two writers do.
func (w *writeCheck) commit(about string, t authority.Transaction) {
	answer := w.callConcurrently(call{Handle: len(w.commits) % 2, Method: "commitAuthority", Args: []any{requestFor(t, w.lastCommit().Revision)}})[0]
	w.expectApplied(about, t, answer)
}

func (w *writeCheck) expectApplied(about string, t authority.Transaction, answer []byte) {
	t.Cursor, t.Revision = w.lastCommit().Cursor+1, authority.Revision(canonical.MapOf(answer).Text("provider_revision"))
	w.expect(commitSubject(about, t), answer, statusMember("applied"), textMember("cursor", t.Cursor.String()))
	if w.stopped() {
		return
	}
	w.commits, w.bytesHeld = append(w.commits, t), w.bytesHeld+len(t.Projection)
	if w.store.Kind == authority.KindFile {
		w.bytesRewritten += w.journalBytes()
	}
}

// readBack verifies the commits as this program reads them from the store, and then the new ones as LoopX reads them.
func (w *writeCheck) readBack(ctx context.Context) {
	w.compareStoredCommits(ctx, func(ours View) {
		w.readHistory(ctx, ours, max(w.readTo, w.commits[0].Cursor)-1)
		w.readTo = w.lastCommit().Cursor
	})
}

// compareStoredCommits compares the commits with this program's view of the store, and then passes that view to next.
func (w *writeCheck) compareStoredCommits(ctx context.Context, next func(View)) {
	if w.stopped() {
		return
	}
	const about = "commitAuthority, as read back by loopx-migrate"
	err := w.store.Read(ctx, w.location.Goal, func(ours View) error {
		w.identity = ours.Lineage().Identity
		for rest := w.commits; len(rest) > 0 && !w.stopped(); {
			page, err := ours.Scan(ctx, rest[0].Cursor-1, min(len(rest), checkpointInterval))
			if err != nil {
				return err
			}
			if len(page.Transactions) == 0 {
				break
			}
			for i, stored := range page.Transactions {
				got := canonical.Map{}
				for _, m := range commitMembers(stored) {
					got[m.name] = m.value
				}
				w.expect(subject{about, rest[i].Cursor, rest[i].OperationID, "stored"}, got.Spell(), commitMembers(rest[i])...)
			}
			rest = rest[len(page.Transactions):]
		}
		if end := ours.Lineage().End.Cursor; end != w.lastCommit().Cursor {
			w.recordDifference(subject{about: about, cursor: w.lastCommit().Cursor, by: "stored"}, "number of commits", w.lastCommit().Cursor, end)
		}
		next(ours)
		return nil
	})
	// The store was valid before LoopX wrote to it, so any damage is LoopX's.
	if defect, is := errors.AsType[*authority.Error](err); is && !w.stopped() && (defect.Class == authority.ClassFailed || defect.Class == authority.ClassMissing) {
		w.recordDifference(subject{about, defect.Cursor, cmp.Or(defect.OperationID, w.operationAt(defect.Cursor)), "stored"}, "history", "valid", string(defect.Class)+" ("+string(defect.Reason)+"): "+defect.Detail)
	}
	w.fail(err)
}

func (w *writeCheck) operationAt(cursor authority.Cursor) string {
	if i := slices.IndexFunc(w.commits, func(t authority.Transaction) bool { return t.Cursor == cursor }); i >= 0 {
		return w.commits[i].OperationID
	}
	return ""
}
