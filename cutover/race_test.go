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
	hosts[0].onServer()
	hosts[1].flow.Server = hosts[0].flow.Server
	hosts[1].commits(authority.KindFile, "of-the-other", 1)
	errs := make([]error, len(hosts))
	var racing sync.WaitGroup
	for i, r := range hosts {
		request := toServer(r, cutover.CommandCutover)
		request.MaxStall = time.Minute
		racing.Go(func() { _, errs[i] = r.try(request) })
	}
	racing.Wait()
	if (errs[0] == nil) == (errs[1] == nil) {
		t.Fatalf("not one of them won: %v; %v", errs[0], errs[1])
	}
	winner, loser := hosts[0], hosts[1]
	if errs[0] != nil {
		winner, loser = loser, winner
	}
	winner.leavesAlone(func() {
		_, err := loser.try(cutover.Request{Command: cutover.CommandAbort})
		t.Logf("%v; abort: %v", errs, err)
		loser.authority(authority.KindFile)
		loser.commits(authority.KindFile, "goes-on", 1)
	})
	winner.commits(authority.KindPostgreSQL, "live", 1)
	winner.do(onlyRollback())
	winner.authority(authority.KindFile)
}
