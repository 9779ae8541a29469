//go:build interop && cluster && linux

package interop

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// clusterClient is a customer whose Goal is in the cluster, and whose agent adds one Todo after the other.
type clusterClient struct {
	*customer
	route   string
	url     string       // the agents', without the password, which is in ~/.pgpass
	agent   clitest.Host // the customer's own machine, or one that has joined it
	results sync.Mutex
	writes  []timedWrite
}

// timedWrite is one command of an agent.
type timedWrite struct {
	text           string
	began, ended   time.Time
	isAcknowledged bool
	said           string
}

func (p *patroni) listHosts() string {
	return fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d", p.nodes[0].Port(), p.nodes[1].Port())
}

func (p *patroni) proxyHost() string { return fmt.Sprint("127.0.0.1:", p.haproxy) }

// newClient prepares a database and the hook. The Goal is still in its first store.
func (p *patroni) newClient(route, hosts, query string) *clusterClient {
	primary, _ := p.awaitStandby()
	db := &pgtest.Database{Cluster: primary.Cluster, Name: fmt.Sprint("shop_", todos.Add(1))}
	primary.maintenanceDatabase().Exec(p.t, "CREATE DATABASE "+db.Name)
	c := &clusterClient{customer: newCustomerOf(p.t, db), route: route}
	c.agent = c.Host
	c.url = fmt.Sprintf("postgres://%s@%s/%s?sslmode=verify-full&sslrootcert=%s%s",
		c.agentsRole, hosts, db.Name, p.ca, query)
	c.setUpServer(c.url, "--store-format v1")
	db.Exec(p.t, "CREATE TABLE probes ()", "GRANT INSERT ON probes TO "+c.agentsRole)
	return c
}

func (c *clusterClient) operator() clitest.Host { return c.shellOf(c.operatorRole, c.url) }

// write runs one command of the agent. After a failure it repeats the same operation.
func (c *clusterClient) write() timedWrite {
	w := timedWrite{text: fmt.Sprint("Order ", todos.Add(1)), began: time.Now()}
	if earlier := c.listWrites(); len(earlier) > 0 && !earlier[len(earlier)-1].isAcknowledged {
		w.text = earlier[len(earlier)-1].text
	}
	r := c.agent.Run("loopx", "todo", "add", "--goal-id", "shop", "--role", "agent", "--text", w.text,
		"--operation-id", operationOf(w.text))
	w.ended = time.Now()
	w.isAcknowledged = r.Exit == 0
	w.said = r.Unwrapped()
	c.results.Lock()
	defer c.results.Unlock()
	c.writes = append(c.writes, w)
	return w
}

func operationOf(text string) string { return strings.ReplaceAll(text, " ", "-") }

func (c *clusterClient) listWrites() []timedWrite {
	c.results.Lock()
	defer c.results.Unlock()
	return slices.Clone(c.writes)
}

// startAgent keeps the agent writing until stop is called.
func (c *clusterClient) startAgent() (stop func()) {
	stopped := make(chan struct{})
	var agent sync.WaitGroup
	agent.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(200 * time.Millisecond):
				c.write()
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		agent.Wait()
	})
	c.T.Cleanup(stop)
	return stop
}

// awaitWrite returns the agent's first command that began after a moment and is wanted.
func (c *clusterClient) awaitWrite(after time.Time, isWanted func(timedWrite) bool) (found timedWrite) {
	c.T.Helper()
	clitest.Await(c.T, "the agent writes through "+c.route, func() bool {
		writes := c.listWrites()
		i := slices.IndexFunc(writes, func(w timedWrite) bool { return w.began.After(after) && isWanted(w) })
		if i >= 0 {
			found = writes[i]
		}
		return i >= 0
	})
	return found
}

