//go:build interop && linux

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const seenFileOfShop = "~/.loopx/authority-transition/loopx-migrate/*/seen.json"

func skipUnlessLongRun(t *testing.T) {
	if !fixture.Long() {
		t.Skip("set LOOPX_MIGRATE_LONG=1")
	}
	t.Parallel()
}

func TestGuardRefusesNoAgentBesideStatusAndMoves_Slow(t *testing.T) {
	skipUnlessLongRun(t)
	c := newCustomer(t)
	c.setUpServer(c.url(c.startPgBouncer(), "")).Sh(scriptedCutover)
	direct := c.operatorAt(c.db.Port())
	c.connectSecondHost()
	// LoopX's own lock may time out on a busy machine, so only the guard's refusal counts.
	const loop = `for i in $(seq %[1]d000 %[1]d200); do [ -e ~/stop ] && break
		if said=$(loopx todo add --goal-id shop --role agent --text "Order $i" 2>&1)
		then echo "Order $i"; else echo "$said" >&2; fi; sleep 2; done`
	var agents []*clitest.Process
	for i := range 4 {
		agents = append(agents, c.Start("sh", "-c", fmt.Sprintf(loop, i+1)))
	}

	for _, agent := range agents {
		agent.AwaitText("Order")
		direct.Sh("loopx-migrate status --no-loopx-check")
	}
	direct.Sh(onSecondHost + execAsAgents + agentWrite())
	for _, move := range []string{"cutover --to sqlite --max-stall 5m", "rollback"} {
		direct.Sh("loopx-migrate " + move + " --yes --no-loopx-check --lock-timeout 1m")
	}
	c.Sh("touch ~/stop")

	for _, agent := range agents {
		agent.Wait()
		assert.NotContains(t, agent.Stderr(), "lacks commits")
		assert.Subset(t, c.listOrders(), strings.Split(strings.TrimSpace(agent.Stdout()), "\n"))
	}
	direct.Sh(onSecondHost + execAsAgents + agentWrite())
	c.Sh(agentWrite() + " && loopx-migrate status")
}

func TestGuardTellsATestDumpFromAnotherRoute_Slow(t *testing.T) {
	skipUnlessLongRun(t)
	c := newCustomerInFormat(t, "v1")
	c.cutConnections()
	dump, drop := c.db.Copy(t)
	t.Cleanup(drop)
	inDump := c.shellOf(c.agentsRole, urlOf(c.agentsRole, c.db.Port(), dump.Name))
	writeUnderExec := func() string { return "loopx-migrate exec -- " + agentWrite() }
	c.Sh(agentWrite())
	seen := c.Sh("cat " + seenFileOfShop)

	inDump.Sh(writeUnderExec() + " && " + writeUnderExec())
	require.Equal(t, seen, c.Sh("cat "+seenFileOfShop), "a commit in the dump was recorded")

	c.shellOf(c.agentsRole, c.url(new(pgtest.Network).Start(t, c.db.Cluster), "")).Sh(writeUnderExec())
	assert.NotEqual(t, seen, c.Sh("cat "+seenFileOfShop), "a commit by another route was not recorded")
	c.Sh(agentWrite() + " && loopx-migrate status --strict")
}

func TestGuardRefusesNoAgentWithAReadOnlyFolder_Slow(t *testing.T) {
	skipUnlessLongRun(t)
	if err := clitest.Local(t).Command("unshare", "--map-root-user", "--mount", "true").Run(); err != nil {
		t.Skipf("no mount namespace: %v", err)
	}
	c := newCustomerInFormat(t, "v0")
	seen := c.Sh("cat " + seenFileOfShop)
	const protect = `folder=~/.loopx/authority-transition/loopx-migrate && mount --bind -o ro "$folder" "$folder" && `

	for range 2 {
		c.Run("unshare", "--map-root-user", "--mount", "sh", "-c", protect+"loopx-migrate exec -- "+agentWrite()).OK(t)
	}

	assert.Equal(t, seen, c.Sh("cat "+seenFileOfShop), "the folder was writable")
}

