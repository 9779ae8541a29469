package cutover_test

import (
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
)

// Two hosts have a Goal of one name, each its own, and take it to one tenant at the same time, under one operation id. One wins. The
// other one keeps its Goal where it was, and whatever it does then leaves the winner's alone.
func TestTwoHostsRaceForOneTenant(t *testing.T) {
	t.Parallel()
	hosts := []*rig{newRig(t, "goal-file-v1"), newRig(t, "goal-file-v1")}
	hosts[0].addServer()
	hosts[1].flow.Server = hosts[0].flow.Server
	hosts[1].appendCommits(authority.KindFile, "of-the-other", 1)
	errs := make([]error, len(hosts))
	var racing sync.WaitGroup
	for i, r := range hosts {
		request := requestToServer(r, cutover.CommandCutover)
		request.MaxStall = time.Minute
		racing.Go(func() { _, errs[i] = r.tryRun(request) })
	}
	racing.Wait()
	if (errs[0] == nil) == (errs[1] == nil) {
		t.Fatalf("not one of them won: %v; %v", errs[0], errs[1])
	}
	winner, loser := hosts[0], hosts[1]
	if errs[0] != nil {
		winner, loser = loser, winner
	}
	winner.assertServerUnchangedBy(func() {
		_, err := loser.tryRun(cutover.Request{Command: cutover.CommandAbort})
		t.Logf("%v; abort: %v", errs, err)
		loser.requireAuthority(authority.KindFile)
		loser.appendCommits(authority.KindFile, "goes-on", 1)
	})
	winner.appendCommits(authority.KindPostgreSQL, "live", 1)
	winner.run(rollbackRequest())
	winner.requireAuthority(authority.KindFile)
}
