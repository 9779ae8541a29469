//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	gowriter "github.com/loopx-project/loopx-migrate/writer"
)

// BenchmarkInteropLocalCopy makes 1,000 small commits beside the copy, and then leaves it idle. Each batch follows a
// poll closely, so the lag of its first commit is the worst case.
func BenchmarkInteropLocalCopy(b *testing.B) {
	const batches, batchSize, warmUp, idleTime = 100, 10, 20, 30 * time.Second
	c := newCustomerInPostgreSQL(b)
	stores := store.Opener{}.Pooled()
	defer stores.Close()
	server := side.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   "shop",
		Server: c.db.Cluster.Cluster.URL(c.db.Name, pgtest.Admin),
		Tenant: "shop",
		Access: side.AccessWrite,
	}
	running := c.startLocalCopy()
	commits := 0
	commitAndAwaitCopy := func(n int) time.Duration {
		began := time.Now()
		for range n {
			commits++
			_, err := gowriter.Mark(b.Context(), stores, server, strconv.Itoa(commits), "test_event_v0")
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
