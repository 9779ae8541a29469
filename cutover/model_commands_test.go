package cutover_test

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// run runs a command through its last step. It passes every intermediate world to show, since a
// process may be killed there.
func (m *model) run(w world, command string, show func(world)) (world, bool) {
	stop := cutover.StepSettled
	for _, s := range commandEnds {
		if s.command == command {
			stop = s.after
		}
	}
	for range 3 * len(m.line) {
		k := walker{model: m, w: &w, command: command}
		if w.incident() && !k.turning() {
			return w, false
		}
		next := ""
		for _, s := range m.line {
			if (walkedBack(s) || !k.turning()) && !k.done(s.Name) {
				next = s.Name
				break
			}
			if s.Name == stop {
				w.book.intent = ""
				show(w)
				return w, true
			}
		}
		before := w
		if next == "" || !k.do(next) {
			return before, false
		}
		show(w)
		if next == cutover.StepSettled && w.book.intent == "" {
			return w, true
		}
	}
	return w, false
}

// give gives a command, as an operator does. What it may begin from is what the commands of the
// flow say of themselves.
func (m *model) give(w world, r cutover.Request, show func(world)) (world, bool) {
	b := w.book
	open := b.phase == manifest.PhasePlanned || b.phase == ""
	frozen := b.phase == manifest.PhaseFrozen || b.phase == manifest.PhaseImported ||
		b.phase == manifest.PhaseVerified
	ready := w.bookHarm == whole && b.intent == ""
	accepts := func(hold string) bool {
		return slices.ContainsFunc(r.Accept, func(a manifest.Accepted) bool { return a.Hold == hold })
	}
	switch {
	case r.Command == cutover.CommandAdopt && w.lead == "" && !r.Detach:
		return m.reconcile(w), true
	case r.Command == cutover.CommandAdopt:
		able := w.lead != "another" && r.Detach || w.lead == "nobody"
		w.lead = map[bool]string{true: "another"}[r.Detach]
		return w, able
	case w.lead != "": // refused, and told which root is the owner
		return w, false
	}
	switch r.Command {
	case cutover.CommandResume:
		switch {
		case w.bookHarm != whole || b.intent == "" || w.selector == "back" && !b.back:
			return m.mend(w, show)
		case m.yields(&w), m.reopens(&w):
			show(w)
			return w, true
		case b.intent == cutover.CommandCutover && frozen && w.selector == "A" && w.b.where != position.WhereHome:
			return m.run(w, cutover.CommandAbort, show) // it died while it took itself back
		}
		return m.run(w, b.intent, show)
	case cutover.CommandAbort:
		return m.abort(w, r.WithoutRecord, accepts("commits_lost"), show)
	case cutover.CommandFreeze, cutover.CommandCutover:
		closed := b.phase == manifest.PhaseAborted || b.phase == manifest.PhaseRolledBack
		if closed && w.bookHarm == whole || w.bookHarm == gone {
			w.book, w.backup, w.bookHarm = book{}, book{}, whole // another migration begins
			w.b = shop{where: position.WhereNowhere, harm: w.b.harm}
			ready, open = true, true
		}
		if ready && open && m.taking(w) == "A" && w.selector == "A" && w.b.harm != doubled {
			return m.run(w, r.Command, show)
		}
	case cutover.CommandImport:
		if ready && open && m.pair.takes(w, "A") {
			w.b = shop{where: position.WhereStaged, rows: w.a.rows, fence: m.pair.servedB, harm: w.b.harm}
			w.book.phase, w.book.copied, w.book.boundB = manifest.PhasePlanned, true, w.a.rows
			show(w)
			return w, w.b.harm == whole
		}
		if ready && frozen && w.selector == "frozen" {
			w.book.phase = manifest.PhaseFrozen // whatever was compared, it is copied anew
			return m.run(w, r.Command, show)
		}
	case cutover.CommandCompare:
		if ready && (b.phase == manifest.PhaseImported || b.phase == manifest.PhaseVerified) {
			return m.run(w, r.Command, show)
		}
	case cutover.CommandPromote:
		if ready && b.phase == manifest.PhaseVerified && w.b.harm == whole && w.a.rows == b.boundA {
			return m.run(w, r.Command, show)
		}
	case cutover.CommandRollback:
		return m.rollback(w, accepts, show)
	}
	return w, false
}

// rollback begins a rollback. A loss has to be accepted by name.
func (m *model) rollback(w world, accepts func(string) bool, show func(world)) (world, bool) {
	b := w.book
	if w.bookHarm != whole || b.intent != "" || b.phase != manifest.PhasePromoted || !b.settled ||
		w.selector != "B" {
		return w, false
	}
	if w.a.harm != whole || w.a.rows != b.boundA {
		if !accepts("retired_store_written") {
			return w, false
		}
		w.excused |= w.a.rows &^ w.b.rows
		w.a.harm, w.a.rows = whole, b.boundA // what was there is set aside, and A is built anew
	}
	if w.b.harm != whole {
		if !accepts("target_rewound") {
			return w, false
		}
		left := map[harm]commits{short: oldest, gone: b.boundA}[w.b.harm] | b.boundA
		w.excused |= w.b.rows &^ left
		w.b.harm, w.b.rows, w.b.where = whole, left, position.WhereHome
	}
	return m.run(w, cutover.CommandRollback, show)
}

