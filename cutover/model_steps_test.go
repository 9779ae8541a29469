package cutover_test

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// walker runs one command in a world, step by step.
type walker struct {
	*model
	w       *world
	command string
}

// turning and back say in which direction the command runs; see walkedBack.
func (k walker) turning() bool { return k.command == cutover.CommandAbort }
func (k walker) back() bool    { return k.w.book.back || k.command == cutover.CommandRollback }

// leg returns the old store, the new one, and the selector's content when it names the new one.
func (k walker) leg() (old, entering *shop, name string) {
	if k.back() == k.turning() {
		return &k.w.a, &k.w.b, "B"
	}
	return &k.w.b, &k.w.a, "A"
}

// reached reports whether the manifest has reached the given phase of this direction.
func (k walker) reached(forward, back manifest.Phase) bool {
	order := []manifest.Phase{
		manifest.PhasePlanned,
		manifest.PhaseFrozen,
		manifest.PhaseImported,
		manifest.PhaseVerified,
		manifest.PhasePromoted,
	}
	least := forward
	if k.back() {
		order = []manifest.Phase{
			manifest.PhasePromoted,
			manifest.PhaseTargetFenced,
			manifest.PhaseExported,
			manifest.PhaseRolledBack,
		}
		least = back
	}
	return slices.Index(order, k.w.book.phase) >= slices.Index(order, least)
}

func (k walker) fenced(s *shop) bool {
	return s.fence || s == &k.w.a && !k.pair.fenceA || s == &k.w.b && !k.pair.fenceB
}

// stays reports whether a store is retired without being moved.
func (k walker) stays(s *shop) bool {
	return s == &k.w.a && (k.pair.servedA || k.pair.a == "legacy")
}

// done reports whether a step has been done already, from what is there alone.
func (k walker) done(step string) bool {
	old, entering, name := k.leg()
	b := k.w.book
	kept := k.stays(old) && k.fenced(old) ||
		k.turning() && old.harm == away && old.fence // it is fenced, and stays where it is
	live := k.taking(
		*k.w,
	) == name // a journal may be the authority without a selector
	published := entering.where == position.WhereHome &&
		(live || k.w.selector == name && (kept || old.where != position.WhereHome))
	closes := k.command == cutover.CommandFreeze || k.command == cutover.CommandCutover
	switch step {
	case cutover.StepRecorded:
		return b.intent == k.command && (!closes || b.fenced) && (!k.back() || k.turning() || b.back)
	case cutover.StepFrozen:
		return published || k.w.selector == "frozen" || k.w.selector == "back"
	case cutover.StepFenced:
		return published || k.fenced(old) || k.turning() && (old.where != position.WhereHome || old.harm == gone)
	case cutover.StepBound:
		return published || !k.turning() && k.reached(manifest.PhaseFrozen, manifest.PhaseTargetFenced) ||
			k.turning() && old.rows&^entering.rows&^k.w.excused == 0
	case cutover.StepLoaded:
		return published || k.reached(manifest.PhaseImported, manifest.PhaseExported) ||
			k.back() && b.rebuilt
	case cutover.StepProved:
		return published || k.reached(manifest.PhaseVerified, manifest.PhaseExported)
	case cutover.StepEntered:
		return entering.where == position.WhereHome && entering.harm == whole
	case cutover.StepLeft:
		return kept || old.where != position.WhereHome && old.where != position.WhereStaged
	case cutover.StepSelected:
		return k.w.selector == name
	case cutover.StepOpened:
		return !entering.fence
	}
	return b.intent == ""
}

// do does a step. It reports whether that was possible; nothing is changed if not.
func (k walker) do(step string) bool {
	old, entering, name := k.leg()
	switch step {
	case cutover.StepRecorded:
		k.recorded()
	case cutover.StepFrozen:
		return k.freeze()
	case cutover.StepFenced:
		old.fence = old.harm != gone && old.harm != away
		return old.fence
	case cutover.StepBound:
		return k.bind(old)
	case cutover.StepLoaded:
		return k.load(old, entering)
	case cutover.StepProved:
		k.w.book.phase = manifest.PhaseVerified
		if k.back() {
			k.w.book.phase = manifest.PhaseExported
		}
		return k.sound(entering) && entering.rows&old.rows == old.rows
	case cutover.StepEntered:
		ok := entering.harm == whole && entering.where != position.WhereNowhere
		entering.where = position.WhereHome
		return ok
	case cutover.StepLeft:
		return k.leave(old)
	case cutover.StepSelected:
		frozen, live := k.w.selector == "frozen" || k.w.selector == "back", k.taking(*k.w) == name
		k.w.selector = name
		return k.turning() || live || frozen && old.rows == k.bound() // both are read back first
	case cutover.StepOpened:
		entering.fence = false
		return entering.harm != away
	case cutover.StepSettled:
		return k.settle(old, entering)
	}
	return true
}

