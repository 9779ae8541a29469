//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// installProgram replaces the customer's loopx-migrate as install(1) does, with a moment in which it is incomplete.
func (c *customer) installProgram(from string) {
	c.Sh(fmt.Sprintf("rm '%[2]s' && cp '%[1]s' '%[2]s'", from, c.program))
}

// listGateways returns the process folders of the hook's gateways.
func (c *customer) listGateways() []string {
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	var gateways []string
	for _, path := range commands {
		text, _ := os.ReadFile(path) // the process may have ended
		words := strings.Split(string(text), "\x00")
		if words[0] == c.program && slices.Contains(words, "--timeout=0s") && slices.Contains(words, "serve") {
			gateways = append(gateways, filepath.Dir(path))
		}
	}
	return gateways
}

// hasOnlyGatewayOfInstalledProgram reports whether one gateway runs, from the file that is installed now.
func (c *customer) hasOnlyGatewayOfInstalledProgram() bool {
	gateways := c.listGateways()
	if len(gateways) != 1 {
		return false
	}
	running, errRunning := os.Stat(gateways[0] + "/exe")
	file, errFile := os.Stat(c.program)
	return errRunning == nil && errFile == nil && os.SameFile(running, file)
}

// newBusyCustomer has a Goal in PostgreSQL, and a gateway of the given program that outlasts each pause of the test.
func newBusyCustomer(t *testing.T, program string) *customer {
	c := newCustomer(t)
	c.Host = c.With("LOOPX_EFFECT_RUNTIME_IDLE_MS=300000")
	t.Cleanup(c.restartLoopX)
	c.installProgram(program)
	c.db.Restart(t, "ssl = off")
	c.setUpServer(c.url(c.db.Port(), "")).Sh(scriptedCutover + " --no-loopx-check")
	c.Sh(agentWrite())
	return c
}

func TestUpgradeReachesAgentsThatKeepWriting(t *testing.T) {
	t.Parallel()
	c := newBusyCustomer(t, program(t, built))
	acknowledged := c.listOrders()
	const countCommits = "SELECT count(*)::text FROM loopx_control_plane.authority_commits"
	ordersBefore, commitsBefore := len(acknowledged), c.db.Text(t, countCommits)
	agentCount, upgrades := 1, 1
	if fixture.Long() {
		agentCount, upgrades = 4, 5
	}
	const loop = `for i in $(seq %[1]d000 %[1]d999); do
		said=$(loopx todo add --goal-id shop --role agent --text "Order $i" 2>&1) || { echo "$said" >&2; exit 1; }
		echo "Order $i"; [ ! -e ~/stop ] || break; done`
	var agents []*clitest.Process
	for i := range agentCount {
		agents = append(agents, c.Start("sh", "-c", fmt.Sprintf(loop, i+1)))
	}

	for range upgrades {
		c.installProgram(program(t, built))
		clitest.Await(t, "the new program's gateway", func() bool {
			return c.hasOnlyGatewayOfInstalledProgram() || slices.ContainsFunc(agents, (*clitest.Process).HasEnded)
		})
	}
	c.Sh("touch ~/stop")

	for _, agent := range agents {
		acknowledged = append(acknowledged, regexp.MustCompile(`Order \d+`).FindAllString(agent.Wait().OK(t).Text, -1)...)
	}
	assert.ElementsMatch(t, acknowledged, c.listOrders())
	newCommits := c.db.Text(t, countCommits+" WHERE cursor > "+commitsBefore)
	assert.Equal(t, fmt.Sprint(len(acknowledged)-ordersBefore), newCommits, "one commit for each write")
}

func TestStatusLeadsFromTheGatewayOfAnEarlierRelease_Slow(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"19632708", "b2871b89"} {
		t.Run(release, func(t *testing.T) {
			earlier := released.Program(t, release, "loopx-migrate")
			c := newBusyCustomer(t, earlier)
			const readHook = "cat ~/.local/state/loopx-migrate/plain/* | sha256sum"
			files := c.Sh(readHook)

			c.installProgram(program(t, built))
			for _, status := range []string{"status", "status --strict", "status --all", "status --all --strict"} {
				c.Expect("loopx-migrate "+status, 0, "loopx-migrate hook --confirm")
			}
			require.Equal(t, files, c.Sh(readHook), "status has changed the hook")
			c.Sh("loopx-migrate hook --yes && " + agentWrite())
			c.Shell("loopx-migrate status --all").OK(t).WantAbsent(t, "hook --confirm")

			gateways := c.listGateways()
			c.Sh(earlier + " status && " + agentWrite() + " && loopx-migrate status && " + agentWrite())
			assert.Equal(t, gateways, c.listGateways(), "a second installed release has restarted a gateway")

			lose := failOverAtSameAddress(t, c)
			c.Sh(agentWrite() + " && " + agentWrite())
			lose().Expect("loopx-migrate status --strict", 6, "missing commits")
		})
	}
}