// abort undoes a migration or a rollback, or removes what a migration left.
func (m *model) abort(w world, withoutRecord, accepted bool, show func(world)) (world, bool) {
	b := w.book
	if w.selector == "back" && !b.back { // the record is from before that
		w.book.back, b.back, w.book.phase = true, true, manifest.PhasePromoted
	}
	live := m.taking(w)
	open := b.back && b.phase != manifest.PhaseRolledBack || b.intent != "" ||
		b.phase != "" && b.phase != manifest.PhaseAborted && b.phase != manifest.PhaseRolledBack && !b.settled
	switch {
	case w.bookHarm != whole || b.phase == "":
		return m.clear(w, withoutRecord, show)
	case live == "third":
		w.book = book{phase: manifest.PhaseAborted, fenced: true}
		show(w)
		return w, true
	case b.intent == cutover.CommandAbort, !open:
		return w, false
	case live == "B" && !b.back && b.intent != cutover.CommandRollback: // published already
		return w, false
	case !b.fenced && w.selector != "frozen": // nothing was frozen, so the authority does not change
		w.book, w.b.where = book{phase: manifest.PhaseAborted}, position.WhereAside
		show(w)
		return w, true
	case !accepted && m.losses(w) != 0, m.openAndAway(w):
		return w, false
	case b.back && w.selector == "A" && w.a.where == position.WhereHome && w.a.harm == whole &&
		w.b.where != position.WhereHome: // A is published
		return w, false
	}
	if m.losses(w) != 0 {
		w.book.accepted = w.b.rows
		if b.back || b.intent == cutover.CommandRollback {
			w.book.accepted = w.a.rows
		}
	}
	w.excused |= m.losses(w)
	return m.run(w, cutover.CommandAbort, show)
}

// openAndAway reports whether a store that was opened cannot be fenced again.
func (m *model) openAndAway(w world) bool {
	opened := func(s shop) bool { return s.harm == away && s.where == position.WhereHome && !s.fence }
	return opened(w.a) && (w.book.back || w.book.intent == cutover.CommandRollback) ||
		opened(w.b) && !w.book.back
}

// yields closes the manifest if the old store is the authority although it was fenced: a person has
// selected it by hand, and it stays the authority.
func (m *model) yields(w *world) bool {
	k := walker{model: m, w: w, command: w.book.intent}
	old, entering, name := k.leg()
	closed := k.turning() || k.reached(manifest.PhaseFrozen, manifest.PhaseTargetFenced)
	live := m.taking(*w)
	if !closed || live == "" || live == name || live == "third" || entering.rows&^old.rows != 0 {
		return false
	}
	w.settle(live)
	return true
}

// reopens ends an abort that found commits on the store it was to take out of use: that store is
// opened again, with all of them.
func (m *model) reopens(w *world) bool {
	if w.book.intent != cutover.CommandAbort || m.losses(*w) == 0 {
		return false
	}
	end, s := "B", &w.b
	if w.book.back {
		end, s = "A", &w.a
	}
	w.settle(end)
	w.selector, s.fence = end, false
	return true
}

// settle closes the record in favour of a store.
func (w *world) settle(live string) {
	b := &w.book
	if live == "B" {
		*b = book{
			phase:    manifest.PhasePromoted,
			fenced:   true,
			promoted: true,
			settled:  true,
			boundA:   w.a.rows,
			boundB:   w.b.rows,
		}
		return
	}
	*b = book{phase: manifest.PhaseAborted, fenced: b.fenced, boundA: b.boundA, boundB: b.boundB}
}

// losses are the commits that only the store has which an abort takes out of use.
func (m *model) losses(w world) commits {
	if w.book.back || w.book.intent == cutover.CommandRollback {
		return w.a.rows &^ w.b.rows &^ w.excused
	}
	return w.b.rows &^ w.a.rows &^ w.excused
}

// clear is abort without a record: it lifts a fence that was left, and gives a frozen Goal to the
// store from before, if that store is the authority then.
func (m *model) clear(w world, withoutRecord bool, show func(world)) (world, bool) {
	frozen := w.selector == "frozen" || w.selector == "back"
	if frozen {
		w.selector = map[string]string{"frozen": "A", "back": "B"}[w.selector]
	}
	s := map[string]*shop{"A": &w.a, "B": &w.b}[m.pair.authority(w)]
	if s == nil || s.harm != whole || frozen != withoutRecord || w.bookHarm == damaged && !frozen {
		return w, false
	}
	s.fence, w.bookHarm, w.book = false, whole, book{}
	show(w)
	return w, true
}

// mend is resume without an interrupted command: the manifest and the selector follow the store
// that has every commit.
func (m *model) mend(w world, show func(world)) (world, bool) {
	b := &w.book
	onB := b.phase == manifest.PhasePromoted && b.settled
	closed := b.phase == manifest.PhaseAborted || b.phase == manifest.PhaseRolledBack
	live := m.taking(w)
	switch {
	case w.bookHarm != whole || b.phase == "" || live == "third":
		return w, false
	case live == "A" && onB:
		w.settle("A")
	case live == "B" && !onB:
		w.settle("B")
		w.b.fence = false
	case onB && w.selector != "back" && w.b.harm == whole && w.b.where == position.WhereHome:
		w.selector, w.b.fence = "B", false
	case closed && b.fenced && w.a.harm == whole && w.a.where == position.WhereHome:
		w.selector, w.a.fence = "A", false
	case w.selector == "back" && w.b.harm == whole: // a rollback was begun, and the manifest predates it
		w.selector, w.b.where, w.b.fence = "B", position.WhereHome, false
		if w.a.where == position.WhereHome {
			w.a.where, w.a.rows = position.WhereAside, b.boundA
		}
		*b = book{phase: manifest.PhasePromoted, fenced: true, promoted: true, settled: true, boundA: b.boundA, boundB: b.boundB}
	case w.selector == "frozen" && !b.fenced && w.a.harm == whole:
		w.selector, w.a.where, w.a.fence = "A", position.WhereHome, false
	default:
		return w, false
	}
	show(w)
	return w, true
}
