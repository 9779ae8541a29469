//go:build faultinject

package crashtest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// checkProperties checks what must hold after every action, and updates the walk's account of the Goal.
func (w *walk) checkProperties() {
	now := w.checkOneStoreTakesWrites()
	if now == "" {
		w.checkStoreIsLost()
		w.live = ""
		return
	}
	content := w.readStore(now)
	w.checkOwnerChose(content.work)
	if w.live == "" {
		w.checkNoCopyWasOverlooked(content.work)
	}
	w.noteCopiesLeftBehind(now, content.work)
	if now != w.store {
		w.previous = w.store
	}
	w.store, w.live, w.work = now, now, content.work
	if s := w.servers[now]; s != nil {
		s.hadGoal, s.work, s.givenUpBy = true, w.work, nil
	}
	w.checkReceiptsAndEpoch(content)
	if w.played[len(w.played)-1] != "write" {
		w.checkReturnedServersAreReported()
		w.checkStatusIsHealthy()
	}
	w.seen = w.work
	w.owner.seenEpoch = max(w.owner.seenEpoch, content.epoch)
}

// checkOneStoreTakesWrites returns the store to which the owner's agents can write, or "". Any other must refuse
// writes, except a server that was given up.
func (w *walk) checkOneStoreTakesWrites() string {
	now := w.writableStore(w.owner)
	if there := w.writableStore(w.other); there != "" {
		w.t.Fatalf("%s takes writes on the machine that handed the Goal over", there)
	}
	gaveUp := slices.ContainsFunc(w.action.accepted, func(h hold.Hold) bool { return h.Code == "server_lost" })
	for _, s := range w.usedServers() {
		switch {
		case !s.hadGoal || s.name == now || now == "" && s.name == w.store:
		case s.observer().standing() != "open":
			if gaveUp && now != "" && w.owner != w.action.owner { // a hand-back has given up the server that it could not reach
				s.leftBy = nil
			}
			s.givenUpBy = nil
		case s.name == w.store && gaveUp:
			s.givenUpBy = w.owner
		case s.givenUpBy == nil:
			w.t.Fatalf("%s takes a direct host's writes, while the owner's go to %q", s.name, now)
		}
	}
	return now
}

// checkStoreIsLost requires that only a deletion or an outage stops the agents, and that status reports it.
func (w *walk) checkStoreIsLost() {
	s := w.servers[w.store]
	deleted := s == nil && (w.live == "" || w.played[len(w.played)-1] == "delete")
	status := w.status(w.owner)
	if !deleted && (s == nil || s.answers()) {
		w.t.Fatalf("no store takes writes: %s", status)
	}
	if status.Exit == 0 {
		w.t.Fatalf("no store takes writes, and status exits with 0: %s", status)
	}
}

var saysGivenUp = regexp.MustCompile(`gave up|given up|abandoned`)

// checkOwnerChose compares the authority's work with the work before the action, and with what the owner asked for.
func (w *walk) checkOwnerChose(work []string) {
	choices, holds := w.action.choices, w.acceptedLossHolds()
	chosen := slices.ContainsFunc(choices, func(choice []string) bool { return slices.Equal(choice, work) })
	lost, returned := missingFrom(work, w.work), missingFrom(w.work, work)
	admitsLoss := func(h hold.Hold) bool { return !strings.Contains(h.Detail, "their number is unknown") }
	admitsReturn := func(h hold.Hold) bool { return saysGivenUp.MatchString(h.Detail) }
	switch {
	case w.action.mustChoose && !slices.Equal(work, choices[len(choices)-1]):
		w.t.Fatalf("the authority has %v, and the owner chose %v", work, choices[len(choices)-1])
	case !chosen && w.live != "" && !slices.Equal(work, w.work):
		w.t.Fatalf("the authority has %v, want %v", work, w.work)
	case len(lost) > 0 && len(holds) == 0:
		w.t.Fatalf("%v left the authority without a hold", lost)
	case len(missingFrom(work, w.seen)) > 0 && !slices.ContainsFunc(holds, admitsLoss):
		w.t.Fatalf("%v left the authority, and the holds deny it: %v", lost, holds)
	case len(returned) > 0 && !chosen && !slices.ContainsFunc(holds, admitsReturn):
		w.t.Fatalf("%v had been given up, and returned without a hold that says so: %v", returned, holds)
	}
}

