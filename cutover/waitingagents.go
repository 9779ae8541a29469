package cutover

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// maxIdleWait limits the wait for reads in flight, since a LoopX that serves other Goals may never be idle.
const maxIdleWait = 2 * time.Second

// simulatedProbeSource is a test writer that has a substitute which neither opens the selector nor takes a lock behind a fence.
type simulatedProbeSource interface{ Model() fence.Prober }

// chooseProber chooses who has to be refused behind the fence, and with that whether agents wait for this run: its
// writers on LoopX's locks, its readers on the selector. A test write by LoopX itself would wait with them.
func (d direction) chooseProber() (writer fence.Prober, agentsWait bool) {
	writer = d.run.f.Probes(d.fromKind)
	// A server can keep a run waiting for long, and the hook waits for it. A reader that has seen the writer
	// fence cannot be sent back to Markdown.
	if to := d.to.Traits(); d.run.timer == nil || d.from.Traits().Fixed || to.Fixed || to.Files {
		return writer, false
	}
	switch writer := writer.(type) {
	case simulatedWriter:
		return writer, true
	case fence.CommandProbe:
		return writer, writer.By == "model"
	case simulatedProbeSource:
		// Only its own test write shows that any other release obeys the frozen selector.
		if r := d.run.f.projectLoopX().Found(); (r.Known() || r.Read()) && !r.IgnoresSelector() {
			return writer.Model(), true
		}
	}
	return writer, false
}

// suspendSelector freezes the selector so that readers wait, and lets those finish that have read the old one.
func (d direction) suspendSelector(ctx context.Context) (err error) {
	runtimes := make(chan []int, 1)
	go func() { runtimes <- system.Processes(isAgentRuntime) }()
	d.run.resumeReaders, err = fence.Suspend(d.run.f.Place, d.run.m)
	if err == nil && !d.from.Traits().Files { // Markdown stays where it is
		awaitIdle(ctx, <-runtimes, min(time.Until(d.run.timer.dueTime())/2, maxIdleWait))
	}
	return err
}

// isAgentRuntime recognizes LoopX's background process, which reads every store. Those of this program's checks
// are left out.
func isAgentRuntime(args []byte) bool {
	return bytes.Contains(args, []byte("effect_runtime_server.ts\x00--info\x00")) && !bytes.Contains(args, []byte("loopx-migrate-loopx-"))
}

// awaitIdle waits until each process has been idle once. A read takes no lock and opens the store by name several
// times, so it would fail if the store moved. But it never sleeps, so an idle process has none in flight.
func awaitIdle(ctx context.Context, pids []int, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for pids = slices.DeleteFunc(pids, system.Idle); len(pids) > 0; pids = slices.DeleteFunc(pids, system.Idle) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// forwardReaders sends waiting readers to a store, once the selector durably leads there.
func (r *run) forwardReaders(to side.Store) {
	if r.resumeReaders == nil {
		return
	}
	switch now := fence.ReadSelector(r.f.Place); {
	case to.Traits().Files: // no selector leads to Markdown
		r.resumeReaders(nil)
	case now.State == fence.SelectorAbsent:
		// They have opened a selector and cannot be told that there is none, so it names the journal.
		text, _ := fence.SelectionText(fence.Selection{Provider: r.m.Source.Kind, GoalID: r.m.GoalID, StoreIdentity: r.m.Source.Identity})
		r.resumeReaders(text)
	default:
		r.resumeReaders(now.Text)
	}
}
