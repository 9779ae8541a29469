package cutover_test

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// After a restore of either side, the runtime root of any state can meet the server of any other. The
// model has no epochs, so the result holds even where the server's epoch does not reveal the restore.
func TestModelLeavesOneWritableStoreAfterAnyRestore(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, pair := range []modelPair{pairJournalToServer, pairServerToSQLite} {
		t.Run(pair.String(), func(t *testing.T) {
			states := pair.combineRootsWithServers()
			t.Logf("%d restored states", len(states))

			m := newModel(pair)
			for s := range states {
				if s.manifest.exists() { // the model finds the server through the manifest
					m.checkRestoredState(s)
				}
			}

			m.assertNoViolations(t)
		})
	}
}

// combineRootsWithServers pairs each runtime root with each server that commands, kills and writes can produce.
func (p modelPair) combineRootsWithServers() map[modelState]bool {
	name := storeB
	if p.isServer(storeA) {
		name = storeA
	}
	start := initialModelState()
	start.faultInjected = true // the restore is the only fault

	m := newModel(p)
	servers := map[modelStore]bool{}
	m.explore(start, func(s modelState) { servers[*s.store(name)] = true })

	combined := map[modelState]bool{}
	for s := range m.reached {
		for server := range servers {
			*s.store(name) = server
			combined[s] = true
		}
	}
	return combined
}

// checkRestoredState allows two writable stores, if status reports them and its advice leaves at most one.
func (m *model) checkRestoredState(s modelState) {
	diagnosis := m.diagnose(s)
	row := diagnosis.Row().Name
	if m.hasTwoWritableStores(s) && diagnosis.Exit() == failure.KindDone {
		m.addViolation(s, "%s: status exits 0, but two stores accept writes", row)
	}

	for _, next := range m.advise(diagnosis) {
		after, ok := m.followAdvice(s, next)
		if !ok || next.Need != "" {
			continue
		}
		if m.hasTwoWritableStores(after) {
			m.addViolation(s, "%s: two stores accept writes after %s", row, next.Do.Command)
		}
		live := after.store(m.liveStore(after))
		keepsEveryCommit := live != nil && live.commits == s.a.commits|s.b.commits
		if next.Do.Command == request.CommandAdopt && !keepsEveryCommit {
			m.addViolation(s, "%s: adopt does not continue with the longer history", row)
		}
	}
}
