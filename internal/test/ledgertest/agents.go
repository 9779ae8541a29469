package ledgertest

import (
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// Agents are fake agents, by host. Each reports what a test wants, under its host's role.
type Agents map[string]*ledger.Ledger

// Agents opens the ledger under the role of each host, until the test ends.
func (s *Site) Agents(t testing.TB, hosts ...string) Agents {
	t.Helper()
	a := Agents{}
	for _, host := range hosts {
		a[host] = s.As(t, host)
	}
	return a
}

// Report reports the Goals of a host.
func (a Agents) Report(t testing.TB, host string, goals ...fleet.Goal) {
	t.Helper()
	if err := a[host].Report(t.Context(), fleet.Agent{Host: host, Started: time.Now()}, goals); err != nil {
		t.Fatal(err)
	}
}

// Open returns the open requests of all hosts, as their agents see them.
func (a Agents) Open(t testing.TB) (items []fleet.Item) {
	t.Helper()
	for _, l := range a {
		rows, err := l.Pool.Query(t.Context(), "SELECT id::text FROM loopx_fleet.request WHERE closed_at IS NULL")
		if err != nil {
			t.Fatal(err)
		}
		var ids []string
		for rows.Next() {
			var id string
			if err := rows.Scan(&id); err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			item, _, err := l.Item(t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			items = append(items, item)
		}
	}
	return items
}

// Say reports the same progress for every open request that which selects.
func (a Agents) Say(t testing.TB, p fleet.Progress, which func(fleet.Item) bool) {
	t.Helper()
	for _, item := range a.Open(t) {
		if !which(item) {
			continue
		}
		p.Request = item.ID
		if err := a[item.Host].Say(t.Context(), item.Host, p); err != nil {
			t.Fatal(err)
		}
	}
}

// Check gives the same answer to all pending health checks, and returns how many there were.
func (a Agents) Check(t testing.TB, h fleet.Health) (checks int) {
	t.Helper()
	for _, l := range a {
		var rounds map[string]int
		if err := l.Pool.QueryRow(t.Context(), "SELECT jsonb_object_agg(request, round) FROM loopx_fleet.health WHERE pending").Scan(&rounds); err != nil {
			t.Fatal(err)
		}
		for request, round := range rounds {
			h.Round = round
			if err := l.ReportHealth(t.Context(), request, h); err != nil {
				t.Fatal(err)
			}
		}
		checks += len(rounds)
	}
	return checks
}
