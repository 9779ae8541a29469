//go:build cost

package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// TestFleetCost moves LOOPX_FLEET_GOALS Markdown Goals on three hosts to SQLite in LOOPX_FLEET_WAVES, with real LoopX,
// and has strace count the programs that the agents and their descendants start.
func TestFleetCost(t *testing.T) {
	goals, err := strconv.Atoi(cmp.Or(os.Getenv("LOOPX_FLEET_GOALS"), "100"))
	require.NoError(t, err)
	waves := cmp.Or(os.Getenv("LOOPX_FLEET_WAVES"), tenWaves(goals))
	bin, interop := binaries(t), filepath.Join(fixture.Root(t), ".interop")
	t.Setenv("PATH", strings.Join([]string{filepath.Join(interop, "loopx", "bin"), filepath.Join(interop, "node", "node_modules", ".bin"), os.Getenv("PATH")}, ":"))
	t.Setenv("HOME", t.TempDir())
	t.Setenv("LOOPX_USAGE_PING", "0")
	t.Setenv("LOOPX_MIGRATE_LOOPX", "")
	t.Setenv("LOOPX_MIGRATE_LOOPX_TIMEOUT", "10m") // the counts do not depend on the load
	site, err := demo.New(t.Context(), filepath.Join(bin, "loopx-fleet"), "east", "north", "south")
	t.Cleanup(func() { require.NoError(t, site.Close()) })
	require.NoError(t, err)
	layOut(t, site, filepath.Join(bin, "loopx-migrate"), goals, "legacy")
	traces := startTraced(t, site)
	_, err = site.Serve()
	require.NoError(t, err)

	o := &operator{t: t, site: site, began: time.Now()}
	waveCount := o.runWholePlan(goals, waves)
	verdicts := 0
	for _, r := range o.writeAndReadReport("spring").Requests {
		verdicts += r.Health.Round
		if r.Health.LoopX == "" {
			t.Errorf("LoopX never listed %s", r.Key)
		}
	}

	started, all := programsIn(t, traces), 0
	for _, name := range slices.Sorted(maps.Keys(started)) {
		all += started[name]
		t.Logf("%6d  %5.2f for each Goal  %s", started[name], float64(started[name])/float64(goals), name)
	}
	if moves := started["loopx-migrate cutover --execute"]; moves < goals {
		t.Fatalf("the traces are incomplete: %d moves for %d Goals", moves, goals)
	}
	checks := started["loopx todo list"] - goals // each cutover makes one
	t.Logf("%d Goals in %d waves: %.1f processes for each Goal, %d health checks, %d of them by LoopX", goals, waveCount, float64(all)/float64(goals), verdicts, checks)
	if all > 15*goals {
		t.Errorf("%d processes for %d Goals, want at most 15 for each", all, goals)
	}
	if most := goals + len(site.Hosts)*(waveCount-1); checks < goals || checks > most {
		t.Errorf("%d checks by LoopX after the cutovers' own, want %d to %d", checks, goals, most)
	}
}

func tenWaves(goals int) string { return strings.Repeat(fmt.Sprint(max(goals/10, 1), ","), 9) + "rest" }

// runWholePlan moves Markdown Goals to SQLite, and returns the number of waves.
func (o *operator) runWholePlan(goals int, waves string) int {
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == goals })
	o.mustRun("plan", "spring", "--to", "sqlite", "--soak", "0s", "--max-stall", "1m", "--writers-stopped", "--handoff-mode", "soft_claim", "--waves", waves)
	o.waitUntil(30*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].States()[fleet.Ready] == goals })
	start := o.mustRun("start", "spring").Facts.Start
	o.mustRun("start", "spring", "--digest", start.Digest, "--execute")
	o.waitUntil(50*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase != fleet.Moving })
	if s, err := o.snapshot(); err != nil || s.Plans[0].Phase != fleet.Done {
		o.t.Fatalf("want a finished plan, got %+v, %v", s.Plans, err)
	}
	return len(start.Waves)
}

// startTraced starts the agents under strace, and returns the folder of its files. Each process has its own, in which
// no other one splits a line. They are appended to, because process ids are reused.
func startTraced(t *testing.T, site *demo.Site) string {
	strace, err := exec.LookPath("strace")
	require.NoError(t, err)
	traces, program := t.TempDir(), site.Program
	site.Program = filepath.Join(t.TempDir(), "traced")
	log := filepath.Join(t.TempDir(), "agents.log")
	t.Cleanup(func() { // once strace has failed, its filter lets the agents start no program
		text, _ := os.ReadFile(log) // it is missing if no agent started
		for _, message := range regexp.MustCompile(`strace: .*`).FindAll(text, 10) {
			t.Logf("%s", message)
		}
	})
	writeFile(t, site.Program, fmt.Sprintf("#!/bin/sh\nexec '%s' -D -ff -A -qq -s 4096 --seccomp-bpf -e trace=execve,sendmsg -e signal=none -o '%s/exec' '%s' \"$@\" 2>>'%s'\n", strace, traces, program, log))
	require.NoError(t, os.Chmod(site.Program, 0o700))
	startAgents(t, site)
	site.Program = program
	return traces
}

func startAgents(t testing.TB, site *demo.Site) {
	for _, h := range site.Hosts {
		h.Registries = []string{filepath.Join(h.Dir(), "registry.json")}
		require.NoError(t, os.MkdirAll(filepath.Join(h.Dir(), "runtime"), 0o700))
		require.NoError(t, h.Start())
	}
}

// programsIn counts successful execs by program, and those of loopx-migrate by command. Each request to
// the fork server is a process too.
func programsIn(t *testing.T, traces string) map[string]int {
	execve := regexp.MustCompile(`(?m)^execve\("([^"]*)", \[(.*)\], .* = 0$`)
	command := regexp.MustCompile(`, "([a-z_][a-z_-]*)"`)
	forked := regexp.MustCompile(`(?m)^sendmsg\(.*iov_base="\{\\"args\\":\[(.*)`)
	files, err := os.ReadDir(traces)
	require.NoError(t, err)
	started := map[string]int{}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(traces, file.Name()))
		require.NoError(t, err)
		for _, request := range forked.FindAllStringSubmatch(string(text), -1) {
			if strings.Contains(request[1], `\"todo\",\"list\",\"--goal-id=goal-`) {
				started["loopx todo list"]++
			} else {
				started["loopx, other forks"]++
			}
		}
		for _, call := range execve.FindAllStringSubmatch(string(text), -1) {
			name, args := filepath.Base(call[1]), call[2]
			if word := command.FindStringSubmatch(args); name == "loopx-migrate" && word != nil {
				name += " " + word[1]
			}
			if name == "loopx" && strings.Contains(args, `"--goal-id=goal-`) && strings.Contains(args, `"todo", "list"`) {
				name += " todo list"
			}
			for _, flag := range []string{"--dry-run", "--execute", "--version", "-p"} {
				if strings.Contains(args, `"`+flag+`"`) {
					name += " " + flag
				}
			}
			started[name]++
		}
	}
	return started
}