// findFirstCommitAfter returns the first acknowledged command that committed after a moment. It may have begun before.
func (c *clusterClient) findFirstCommitAfter(moment time.Time) timedWrite {
	query := fmt.Sprintf("SET loopx.tenant_id = 'shop'; SELECT operation_id FROM loopx_control_plane.authority_commits "+
		"WHERE committed_at > '%s'", moment.Format(time.RFC3339Nano))
	writes := c.listWrites()
	shell := c.With("PGCONNECT_TIMEOUT=2", "PGTARGETSESSIONATTRS=read-write")
	later := strings.Fields(shell.Run(c.db.Program("psql"), "-XAtq", c.url, "-c", query).OK(c.T).Stdout)
	i := slices.IndexFunc(writes, func(w timedWrite) bool {
		return w.isAcknowledged && slices.Contains(later, operationOf(w.text))
	})
	require.GreaterOrEqual(c.T, i, 0, "no acknowledged operation is among %q", later)
	return writes[i]
}

func isAcknowledged(w timedWrite) bool { return w.isAcknowledged }

// loopPsql repeats an INSERT by the client's route, and sends the time of the first that succeeds.
func (c *clusterClient) loopPsql() <-chan time.Time {
	const loop = `until timeout 6 "$0" -X "$1" -c 'INSERT INTO probes DEFAULT VALUES'; do sleep 0.2; done`
	shell := c.With("PGCONNECT_TIMEOUT=2", "PGTARGETSESSIONATTRS=read-write")
	written := make(chan time.Time, 1)
	psql := shell.Start("sh", "-c", loop, c.db.Program("psql"), c.url)
	go func() {
		psql.Wait()
		written <- time.Now()
	}()
	return written
}

// checkTodos requires each acknowledged Todo to be listed once.
func (c *clusterClient) checkTodos(t *testing.T) (acknowledged int) {
	t.Helper()
	var listing struct{ Todos []struct{ Text string } }
	c.agent.RunJSON("loopx", "--format", "json", "todo", "list", "--goal-id", "shop").OK(t).Decode(t, &listing)
	listed := map[string]int{}
	for _, todo := range listing.Todos {
		listed[strings.TrimPrefix(todo.Text, "[P1] ")]++
	}
	for _, w := range c.listWrites() {
		if w.isAcknowledged {
			acknowledged++
			assert.Equal(t, 1, listed[w.text], "how often LoopX lists %q through %s", w.text, c.route)
		}
	}
	assert.NotZero(t, acknowledged, "acknowledged Todos through %s", c.route)
	return acknowledged
}

// checkAdvice reads the screens that could offer to give the server up, or to make a second primary.
func (c *clusterClient) checkAdvice(t *testing.T) {
	t.Helper()
	for command, shell := range map[string]clitest.Host{"status": c.Host, "rollback": c.operator()} {
		screen := shell.Shell("loopx-migrate " + command + " --no-loopx-check")
		screen.WantAbsent(t, "server_lost", "give up the server", "promote th", "pg_terminate_backend")
	}
}

// clusterTrial is a client for each route to the primary.
type clusterTrial struct {
	*patroni
	clients []*clusterClient
	figures []string
}

func (p *patroni) newTrial() *clusterTrial {
	trial := &clusterTrial{patroni: p}
	trial.clients = []*clusterClient{
		p.newClient("a list of hosts", p.listHosts(), ""),
		p.newClient("a list with read-write", p.listHosts(), "&target_session_attrs=read-write"),
		p.newClient("HAProxy", p.proxyHost(), ""),
	}
	served := p.newClient("a joined host", p.listHosts(), "")
	trial.clients = append(trial.clients, served)
	for _, c := range trial.clients {
		c.operator().Sh(scriptedCutover)
	}
	served.startService()
	served.agent = served.joinHost("laptop")
	return trial
}

