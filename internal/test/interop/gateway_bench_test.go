//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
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
		h.asAgent(addTodo("warm-" + name)...).OK(b)
	}
	times := map[string][]float64{}
	for round := 0; b.Loop(); round++ {
		for name, h := range hosts {
			for verb, words := range map[string][]string{"list": {"todo", "list"}, "add": addTodo(fmt.Sprint(name, round))} {
				began := time.Now()
				h.asAgent(words...).OK(b)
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
	var agents []*clitest.Process
	for i := range 8 {
		agents = append(agents, service.startAgent("todo", "list"), service.startAgent(addTodo(fmt.Sprint("crowd-", i))...))
	}
	for _, agent := range agents {
		agent.WaitJSON().OK(b)
	}
	b.ReportMetric(peakMiB(b, gateway.PID()), "peak-MiB")
}

func peakMiB(b *testing.B, pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	clitest.Must(b, err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kiB float64
	_, err = fmt.Sscan(peak, &kiB)
	clitest.Must(b, err)
	return kiB / 1024
}

// BenchmarkService compares todo add on a joined host, at a round trip of 40 ms, with the same
// command on the serving host. It then reports the service's peak memory under 16 agents on two
// hosts. Run it with -benchtime=9x.
func BenchmarkService(b *testing.B) {
	desk := newService(withAgents(b, "ana"), nil)
	laptop, other := desk.add("laptop", "ben"), desk.add("other", "cy")
	hosts := []*host{desk.host, laptop.host}
	for i, h := range append(hosts, other.host) {
		h.asAgent(addTodo(fmt.Sprint("warm-", i))...).OK(b)
	}
	laptop.link.delay.Store(int64(20 * time.Millisecond))
	var times [2][]float64
	for round := 0; b.Loop(); round++ {
		for i, h := range hosts {
			began := time.Now()
			h.asAgent(addTodo(fmt.Sprint("timed-", i, "-", round))...).OK(b)
			times[i] = append(times[i], time.Since(began).Seconds())
		}
	}
	median := func(i int) float64 { return slices.Sorted(slices.Values(times[i]))[len(times[i])/2] }
	b.ReportMetric(1000*median(0), "add-local-ms")
	b.ReportMetric(median(1)/median(0), "add-joined/local")
	var agents []*clitest.Process
	for i := range 16 {
		agents = append(agents, []joinedHost{laptop, other}[i%2].startAgent(addTodo(fmt.Sprint("crowd-", i))...))
	}
	for _, agent := range agents {
		agent.WaitJSON().OK(b)
	}
	b.ReportMetric(peakMiB(b, desk.running.PID()), "peak-MiB")
}
