package cutover_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// maxRecoveryCommands is the most commands that an operator may need to make any Goal writable again.
const maxRecoveryCommands = 3

// checkInvariants records a violation for each invariant that a state breaks.
func (m *model) checkInvariants(s modelState) {
	diagnosis := m.diagnose(s)
	row := diagnosis.Row()
	advice := m.advise(diagnosis)
	m.rowsReached[row.Name] = true

	if m.hasTwoWritableStores(s) {
		m.addViolation(s, "two stores accept writes")
	}
	for _, name := range []string{storeA, storeB} {
		lost := s.acknowledged &^ s.givenUp &^ s.store(name).commits
		if lost != 0 && m.acceptsWrites(s, name) {
			m.addViolation(s, "%s accepts writes, but lacks the acknowledged commits %04b", name, lost)
		}
	}
	if diagnosis.Exit() == failure.KindDone && m.liveStore(s) == storeNone {
		m.addViolation(s, "status exits 0, but no store accepts writes")
	}
	for _, next := range advice {
		m.checkAdvice(s, diagnosis, next)
	}
	if m.countRecoveryCommands(s, maxRecoveryCommands) > maxRecoveryCommands {
		m.addViolation(s, "%s: the advice does not recover the Goal: %s", row.Name, rig.FormatNextSteps(advice))
	}
}

// checkAdvice checks that a printed command succeeds, ends where it promises, and is documented.
func (m *model) checkAdvice(s modelState, diagnosis states.Position, next states.NextStep) {
	command := next.Do.Command
	if command == "status" && next.Ends == "" {
		return // it promises nothing
	}
	if command == "restore" {
		return // the model has no backups; package e2e follows this step
	}
	startsMigration := isFreezeOrCutover(command) || isFreezeOrCutover(s.manifest.intent)
	if startsMigration && (s.selector != storeA || s.b.fault == faultUnreachable) {
		return // the preview reports these as holds
	}

	row := diagnosis.Row()
	label := row.Name + ": " + rig.FormatNextSteps([]states.NextStep{next})
	after, ok := m.followAdvice(s, next)
	if !ok {
		m.addViolation(s, "%s: the command is refused", label)
		return
	}
	decidesLater := command == request.CommandAdopt && next.Ends == ""
	if kind := m.kind(m.liveStore(after)); kind != next.Ends && !decidesLater {
		m.addViolation(s, "%s: the command ends on %q", label, kind)
	}
	if !strings.Contains(row.Ways, "`"+command+"`") {
		m.addViolation(s, "%s: the table of positions does not mention %s", row.Name, command)
	}
}

// countRecoveryCommands returns how many printed commands it takes to reach a live store. If limit are
// not enough, it returns a greater number.
func (m *model) countRecoveryCommands(s modelState, limit int) int {
	if m.liveStore(s) != storeNone {
		return 0
	}
	if count, ok := m.recoveryCache[s]; ok {
		return count
	}
	fewest := limit + 1
	if limit == 0 {
		return fewest
	}

	for _, next := range m.advise(m.diagnose(s)) {
		if after, ok := m.followAdvice(s, next); ok {
			fewest = min(fewest, 1+m.countRecoveryCommands(after, limit-1))
		}
	}
	if fewest <= limit {
		m.recoveryCache[s] = fewest
	}
	return fewest
}

// followAdvice meets the prerequisite of a printed command, and runs the command.
func (m *model) followAdvice(s modelState, next states.NextStep) (after modelState, ok bool) {
	if next.AfterPrevious {
		if s, ok = m.followAdvice(s, m.advise(m.diagnose(s))[0]); !ok {
			return s, false
		}
	}
	if next.Need != "" {
		s = m.meetPrerequisite(s, next.Need)
	}
	if next.Do.Command == "status" {
		return s, true
	}
	return m.execute(s, next.Do, func(modelState) {})
}

// meetPrerequisite does what an operator would do after reading the text, and nothing more.
func (m *model) meetPrerequisite(s modelState, text string) modelState {
	for _, name := range []string{storeA, storeB} {
		if store := s.store(name); store.fault.isRepairedBy(text, m.kind(name)) {
			store.fault = faultNone
		}
	}
	if strings.HasPrefix(text, "go to the host that owns the Goal") {
		s.owner = ownedByThisRoot
	}
	if strings.Contains(text, "migration folder") {
		s.manifestFault = faultNone
	}
	repairsFiles := strings.Contains(text, "the runtime root's folder authority") ||
		strings.Contains(text, "the store that the selector names")
	if repairsFiles { // printed for a Goal that was never migrated
		s.selector = storeA
		s.a.fault = faultNone
		s.b.fault = faultNone
		if m.a == authority.KindLegacy {
			s.a.fenced = false
		}
	}
	return s
}

func (f modelFault) isRepairedBy(text string, kind authority.Kind) bool {
	putsStoreBack := strings.HasPrefix(text, "put "+kind.Called()+" back")
	switch f {
	case faultDeleted, faultDamaged, faultRewound:
		return putsStoreBack
	case faultDiverged:
		return putsStoreBack || strings.HasPrefix(text, "put back the store whose identity")
	case faultUnreachable:
		return text == "make "+kind.Called()+" reachable"
	case faultObstructed:
		return strings.Contains(text, "move away the file at") || strings.HasSuffix(text, "move it away")
	}
	return false
}

// addViolation records each distinct message once, with its state and the events that led there, newest first.
func (m *model) addViolation(s modelState, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	if m.reported[message] {
		return
	}
	m.reported[message] = true

	lines := []string{message, fmt.Sprintf("in %+v", s)}
	for edge := m.reached[s]; edge.event != ""; edge = m.reached[edge.from] {
		lines = append(lines, "after "+edge.event)
	}
	m.violations = append(m.violations, strings.Join(lines, "\n    "))
}

func (m *model) assertNoViolations(t *testing.T) {
	t.Helper()
	for _, violation := range m.violations {
		t.Errorf("%s: %s", m.modelPair, violation)
	}
}