// writeThrough has all agents write while fail ends the primary's work, until they succeed again.
func (trial *clusterTrial) writeThrough(name string, fail func()) {
	t := trial.t
	var durations []time.Duration
	var stops []func()
	for _, c := range trial.clients {
		stops = append(stops, c.startAgent())
	}
	for _, c := range trial.clients {
		w := c.awaitWrite(time.Now(), isAcknowledged)
		durations = append(durations, w.ended.Sub(w.began))
	}

	fail()
	failed := time.Now()
	var loops []<-chan time.Time
	for _, c := range trial.clients {
		loops = append(loops, c.loopPsql())
	}

	for i, c := range trial.clients {
		psql := <-loops[i]
		c.awaitWrite(failed, isAcknowledged)
		agent := c.findFirstCommitAfter(failed).ended
		trial.figures = append(trial.figures, fmt.Sprintf("%-20s %-24s %5.1f %5.1f %11.1f", name, c.route,
			agent.Sub(failed).Seconds(), psql.Sub(failed).Seconds(), durations[i].Seconds()))
		next := c.awaitWrite(psql, func(timedWrite) bool { return true })
		assert.True(t, next.isAcknowledged, "after %s, only psql writes through %s: %s", name, c.route, next.said)
	}
	for _, stop := range stops {
		stop()
	}
}

// checkNothingIsLost is for a cluster that has a new primary. No command has repaired anything.
func (trial *clusterTrial) checkNothingIsLost() {
	for _, c := range trial.clients {
		c.Expect("loopx-migrate status --strict", 0)
		c.checkAdvice(trial.t)
		c.checkTodos(trial.t)
	}
}

// checkLaggingFailover loses acknowledged commits, and brings them back from each host's local copy.
func (trial *clusterTrial) checkLaggingFailover() {
	t := trial.t
	primary, _ := trial.awaitStandby()
	var copies []*clitest.Process
	for _, c := range trial.clients {
		copies = append(copies, c.startLocalCopy())
		c.awaitCopyOf(operationOf(c.write().text), copies[len(copies)-1])
	}
	trial.stopReplication(primary)
	for i, c := range trial.clients {
		c.write()
		last := c.write()
		require.True(t, last.isAcknowledged, last.said)
		c.awaitCopyOf(operationOf(last.text), copies[i])
	}

	trial.signal(primary, syscall.SIGKILL)

	for _, c := range trial.clients {
		<-c.loopPsql()
		refused := c.write()
		assert.False(t, refused.isAcknowledged, "the agent has written on a history without its commits")
		assert.Contains(t, refused.said, "lacks commits")
		c.Expect("loopx-migrate status --strict", 6, "restore")
		c.checkAdvice(t)

		c.catchUpByPrintedCommands(t, c.operator())

		c.Expect("loopx-migrate status --strict", 0)
		retried := c.write()
		assert.True(t, retried.isAcknowledged, retried.said)
		t.Logf("through %s, %d Todos were acknowledged", c.route, c.checkTodos(t))
	}
}

func TestAgentsWriteThroughFailovers(t *testing.T) {
	trial := startPatroni(t).newTrial()
	idle := trial.newClient("a list, by an idle agent", trial.listHosts(), "")
	idle.operator().Sh(scriptedCutover)
	defer func() {
		t.Logf("seconds until the next write, with a ttl of %d s:\n%-45s agent  psql one command\n%s",
			leaderLease, "", strings.Join(trial.figures, "\n"))
	}()

	first, second := trial.awaitStandby()
	trial.writeThrough("a switchover", func() { trial.switchOver(first, second) })
	trial.checkNothingIsLost()

	trial.awaitStandby()
	trial.writeThrough("a killed primary", func() { trial.signal(second, syscall.SIGKILL) })
	trial.checkNothingIsLost()
	trial.replace(second)

	primary, _ := trial.awaitStandby()
	require.Same(t, trial.nodes[0], primary, "the first host of the list")
	require.True(t, idle.write().isAcknowledged)
	var during *clitest.Process
	trial.writeThrough("a hung first node", func() {
		trial.signal(first, syscall.SIGSTOP)
		during = idle.operator().Start("loopx-migrate", "rollback", "--no-loopx-check")
	})
	woken := idle.write()
	assert.True(t, woken.isAcknowledged, "an agent with a connection to the hung node gets: %s", woken.said)
	during.Wait().WantAbsent(t, "server_lost", "promote th")
	trial.checkNothingIsLost()
	trial.replace(first)

	trial.checkLaggingFailover()
}