func TestGuardRefusesNoAgentAfterASwitchover_Slow(t *testing.T) {
	skipUnlessLongRun(t)
	c := newCustomerInFormat(t, "v1")
	next := c.db.Standby(t)
	defer c.db.WaitForNobody(t) // after a failure, DROP DATABASE would wait for the removed standby
	either := fmt.Sprintf("postgres://ROLE@127.0.0.1:%d,127.0.0.1:%d/%s", c.db.Port(), next.Port(), c.db.Name)
	primary := either + "?target_session_attrs=read-write"
	operatorURL := urlAs(c.operatorRole, primary)
	c.withPasswordOf(c.operatorRole).Sh("loopx-migrate adopt --all --yes --postgres '" + operatorURL + "'")
	c.Sh(c.hookCommand(either + "?target_session_attrs=any"))
	c.Sh(agentWrite())

	c.whileServerIsDown(t, "touch data/standby.signal")
	defer c.db.Promote(t) // so that its database can be dropped
	next.Promote(t)

	c.Shell(agentWrite()).Want(t, 1).WantAbsent(t, "lacks commits")
	c.shellOf(c.operatorRole, primary).Expect("loopx-migrate status --strict", 6, "through the hook's URL")
	c.Sh(c.hookCommand(primary))
	c.restartLoopX()
	c.Sh(agentWrite() + " && loopx-migrate status --strict")
}

// The agent's commit is not in seen.json, as with a gateway of an earlier release.
func TestNewAddressNeedsALossInTheStateFileAccepted_Slow(t *testing.T) {
	skipUnlessLongRun(t)
	c := newCustomerInFormat(t, "v0")
	lose := failOverAtNewAddress(t, c)
	c.Sh("cp " + seenFileOfShop + " ~/seen && " + agentWrite() + " && cp ~/seen " + seenFileOfShop)
	operator := lose()

	t.Log(operator.Expect("loopx-migrate status", 6, "has lost commits", "loopx-migrate restore", "loopx-migrate adopt"))
	held := operator.RunJSON("loopx-migrate", "--output=json", "adopt", "--all", "--yes")
	held.WantRefusal(t, 3, "commits_missing")
	operator.Run(append(held.NextAccepted(t), "--yes")...).OK(t)
	c.Sh("loopx-migrate status --strict && " + agentWrite())
}

func TestHookWarnsOfALossInTheStateFile_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomerInFormat(t, "v0")
	lose := failOverAtNewAddress(t, c)
	c.Sh("cp " + seenFileOfShop + " ~/seen && " + agentWrite() + " && cp ~/seen " + seenFileOfShop)
	operator := lose()

	t.Log(operator.Expect("loopx-migrate hook --yes --postgres "+agentsURLOfShell, 0, "has lost commits", "adopt --all"))

	operator.Expect("loopx-migrate adopt --all --yes", 3, "commits_missing")
}

// BenchmarkGuardedCommit compares todo add on the reference Goal, in format v1, with 0.14.0, which does not guard
// direct commits. It reports the ratio of medians, measured in turns. Run it with -benchtime=9x.
func BenchmarkGuardedCommit(b *testing.B) {
	programs := []string{program(b, built), released.Program(b, "19632708", "loopx-migrate")}
	var agents [2]func(command string)
	for i, program := range programs {
		g := newMeteredGoal(b, program, "v1")
		g.measureCutover()
		runLoopX, stop := g.startGateway(g.Host)
		defer stop()
		runLoopX(addReferenceTodo + "Warm")
		agents[i] = runLoopX
	}
	var seconds [2][]float64
	for round := 0; b.Loop(); round++ {
		for _, i := range []int{round % 2, 1 - round%2} {
			began := time.Now()
			agents[i](fmt.Sprint(addReferenceTodo, "Timed", round))
			seconds[i] = append(seconds[i], time.Since(began).Seconds())
		}
	}
	median := func(i int) float64 { return slices.Sorted(slices.Values(seconds[i]))[len(seconds[i])/2] }
	b.ReportMetric(1000*median(0), "add-ms")
	b.ReportMetric(median(0)/median(1), "add-now/0.14.0")
}