// checkNoCopyWasOverlooked requires that a recovery keeps the work that a reachable copy still has, unless an accepted
// hold names that copy.
func (w *walk) checkNoCopyWasOverlooked(work []string) {
	holds := w.acceptedLossHolds()
	for _, s := range w.usedServers() {
		if lost := missingFrom(work, s.work); len(lost) > 0 && s.leftBy == w.owner && s.answers() && !w.hasAcceptedLossOfServerCopy() {
			w.t.Fatalf("%v left the authority although %s has them, and no hold names it: %v", lost, s.name, holds)
		}
	}
	namesStore := slices.ContainsFunc(holds, func(h hold.Hold) bool { return h.Code == "other_commits" })
	if lost := missingFrom(work, w.retired); len(lost) > 0 && !namesStore {
		w.t.Fatalf("%v left the authority although the retired store has them, and no hold names it: %v", lost, holds)
	}
}

func (w *walk) hasAcceptedLossOfServerCopy() bool {
	return slices.ContainsFunc(w.acceptedLossHolds(), func(h hold.Hold) bool { return strings.Contains(h.Detail, "PostgreSQL") })
}

// noteCopiesLeftBehind records which closed copies could replace the authority, which is now and has this work.
func (w *walk) noteCopiesLeftBehind(now string, work []string) {
	moved := now != w.store && w.live != ""
	for _, s := range w.usedServers() {
		if moved && s.name == w.store {
			s.leftBy = w.action.owner
		}
		if s.name == now || len(missingFrom(work, s.work)) > 0 || w.hasAcceptedLossOfServerCopy() {
			s.leftBy = nil
		}
	}
	if moved || !w.canRollBack {
		w.retired = nil
	}
	if moved && w.canRollBack && (w.store == "file" || w.store == "sqlite") {
		w.retired = work
	}
}

// missingFrom returns the wanted ids that have is lacking.
func missingFrom(have, wanted []string) []string {
	return slices.DeleteFunc(slices.Clone(wanted), func(id string) bool { return slices.Contains(have, id) })
}

// checkReceiptsAndEpoch exempts Markdown files, which keep no commits and skip epochs only at their next migration.
func (w *walk) checkReceiptsAndEpoch(content storeContent) {
	for _, id := range missingFrom(content.operations, content.work) {
		if w.live == "legacy" {
			delete(w.hasReceipt, id)
		}
		if w.hasReceipt[id] {
			w.t.Fatalf("the authority has the Todo %s, but not its commit", id)
		}
	}
	if w.live != "legacy" && content.epoch < w.owner.seenEpoch {
		w.t.Fatalf("the lease epoch fell to %d, and this host has seen %d", content.epoch, w.owner.seenEpoch)
	}
}

func (w *walk) checkReturnedServersAreReported() {
	for _, s := range w.usedServers() {
		if !s.hasReturned() {
			continue
		}
		if status := w.status(s.givenUpBy); status.Exit == 0 || status.printed("adopt") == nil {
			w.t.Fatalf("%s is back and open, and status on %s does not print adopt: %s", s.name, s.givenUpBy.name, status)
		}
	}
}

// checkStatusIsHealthy allows one alarm, for a server that has returned. The action may have left the state file to
// a command that it printed. If it was killed, status may print that command.
func (w *walk) checkStatusIsHealthy() {
	status := w.status(w.owner)
	advice := w.action.result
	if w.action.killed {
		advice = status
	}
	if project := advice.printed("project"); status.Exit != 0 && project != nil {
		w.require(w.previewAndExecute(w.owner, project))
		status = w.status(w.owner)
	}
	causesAlarm := func(s *walkServer) bool {
		if s.givenUpBy == w.other {
			return s.answers() && status.Facts.Position == "the server has this Goal from another root"
		}
		return s.hasReturned() && status.ReasonCode == "server_lost"
	}
	if status.Exit != 0 && !slices.ContainsFunc(w.usedServers(), causesAlarm) {
		w.t.Fatalf("status raises a false alarm: %s", status)
	}
}

// checkAdviceIsSafe requires that a refusal prints no command that stops the agents or takes another root's Goal.
func (w *walk) checkAdviceIsSafe(r walkResult) {
	for _, way := range r.Ways {
		if r.Exit != 0 && (e2e.CommandIn(way.Argv) == "freeze" && r.printed("abort") == nil || slices.Contains(way.Argv, "--take-the-lead")) {
			w.t.Fatalf("the refusal prints an unsafe command: %s", r)
		}
	}
}