func TestStalledStandbyAndKilledPrimaryLoseNoTodo(t *testing.T) {
	trial := startPatroni(t).newTrial()
	primary, _ := trial.awaitStandby()

	trial.writeThrough("a stalled standby", func() {
		trial.stallStandby(primary)
		stalled := time.Now()
		for _, c := range trial.clients {
			w := c.awaitWrite(stalled, func(timedWrite) bool { return true })
			assert.False(t, w.isAcknowledged, "no standby has the write through %s", c.route)
			c.checkAdvice(t)
		}
		trial.signal(primary, syscall.SIGKILL)
	})

	trial.checkNothingIsLost()
}

// finishByPrintedCommands follows a failed move's next steps until status passes, and returns how the move has ended.
func (c *clusterClient) finishByPrintedCommands(t *testing.T, result clitest.Result) (ending string) {
	t.Helper()
	ending = "finished"
	if result.Exit != 0 {
		ending = "failed with " + result.Reason()
	}
	for steps := 0; c.Shell("loopx-migrate status --strict").Exit != 0; steps++ {
		result.WantAbsent(t, "server_lost", "promote th")
		require.Less(t, steps, 2, "the move %s, and status still fails\n%s", ending, result)
		next := result.Next(t)
		if !slices.Contains(next, "--yes") && !slices.Contains(next, "--execute") {
			next = append(next, "--yes")
		}
		result = c.operator().RunJSON(next...)
		ending += fmt.Sprintf(", then %s exited with %d", result.Str("command"), result.Exit)
	}
	return ending
}

// meetSwitchover holds a move before the COMMIT with a label, and lets it go on when the primary has stepped down.
func (p *patroni) meetSwitchover(c *clusterClient, command, label string) clitest.Result {
	t := p.t
	primary, standby := p.awaitStandby()
	argv := slices.Concat([]string{program(t, broken), "--output=json"}, strings.Fields(command), []string{"--yes"})
	gate := filepath.Join(t.TempDir(), "gate")
	move := c.operator().With("LM_FAULT_OP=commit", "LM_FAULT_MATCH="+label, "LM_PAUSE=1:"+gate).Start(argv...)
	move.AwaitPause(gate)
	p.switchOver(primary, standby)
	result := paused{move, gate}.resume(t)
	<-c.loopPsql()
	return result
}

func TestMovesMeetASwitchover(t *testing.T) {
	p := startPatroni(t)
	cutover := strings.Replace(strings.TrimPrefix(scriptedCutover, "loopx-migrate "), " --yes", "", 1)
	for route, hosts := range map[string]string{"a list of hosts": p.listHosts(), "HAProxy": p.proxyHost()} {
		c := p.newClient(route, hosts, "")
		for _, move := range []struct{ command, label string }{
			{cutover, "candidate batch"},
			{"rollback", "engage fence"},
			{cutover, "release candidate"},
			{"rollback", "keep outcomes"},
		} {
			c.write()
			ending := c.finishByPrintedCommands(t, p.meetSwitchover(c, move.command, move.label))
			t.Logf("through %s, a %s at %q %s", route, strings.Fields(move.command)[0], move.label, ending)

			w := c.write()
			assert.True(t, w.isAcknowledged, w.said)
			c.checkTodos(t)
			isInServer := strings.Contains(c.Shell("cat ~/.loopx/authority/provider-*.json").Text, `"tenant_id"`)
			if isInServer != (move.command == cutover) {
				require.NotEqual(t, "finished", ending, "the Goal has not moved")
				c.operator().Sh("loopx-migrate " + move.command + " --yes")
			}
		}
	}
}
