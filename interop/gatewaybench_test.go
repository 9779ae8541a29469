//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// BenchmarkGateway compares LoopX's commands on a local server, with TLS and a password, with the
// same commands on SQLite: ratios of medians, measured in turns. It then reports the service's
// peak memory under 16 agents. Run it with -benchtime=5x.
func BenchmarkGateway(b *testing.B) {
	s := newSharedServer(b, "v0")
	sqlite, service := newHost(newGoal(b, "goal-file-v1"), s), newHost(newGoal(b, "goal-file-v1"), s)
	sqlite.execute("cutover", "--to", "sqlite:", "--max-stall=5m")
	sqlite.agent = nil
	service.moveToServer()
	hosts := map[string]*host{"sqlite": sqlite, "service": service, "exec": newHost(service.goal, s)}
	gateway := service.startService()
	for name, h := range hosts {
		h.asAgent(addTodo("warm-" + name)...).done(b)
	}
	times := map[string][]float64{}
	for round := 0; b.Loop(); round++ {
		for name, h := range hosts {
			for verb, words := range map[string][]string{"list": {"todo", "list"}, "add": addTodo(fmt.Sprint(name, round))} {
				began := time.Now()
				h.asAgent(words...).done(b)
				times[verb+name] = append(times[verb+name], time.Since(began).Seconds())
			}
		}
	}
	median := func(key string) float64 { return slices.Sorted(slices.Values(times[key]))[len(times[key])/2] }
	for _, verb := range []string{"list", "add"} {
		b.ReportMetric(1000*median(verb+"sqlite"), verb+"-sqlite-ms")
		b.ReportMetric(median(verb+"service")/median(verb+"sqlite"), verb+"-service/sqlite")
		b.ReportMetric(median(verb+"exec")/median(verb+"sqlite"), verb+"-exec/sqlite")
	}
	var agents []*process
	for i := range 8 {
		agents = append(agents, service.startAgent("todo", "list"), service.startAgent(addTodo(fmt.Sprint("crowd-", i))...))
	}
	for _, agent := range agents {
		agent.wait(b).done(b)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", gateway.cmd.Process.Pid))
	must(b, err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kiB float64
	_, err = fmt.Sscan(peak, &kiB)
	must(b, err)
	b.ReportMetric(kiB/1024, "peak-MiB")
}
