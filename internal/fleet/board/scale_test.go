package board

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// many is how many Goals the benchmarks pretend. docs/reference/fleet.md says how to run them.
const many = 100_000

// BenchmarkPage opens pages of a fleet whose plan has all its Goals.
func BenchmarkPage(b *testing.B) {
	w := newWorld(b)
	w.Fill(b, many, "4 minutes")
	viewer := w.signedIn(b, ledgertest.Viewer)
	b.Run("snapshot", func(b *testing.B) {
		for b.Loop() {
			if _, err := w.ledger.Snapshot(b.Context(), ""); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("sweep", func(b *testing.B) {
		if err := w.ledger.Sweep(b.Context()); err != nil { // the first one closes requests and makes jobs
			b.Fatal(err)
		}
		for b.Loop() {
			if err := w.ledger.Sweep(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
	})
	// An agent reports all Goals of its host each time, also those that are as they were.
	b.Run("report", func(b *testing.B) {
		list, _, err := w.ledger.Goals(b.Context(), fleet.Filter{Host: "north"}, "goal", 0, many)
		if err != nil {
			b.Fatal(err)
		}
		goals := make([]fleet.Goal, len(list))
		for i, e := range list {
			goals[i] = e.Goal
		}
		north := w.As(b, "north")
		for b.Loop() {
			if err := north.Report(b.Context(), fleet.Agent{Host: "north", Started: time.Now()}, goals); err != nil {
				b.Fatal(err)
			}
		}
	})
	for name, page := range map[string]string{
		"list": "/", "host": "/?host=north", "standing": "/?state=frozen", "state": "/?state=given_back", "plan": "/?plan=spring&state=ready", "hold": "/?hold=lease_live",
		"text": "/?text=crane-0999", "size": "/?sort=size", "last": fmt.Sprintf("/?from=%d", many-goalsPerPage), "goal": "/goal?host=east&registry=harbour&goal=anchor-000099",
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if status, text := viewer.get(page); status != http.StatusOK {
					b.Fatal(text)
				}
			}
		})
	}
	sizes(b, w.Site)
}

func sizes(b *testing.B, site *ledgertest.Site) {
	b.Log(site.DB.Text(b, `SELECT string_agg(format('%s.%s %s', nspname, relname, pg_size_pretty(pg_total_relation_size(c.oid))), ', ' ORDER BY pg_total_relation_size(c.oid) DESC)
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND nspname LIKE 'loopx_fleet%' AND pg_total_relation_size(c.oid) > 1000000`))
	b.Log("the database has", site.DB.Text(b, "SELECT pg_size_pretty(pg_database_size(current_database()))"))
}

// pretended is an agent that has nothing to do and says so.
type pretended struct {
	river.WorkerDefaults[ledger.Job]
	host string
	l    *ledger.Ledger
	done *sync.WaitGroup
}

func (p *pretended) Work(ctx context.Context, job *river.Job[ledger.Job]) error {
	defer p.done.Done()
	return p.l.Say(ctx, p.host, fleet.Progress{Request: job.Args.Request, State: fleet.Ready, Attempt: 1})
}

// BenchmarkQueue plans all Goals and lets five agents look at them, which do nothing but report.
func BenchmarkQueue(b *testing.B) {
	hosts := []string{"a", "b", "c", "d", "e"}
	site := ledgertest.New(b, hosts...)
	operator := site.As(b, ledgertest.Operator)
	keys := make([]fleet.Key, many)
	for i := range keys {
		keys[i] = fleet.Key{Host: hosts[i%len(hosts)], Registry: "harbour", Goal: fmt.Sprintf("crane-%06d", i)}
	}
	for b.Loop() {
		began := time.Now()
		if err := operator.Draft(b.Context(), fleet.Plan{Name: "spring", Target: "sqlite"}, keys); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(many/time.Since(began).Seconds(), "planned/s")
		began = time.Now()
		var done sync.WaitGroup
		done.Add(many)
		for _, host := range hosts {
			l, workers := site.As(b, host), river.NewWorkers()
			river.AddWorker(workers, &pretended{host: host, l: l, done: &done})
			client, err := l.Client(river.Config{Queues: map[string]river.QueueConfig{fleet.Queue(host): {MaxWorkers: 500}}, Workers: workers, LeaderElectionDisabled: true, FetchCooldown: 10 * time.Millisecond})
			if err != nil {
				b.Fatal(err)
			}
			if err := client.Start(b.Context()); err != nil {
				b.Fatal(err)
			}
			b.Cleanup(func() {
				if err := client.Stop(context.Background()); err != nil {
					b.Error(err)
				}
			})
		}
		done.Wait()
		b.ReportMetric(many/time.Since(began).Seconds(), "jobs/s")
	}
	sizes(b, site)
}
