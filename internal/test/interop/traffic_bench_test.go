//go:build interop && linux

package interop

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// BenchmarkServiceTraffic counts the bytes of a joined host's commands, with TLS. It then compares
// todo add at 1 Mbit/s and a round trip of 40 ms with the serving host's. Run it with -benchtime=5x.
func BenchmarkServiceTraffic(b *testing.B) {
	for _, todos := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(todos), func(b *testing.B) {
			desk := newService(goalWithTodos(b, todos), nil)
			laptop := desk.add("laptop", "ben")
			count := func(unit string, run func()) {
				laptop.link.carried.Store(0)
				run()
				time.Sleep(time.Second) // the gateway finishes after its command
				b.ReportMetric(float64(laptop.link.carried.Load())/1000, unit)
			}
			laptop.link.delay.Store(int64(20 * time.Millisecond))
			laptop.link.rate.Store(1_000_000 / 8)
			var times [2][]float64
			for round := 0; b.Loop(); round++ {
				for i, h := range []*host{desk.host, laptop.host} {
					began := time.Now()
					h.asAgent(addTodo(fmt.Sprint("timed-", i, "-", round))...).OK(b)
					times[i] = append(times[i], time.Since(began).Seconds())
				}
			}
			median := func(i int) float64 { return slices.Sorted(slices.Values(times[i]))[len(times[i])/2] }
			b.ReportMetric(median(1)/median(0), "add-joined/local")
			count("add-kB", func() { laptop.asAgent(addTodo("counted")...).OK(b) })
			desk.plainLoopX(addTodo("foreign")...).OK(b)
			// With 10,000 Todos LoopX reads the store and then refuses its own listing as oversized, on any host.
			local := desk.plainLoopX("todo", "list")
			count("list-kB", func() {
				if joined := laptop.asAgent("todo", "list"); joined.Exit != local.Exit || joined.Str("error") != local.Str("error") {
					b.Fatalf("the joined host answers %s", joined.Text)
				}
			})
			count("idle-20s-kB", func() { laptop.start(laptop.agent, []string{"sh", "-c", "sleep 20; echo {}"}).WaitJSON() })
		})
	}
}

// goalWithTodos is a Goal in SQLite.
func goalWithTodos(b *testing.B, n int) goal {
	g := newPlainGoal(b, "0.5.2")
	var todos strings.Builder
	for i := range n {
		fmt.Fprintf(&todos, "- [ ] [P2] Inspect bolt %d of the crane\n  <!-- loopx:todo todo_id=todo_bolt_%05d status=open updated_at=2026-12-01T08:00:00%%2B00:00 -->\n", i, i)
	}
	state := filepath.Join(g.root, "project", ".codex", "goals", goalID, "ACTIVE_GOAL_STATE.md")
	text, err := os.ReadFile(state)
	clitest.Must(b, err)
	clitest.Must(b, os.WriteFile(state, bytes.Replace(text, []byte("\n## Next Action"), []byte(todos.String()+"\n## Next Action"), 1), 0o600))
	g.runAsPrinted(ignoringLoopX(g.proposed("sqlite")))
	return g.goal
}

// BenchmarkServiceMemory reports the service's peak while eight hosts each send a whole commit of 15 MiB.
func BenchmarkServiceMemory(b *testing.B) {
	desk := newService(withAgents(b, "ana"), nil)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // this test's own service
	var alias string
	call := func(token string, request map[string]any) (answer map[string]any) {
		request["protocol"], request["goal_id"], request["tenant_id"], request["store_identity"] = 1, goalID, gateway.ServiceTenant, alias
		body, err := json.Marshal(request)
		clitest.Must(b, err)
		r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, "https://"+desk.address+"/v1/goals/"+goalID+"/call", bytes.NewReader(body))
		clitest.Must(b, err)
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Loopx-Time", strconv.FormatInt(time.Now().UnixMilli(), 10))
		if response, err := client.Do(r); err == nil { // a busy service may close the connection
			clitest.Must(b, json.NewDecoder(response.Body).Decode(&answer))
			clitest.Must(b, response.Body.Close())
		}
		return answer
	}
	for n := range 8 {
		invitation, err := gateway.ParseInvitation(desk.migrateLocally("invite", fmt.Sprint("host-", n), "--address", desk.address).OK(b).Str("facts", "invitation"))
		clitest.Must(b, err)
		described, err := invitation.Preview(b.Context())
		clitest.Must(b, err)
		clitest.Must(b, invitation.Redeem(b.Context(), fmt.Sprint("token-", n)))
		alias = string(described.Glance.Identity)
	}
	for round := 0; b.Loop(); round++ {
		loaded := call("token-0", map[string]any{"method": "load"})
		state, _ := loaded["head"].(map[string]any)
		state["padding"] = strings.Repeat(strconv.Itoa(round%10), 15<<20)
		var hosts sync.WaitGroup
		for n := range 8 {
			hosts.Go(func() {
				for status := any(nil); status != "applied" && status != "conflict"; {
					answer := call(fmt.Sprint("token-", n), map[string]any{"method": "commit", "operation_id": fmt.Sprint(round, "-", n), "events": []any{}, "receipts": []any{},
						"expected_provider_revision": loaded["provider_revision"], "next_projection": state})
					if status = answer["status"]; status == "failed" && answer["reason_code"] != "gateway_busy" {
						b.Error(answer)
						return
					}
				}
			})
		}
		hosts.Wait()
	}
	b.ReportMetric(peakMiB(b, desk.running.PID()), "peak-MiB")
}