func (k walker) sound(s *shop) bool { return s.harm == whole || s.harm == doubled }

func (k walker) recorded() {
	b := &k.w.book
	if b.phase == "" {
		b.phase = manifest.PhasePlanned
	}
	b.intent = k.command
	// A frozen selector tells an older record what stood there before.
	b.fenced = b.fenced || k.w.selector == "frozen" || k.command == cutover.CommandFreeze ||
		k.command == cutover.CommandCutover
	b.back = b.back || k.command == cutover.CommandRollback
}

// freeze publishes the frozen selector over that of the store that is live.
func (k walker) freeze() bool {
	before, nobody := k.w.selector, k.taking(*k.w) == ""
	k.w.selector = "frozen"
	live := "A"
	if k.back() {
		k.w.selector, live = "back", "B"
	}
	old, _, name := k.leg()
	if !k.turning() && (k.w.book.promoted && !k.back() || k.w.book.restored) {
		k.w.selector = name // it was published, and a frozen selector would say that it was found wrong
		return nobody || k.taking(*k.w) == name
	}
	lost := k.reached(
		manifest.PhaseFrozen,
		manifest.PhaseTargetFenced,
	) // then the pinned commit may not be the last
	switch {
	case k.turning():
		return before != "third"
	case lost: // both stores have to stand as recorded
		return nobody && old.rows == k.bound()
	}
	return before == live
}

// bind takes the old store's end down.
func (k walker) bind(old *shop) bool {
	b := &k.w.book
	switch {
	case k.turning():
		return false // commits arrived whose loss was not accepted
	case k.back():
		b.boundBack, b.phase = old.rows, manifest.PhaseTargetFenced
	default:
		b.boundA, b.phase = old.rows, manifest.PhaseFrozen
	}
	return k.sound(old)
}

// bound returns the commits that the old store had when its last commit was recorded.
func (k walker) bound() commits {
	if k.back() {
		return k.w.book.boundBack
	}
	return k.w.book.boundA
}

// load copies all commits of the old store to the new one, if they are those that were pinned.
func (k walker) load(old, entering *shop) bool {
	b := &k.w.book
	if k.back() {
		b.rebuilt = true
		if !k.stays(entering) {
			entering.where = position.WhereStaged
		}
	} else {
		b.phase, b.boundB = manifest.PhaseImported, old.rows
		entering.where, entering.fence = position.WhereStaged, k.pair.servedB
	}
	ok := k.sound(old) && old.rows == k.bound() && entering.harm != away
	if entering.harm != doubled { // a candidate that is no longer itself is set aside
		entering.harm = whole
	}
	entering.rows = old.rows
	return ok
}

// leave takes the old store out of LoopX's place. A copy that was to be A again is set aside, and
// the retired one is as it was.
func (k walker) leave(old *shop) bool {
	ok := old.harm != away
	switch {
	case k.stays(old):
		old.fence = true
	default:
		old.where = position.WhereAside
	}
	return ok
}

// incident reports whether a store was published and the Goal frozen again.
func (w world) incident() bool {
	b := w.book
	return w.selector == "frozen" && b.promoted && !b.settled ||
		w.selector == "back" && b.restored && b.phase != manifest.PhaseRolledBack
}

// settle records the publication, reads both stores, and closes the record.
func (k walker) settle(old, entering *shop) bool {
	b := &k.w.book
	switch {
	case k.turning() && k.back():
		if k.pair.servedA { // rows are never removed from a history: they are B's, and are pinned now
			b.boundA = old.rows
		}
		old.rows = b.boundA
		*b = book{
			phase:    manifest.PhasePromoted,
			fenced:   true,
			promoted: true,
			settled:  true,
			boundA:   b.boundA,
			boundB:   b.boundB,
		}
	case k.turning():
		*b = book{phase: manifest.PhaseAborted, fenced: b.fenced, boundA: b.boundA, boundB: b.boundB}
	case k.back() && !b.restored:
		b.restored = true
	case !k.back() && !b.promoted:
		b.promoted, b.phase = true, manifest.PhasePromoted
	case entering.harm == away:
		return false
	case !k.sound(entering): // an incident: frozen again, and no further
		k.w.selector = map[bool]string{false: "frozen", true: "back"}[k.back()]
		entering.fence = entering == &k.w.a && k.pair.fenceA || entering == &k.w.b && k.pair.fenceB
	case k.back():
		b.phase, b.intent = manifest.PhaseRolledBack, ""
	default:
		b.settled, b.intent = true, ""
	}
	return true
}

// walkedBack reports whether a step is part of an undo. Copying and comparing are not repeated,
// since the store that becomes the authority again has every commit.
func walkedBack(s cutover.Step) bool {
	return s.Name != cutover.StepLoaded && s.Name != cutover.StepProved
}
