//go:build interop && linux

package interop

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// BenchmarkInteropLocalCopy makes 1,000 small commits beside the copy, and then leaves it idle. Each batch follows a
// poll closely, so the lag of its first commit is the worst case.
func BenchmarkInteropLocalCopy(b *testing.B) {
	const batches, batchSize, warmUp, idleTime = 100, 10, 20, 30 * time.Second
	c := newCustomerInPostgreSQL(b)
	stores := stores.Opener{}.Pooled()
	defer stores.Close()
	server := c.refInServer("shop")
	running := c.startLocalCopy()
	commits := 0
	commitAndAwaitCopy := func(n int) time.Duration {
		began := time.Now()
		for range n {
			commits++
			_, err := testwriter.Mark(b.Context(), stores, server, strconv.Itoa(commits), "test_event_v0")
			require.NoError(b, err)
		}
		c.awaitCopyOf(strconv.Itoa(commits), running)
		return time.Since(began)
	}
	commitAndAwaitCopy(1)
	for b.Loop() {
		var lag time.Duration
		var earlyMemory float64
		for batch := range batches {
			if batch == warmUp {
				_, earlyMemory = readProcessCost(b, running.PID())
			}
			lag = max(lag, commitAndAwaitCopy(batchSize))
		}
		busy, memory := readProcessCost(b, running.PID())
		time.Sleep(idleTime)
		total, _ := readProcessCost(b, running.PID())
		b.ReportMetric(lag.Seconds(), "max-lag-s")
		b.ReportMetric(100*(total-busy).Seconds()/idleTime.Seconds(), "idle-%core")
		b.ReportMetric(memory/1e6, "resident-MB")
		b.ReportMetric(memory/earlyMemory, "x-memory-at-200")
	}
}

// BenchmarkInteropLocalCopyOfManyGoals commits to each of a machine's small Goals, and then leaves the copy idle.
func BenchmarkInteropLocalCopyOfManyGoals(b *testing.B) {
	for _, goals := range []int{1, 10, 100} {
		b.Run(strconv.Itoa(goals), func(b *testing.B) { measureCopyOfGoals(b, goals) })
	}
}

func measureCopyOfGoals(b *testing.B, goals int) {
	const rounds, idleTime = 10, 30 * time.Second
	c := newCustomerInPostgreSQL(b)
	ids := c.addGoalsToServer(goals - 1)
	stores := stores.Opener{}.Pooled()
	defer stores.Close()
	running := c.startLocalCopy()
	commitAndAwaitCopies := func(operation string) (lag time.Duration) {
		committed := map[string]time.Time{}
		for _, id := range ids {
			_, err := testwriter.Mark(b.Context(), stores, c.refInServer(id), operation, "test_event_v0")
			require.NoError(b, err)
			committed[id] = time.Now()
		}
		for _, id := range ids {
			clitest.Await(b, "the copy of "+id, func() bool { return c.hasCopiedTo(id, operation) })
			lag = max(lag, time.Since(committed[id]))
		}
		return lag
	}
	commitAndAwaitCopies("first")
	for b.Loop() {
		var lag time.Duration
		var memory, connections float64
		for range rounds {
			lag = max(lag, commitAndAwaitCopies(rand.Text()))
			_, resident := readProcessCost(b, running.PID())
			memory = max(memory, resident)
			const countSessions = "SELECT count(*)::text FROM pg_stat_activity WHERE usename = $1"
			open, err := strconv.Atoi(c.db.Text(b, countSessions, c.agentsRole))
			require.NoError(b, err)
			connections = max(connections, float64(open))
		}
		busy, _ := readProcessCost(b, running.PID())
		time.Sleep(idleTime)
		total, resident := readProcessCost(b, running.PID())
		b.ReportMetric(connections, "connections")
		b.ReportMetric(lag.Seconds(), "max-lag-s")
		b.ReportMetric(100*(total-busy).Seconds()/idleTime.Seconds(), "idle-%core")
		b.ReportMetric(max(memory, resident)/1e6, "resident-MB")
	}
}

// addGoalsToServer returns the ids of all Goals. The added ones are written by hand, which is far quicker than LoopX.
func (c *customer) addGoalsToServer(count int) (ids []string) {
	path := filepath.Join(c.Dir, ".loopx", "registry.json")
	text, err := os.ReadFile(path)
	require.NoError(c.T, err)
	var registry map[string]any
	require.NoError(c.T, json.Unmarshal(text, &registry))
	for i := range count {
		id := fmt.Sprintf("g%02d", i)
		ids = append(ids, id)
		state := "---\ngoal_id: " + id + "\n---\n\n## User Todo\n\n## Agent Todo\n"
		require.NoError(c.T, os.WriteFile(filepath.Join(c.Dir, id+".md"), []byte(state), 0o600))
		entry := map[string]any{"id": id, "status": "active", "repo": c.Dir, "state_file": id + ".md"}
		registry["goals"] = append(registry["goals"].([]any), entry)
	}
	require.NoError(c.T, os.WriteFile(path, fixture.Canonical(registry), 0o600))
	for _, id := range ids {
		c.operatorAt(c.db.Port()).Sh("loopx-migrate cutover --to postgres --tenant shop --loopx none --yes " +
			"--writers-stopped --handoff-mode soft_claim --accept needs_service_runtime --accept rehearsal_missing " +
			"--reason test --goal-id " + id)
	}
	c.cutConnections() // those of the hook's gateway
	return append(ids, "shop")
}

func (c *customer) refInServer(goal string) driver.Ref {
	return driver.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   goal,
		Server: c.db.Cluster.Cluster.URL(c.db.Name, pgtest.Admin),
		Tenant: "shop",
		Access: driver.AccessWrite,
	}
}

// readProcessCost returns the processor time and the resident bytes of a running process; see proc_pid_stat(5).
func readProcessCost(b *testing.B, pid int) (time.Duration, float64) {
	const state, utime, stime, rss, tick = 3, 14, 15, 24, 10 * time.Millisecond
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	require.NoError(b, err)
	_, afterName, _ := strings.Cut(string(text), ") ")
	field := func(number int) int {
		value, err := strconv.Atoi(strings.Fields(afterName)[number-state])
		require.NoError(b, err)
		return value
	}
	return time.Duration(field(utime)+field(stime)) * tick, float64(field(rss) * os.Getpagesize())
}
