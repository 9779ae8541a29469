package storecheck

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// checkConnectionOutages breaks the PostgreSQL adapter's connection before, during and after a commit.
func (w *writeCheck) checkConnectionOutages() {
	relay := w.process.relay
	if relay == nil || w.stopped() {
		return
	}
	commitDuring := func(o outage, about, want string) (t authority.Transaction, hit bool) {
		t = w.nextSyntheticCommit()
		relay.outage, relay.outageHit = o, false
		answer := w.call("commitAuthority", requestFor(t, w.lastCommit().Revision))
		relay.outage = noOutage
		if !relay.outageHit { // the adapter has no such statement
			w.expectApplied(about, t, answer)
			w.skip(about, "the adapter has no statement at which the connection could be broken")
			return t, false
		}
		w.expect(subject{about: about, cursor: w.lastCommit().Cursor + 1, operation: t.OperationID}, answer, statusMember(want))
		return t, true
	}
	relay.outage = unreachable
	w.expectReadsRefused("without a connection")
	commitDuring(unreachable, "commitAuthority without a connection", "failed")
	if t, hit := commitDuring(updateFails, "commitAuthority that fails before COMMIT", "failed"); hit {
		w.expectReceipt("readReceipt of a commit that failed", t)
	}
	if t, hit := commitDuring(commitIsLost, "commitAuthority whose COMMIT is not answered", "ambiguous"); hit {
		answer := w.call("readReceipt", idJSON(t.OperationID))
		t.Cursor, t.Revision = w.lastCommit().Cursor+1, authority.Revision(canonical.MapOf(answer).Text("provider_revision"))
		w.expect(commitSubject("readReceipt of an ambiguous commit", t), answer, receiptMembers(t)...)
		w.commits = append(w.commits, t)
	}
}

// expectReadsRefused requires that a store which cannot be read does not answer as if it were empty.
func (w *writeCheck) expectReadsRefused(when string) {
	id := idJSON(w.lastCommit().OperationID)
	w.expectRefusal(subject{about: "loadAuthority " + when}, w.call("loadAuthority"))
	w.expectRefusal(subject{about: "readReceipt " + when}, w.call("readReceipt", id))
	w.expectRefusal(subject{about: "scanCommitted " + when}, w.call("scanCommitted", nil, 1))
	if w.hasBatchRead {
		w.expectRefusal(subject{about: "readReceipts " + when}, w.call("readReceipts", []any{id}))
	}
}
