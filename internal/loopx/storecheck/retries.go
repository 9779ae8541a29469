package storecheck

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// tryRetriesAndConflicts sends commits that a store must not append. The store must already have three commits.
func (w *writeCheck) tryRetriesAndConflicts() {
	if w.stopped() {
		return
	}
	newest := len(w.commits) - 1
	w.retryCommit("of the newest commit", newest, newest-1)
	w.retryCommit("of an old commit", 1, 0)
	w.retryCommit("on the newest revision", 0, newest) // on a copy, this commit was not written by LoopX
	w.reuseOperationID(w.commits[0])
	w.reuseOperationID(w.commits[newest])
	refused := w.nextSyntheticCommit()
	w.commitOnWrongRevisions(refused)
	w.commitInvalidRequests(refused)
	w.expectHead("loadAuthority after refused commits", w.head())
	w.expectReceipt("readReceipt of a refused commit", refused)
	w.commit("commitAuthority with the id of a refused commit", refused)
	w.raceTwoWriters()
	w.expectHead("loadAuthority after two commits at once", w.head())
}

// retryCommit repeats one of w.commits on the revision of another. The answer is the original result, or a conflict
// if the store is known to give one. None may append the commit again.
func (w *writeCheck) retryCommit(which string, index, parent int) {
	if w.stopped() {
		return
	}
	t, expected := w.commits[index], w.commits[parent].Revision
	s := commitSubject("commitAuthority, a retry "+which, t)
	answer := w.call("commitAuthority", requestFor(t, expected))
	status := canonical.MapOf(answer).Text("status")
	w.Retry = cmp.Or(w.Retry, status)
	if status == "conflict" && w.excuse(retryIsConflict) {
		w.compareConflict(s, answer, w.conflictKinds(expected)...)
		return
	}
	w.expect(s, answer, append([]member{statusMember("applied")}, positionMembers("", t.Cursor, t.Revision)...)...)
}

// conflictKinds returns the valid conflict kinds for a reused operation id. With an old revision, either check may
// fail first.
func (w *writeCheck) conflictKinds(expected authority.Revision) []authority.Reason {
	if expected == w.lastCommit().Revision {
		return []authority.Reason{authority.ReasonOperationExists}
	}
	return []authority.Reason{authority.ReasonOperationExists, authority.ReasonRevisionMismatch}
}

// reuseOperationID sends a commit's operation id again, with content that differs in one part only.
func (w *writeCheck) reuseOperationID(t authority.Transaction) {
	longer := func(list []byte) []byte {
		return canonical.List(append(slices.Collect(canonical.Elements(list)), []byte(`{"kind":"other"}`))...)
	}
	events, receipts, state := t, t, t
	events.Events, receipts.Receipts = longer(t.Events), longer(t.Receipts)
	members := canonical.MapOf(t.Projection)
	members.SetText("trial", "other")
	state.Projection = members.Spell()
	for i, other := range []authority.Transaction{events, receipts, state} {
		about := "commitAuthority with a used id and " + []string{"other events", "other receipts", "another state"}[i]
		w.expectConflict(about, other, w.lastCommit().Revision, authority.ReasonOperationExists)
	}
	stale := w.commits[len(w.commits)-2].Revision
	w.expectConflict("commitAuthority with a used id, other events and an old revision", events, stale, w.conflictKinds(stale)...)
}

// storeDigits are the part of a revision that belongs to one store or one history.
var storeDigits = regexp.MustCompile(`[0-9a-f]{24,32}`)

func (w *writeCheck) commitOnWrongRevisions(t authority.Transaction) {
	try := func(which string, expected authority.Revision) {
		if expected != w.lastCommit().Revision {
			w.expectConflict("commitAuthority on "+which, t, expected, authority.ReasonRevisionMismatch)
		}
	}
	newest := string(w.lastCommit().Revision)
	try("the revision before the newest", w.commits[len(w.commits)-2].Revision)
	try("an old revision", w.commits[0].Revision)
	try("no revision", "")
	try("another store's revision", authority.Revision(storeDigits.ReplaceAllStringFunc(newest, func(digits string) string { return strings.Repeat("0", len(digits)) })))
	if cursor := ":" + w.lastCommit().Cursor.String(); strings.HasSuffix(newest, cursor) {
		try("a future revision", authority.Revision(strings.TrimSuffix(newest, cursor)+":"+(w.lastCommit().Cursor+1).String()))
	}
}

func (w *writeCheck) expectConflict(about string, t authority.Transaction, expected authority.Revision, kinds ...authority.Reason) {
	s := subject{about: about, cursor: cmp.Or(t.Cursor, w.lastCommit().Cursor+1), operation: t.OperationID}
	w.compareConflict(s, w.call("commitAuthority", requestFor(t, expected)), kinds...)
}

func (w *writeCheck) compareConflict(s subject, answer []byte, kinds ...authority.Reason) {
	kind := authority.Reason(canonical.MapOf(answer).Text("conflict_kind"))
	if !slices.Contains(kinds, kind) {
		kind = kinds[0]
	}
	w.expect(s, answer, append([]member{statusMember("conflict"), textMember("conflict_kind", kind)}, positionMembers("current_", w.lastCommit().Cursor, w.lastCommit().Revision)...)...)
}

func (w *writeCheck) commitInvalidRequests(t authority.Transaction) {
	want := []member{statusMember("failed"), textMember("reason_code", authority.ReasonInvalidCommit)}
	if w.store.GatewayRoot != "" { // the gateway refuses some with a code of its own
		want = want[:1]
	}
	for _, invalid := range [][2]string{{"operation_id", `""`}, {"operation_id", `" padded "`}, {"expected_provider_revision", `""`},
		{"events", `{}`}, {"events", `[1]`}, {"receipts", `null`}, {"receipts", `[[]]`}, {"next_projection", `[]`}} {
		r := requestFor(t, w.lastCommit().Revision)
		r[invalid[0]] = json.RawMessage(invalid[1])
		w.expect(subject{about: "commitAuthority with " + invalid[0] + " " + invalid[1], cursor: w.lastCommit().Cursor + 1}, w.call("commitAuthority", r), want...)
	}
}

// raceTwoWriters has two writers commit on the same revision at once. Exactly one must win.
func (w *writeCheck) raceTwoWriters() {
	const about = "commitAuthority by two writers at once"
	commits := []authority.Transaction{w.nextSyntheticCommit(), w.nextSyntheticCommit()}
	answers := w.callConcurrently(call{Method: "commitAuthority", Args: []any{requestFor(commits[0], w.lastCommit().Revision)}},
		call{Handle: 1, Method: "commitAuthority", Args: []any{requestFor(commits[1], w.lastCommit().Revision)}})
	winner, loser := 0, 1
	if canonical.MapOf(answers[0]).Text("status") != "applied" {
		winner, loser = 1, 0
	}
	w.expectApplied(about, commits[winner], answers[winner])
	w.compareConflict(subject{about: about, cursor: w.lastCommit().Cursor, operation: commits[loser].OperationID}, answers[loser], authority.ReasonRevisionMismatch)
}
