//go:build cost

package main

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// BenchmarkFleetProcessorTime moves Markdown Goals on three hosts to SQLite in ten waves, without LoopX. It reports
// the processor time for each Goal, from the agents' start to the end of the plan.
func BenchmarkFleetProcessorTime(b *testing.B) {
	b.Setenv("LOOPX_MIGRATE_LOOPX", "none")
	for _, goals := range []int{100, 1000} {
		b.Run(fmt.Sprint(goals), func(b *testing.B) {
			for b.Loop() {
				for part, ms := range measureFleet(b, goals) {
					b.ReportMetric(ms/float64(goals), part+"-ms/Goal")
				}
			}
		})
	}
}

func measureFleet(b *testing.B, goals int) map[string]float64 {
	site, err := demo.New(b.Context(), filepath.Join(binaries(b), "loopx-fleet"), "east", "north", "south")
	defer func() { require.NoError(b, site.Close()) }()
	require.NoError(b, err)
	layOut(b, site, "", goals, "legacy")
	address, err := url.Parse(site.URL(demo.Operator))
	require.NoError(b, err)
	observer, err := ledger.Open(b.Context(), site.Server.DSN(address.Path[1:], demo.Operator))
	require.NoError(b, err)
	defer observer.Close()
	setUp := processorTimes(b)["database"]
	startAgents(b, site)
	_, err = site.Serve()
	require.NoError(b, err)
	(&operator{t: b, site: site, began: time.Now(), ledger: observer}).runWholePlan(goals, tenWaves(goals))
	spent := processorTimes(b)
	spent["database"] -= setUp
	return spent
}

// processorTimes returns the milliseconds that each part of the fleet has used. It leaves out the observer's database
// sessions, which alone use the Unix socket.
func processorTimes(b *testing.B) map[string]float64 {
	spent := map[string]float64{}
	var addChildren func(parent string)
	addChildren = func(parent string) {
		lists, err := filepath.Glob("/proc/[0-9]*/stat")
		require.NoError(b, err)
		for _, path := range lists {
			stat, _ := os.ReadFile(path) // it may have ended
			fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
			if len(fields) < 15 || fields[1] != parent {
				continue
			}
			var user, system, childUser, childSystem float64 // in hundredths of a second
			_, err := fmt.Sscan(strings.Join(fields[11:15], " "), &user, &system, &childUser, &childSystem)
			require.NoError(b, err)
			own, children := 10*(user+system), 10*(childUser+childSystem)
			switch args, _ := os.ReadFile(filepath.Join(filepath.Dir(path), "cmdline")); {
			case bytes.Contains(args, []byte("[local]")):
			case bytes.Contains(stat, []byte("(postgres)")):
				spent["database"] += own + children
			case bytes.Contains(stat, []byte("(loopx-fleet)")):
				spent["fleet"] += own
				spent["migrate"] += children
			default:
				spent["migrate"] += own + children
			}
			addChildren(filepath.Base(filepath.Dir(path)))
		}
	}
	addChildren(strconv.Itoa(os.Getpid()))
	return spent
}
