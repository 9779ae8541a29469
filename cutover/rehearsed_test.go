package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// rehearsed is a rehearsal of what the rig's Goal is about to do.
func rehearsed(r *rig, target authority.Kind) *hold.Rehearsed {
	r.Helper()
	made := fixture.ExpectedGoal(r.T, "goal-file-v1")
	return &hold.Rehearsed{Digest: authority.DigestOf([]byte("result")), Passed: true, FinishedAt: time.Now().Add(-time.Hour), Program: r.flow.Program,
		GoalID: goal, Kind: authority.KindFile, Identity: authority.Identity(made.StoreIdentity), Cursor: authority.Cursor(r.rows), Revision: authority.Revision(made.Receipts[r.rows-1].ProviderRevision),
		Targets: []authority.Kind{target}}
}

// Each mismatch between the rehearsal and this promotion blocks cutover and promote, with a hold
// that cannot be accepted.
func TestOutdatedRehearsals_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	ways := map[string]func(*hold.Rehearsed){
		"not_passed":      func(g *hold.Rehearsed) { g.Passed = false },
		"another_goal":    func(g *hold.Rehearsed) { g.GoalID = "another" },
		"another_source":  func(g *hold.Rehearsed) { g.Identity = "file:00000000000000000000000000000000" },
		"another_target":  func(g *hold.Rehearsed) { g.Targets = []authority.Kind{authority.KindPostgreSQL} },
		"another_program": func(g *hold.Rehearsed) { g.Program = "loopx-migrate v0.0.0" },
		"too_old":         func(g *hold.Rehearsed) { g.FinishedAt = time.Now().Add(-25 * time.Hour) },
		"not_yet":         func(g *hold.Rehearsed) { g.FinishedAt = time.Now().Add(time.Hour) },
		"another_history": func(g *hold.Rehearsed) { g.Revision = "file:231:000000000000000000000000" },
	}
	r := newRig(t, "goal-file-v1")
	r.flow.Program = "loopx-migrate v1.0.0"
	held := func(request cutover.Request, way string) {
		t.Helper()
		_, err := r.tryRun(request)
		refusal := hold.AsRefusal(err)
		if refusal.Reason != hold.RehearsalOutdated || len(refusal.Holds) != 1 || refusal.Holds[0].Record != way || refusal.Holds[0].Acceptable {
			t.Errorf("%s of %s: %v %+v", request.Command, way, err, refusal.Holds)
		}
	}
	for way, spoil := range ways {
		given := rehearsed(r, authority.KindSQLite)
		spoil(given)
		held(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}, MaxStall: time.Minute,
			Demand: hold.Demand{Rehearsed: given}}, way)
	}
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}})
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	for way, spoil := range ways {
		given := rehearsed(r, authority.KindSQLite)
		spoil(given)
		held(cutover.Request{Command: cutover.CommandPromote, Demand: hold.Demand{Rehearsed: given}}, way)
	}
	required := cutover.Request{Command: cutover.CommandPromote, Demand: hold.Demand{Required: true}}
	r.requireRefusal(required, hold.KindRefused, hold.RehearsalMissing)
	old := rehearsed(r, authority.KindSQLite)
	old.FinishedAt = time.Now().Add(-25 * time.Hour)
	r.run(cutover.Request{Command: cutover.CommandPromote, Demand: hold.Demand{Rehearsed: old, Required: true, MaxAge: 26 * time.Hour}})
	r.requireAuthority(authority.KindSQLite)
}

// A source that went on since is the one that was rehearsed. Into a server a rehearsal is
// asked for without a word.
func TestARehearsedCutover_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.appendCommits(authority.KindFile, "since", 2)
	request := requestToServer(r, cutover.CommandCutover)
	request.MaxStall, request.Accept = time.Minute, request.Accept[:1]
	r.requireRefusal(request, hold.KindRefused, hold.RehearsalMissing)
	given := rehearsed(r, authority.KindPostgreSQL)
	request.Demand.Rehearsed = given
	r.run(request)
	r.requireAuthority(authority.KindPostgreSQL)
	snap, err := r.flow.Folder.Load()
	if err != nil {
		t.Fatal(err)
	}
	if steps := snap.Manifest.Steps; steps[len(steps)-1].Evidence["rehearsal"] != given.Digest.String() {
		t.Errorf("the record does not name the rehearsal: %v", steps[len(steps)-1].Evidence)
	}
}

// Who moves a Goal with a long history names a qualification, or accepts that there is none.
func TestLongHistoriesAskForAQualification_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	journal := filepath.Dir(r.flow.Place.Journal())
	if err := errors.Join(os.RemoveAll(journal), os.Mkdir(journal, 0o700)); err != nil {
		t.Fatal(err)
	}
	fixture.FileV0(t, journal, goal, fixture.History(1, hold.LongHistory, 1, 0))
	r.requireRefusal(cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}}, hold.KindRefused, hold.QualificationMissing)
}

// What is wrong with a qualification can be accepted, and both are on record.
func TestAcceptedQualification(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	slow := &hold.Qualified{Digest: authority.DigestOf([]byte("ledger")), Kind: authority.KindSQLite, Here: true, Measured: true, Exceeded: true}
	request := cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}, MaxStall: time.Minute, Demand: hold.Demand{Qualified: slow}}
	r.requireRefusal(request, hold.KindRefused, hold.QualificationUnsuitable)
	request.Accept = []manifest.Accepted{{Hold: hold.QualificationUnsuitable, Record: "budget_exceeded", Owner: "ops", Reason: "it is a test"}}
	r.run(request)
	snap, err := r.flow.Folder.Load()
	if err != nil {
		t.Fatal(err)
	}
	if steps := snap.Manifest.Steps; steps[len(steps)-1].Evidence["qualification"] != slow.Digest.String() {
		t.Errorf("the record does not name the qualification: %v", steps[len(steps)-1].Evidence)
	}
}
