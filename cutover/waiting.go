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

// longestDrain limits the wait for reads in flight, since a LoopX that serves other Goals may never be idle.
const longestDrain = 2 * time.Second

// modelled is a test writer that has a substitute which neither opens the selector nor takes a lock behind a fence.
type modelled interface{ Model() fence.Prober }

// testWriter chooses who has to be refused behind the fence, and with that whether agents wait for this run: its
// writers on LoopX's locks, its readers on the selector. A test write by LoopX itself would wait with them.
func (l leg) testWriter() (writer fence.Prober, agentsWait bool) {
	writer = l.w.f.Probes(l.kind)
	// A server can keep a run waiting for long, and the hook waits for it. A reader that has seen the writer
	// fence cannot be sent back to Markdown.
	if to := l.to.Traits(); l.w.timer == nil || l.from.Traits().Fixed || to.Fixed || to.Files {
		return writer, false
	}
	switch writer := writer.(type) {
	case simulatedWriter:
		return writer, true
	case fence.CommandProbe:
		return writer, writer.By == "model"
	case modelled:
		// Only its own test write shows that any other release obeys the frozen selector.
		if r := l.w.f.installation().Found(); (r.Known() || r.Read()) && !r.IgnoresSelector() {
			return writer.Model(), true
		}
	}
	return writer, false
}

// suspend freezes the selector so that readers wait, and lets those finish that have read the old one.
func (l leg) suspend(ctx context.Context) (err error) {
	runtimes := make(chan []int, 1)
	go func() { runtimes <- system.Processes(agentsRuntime) }()
	l.w.resumeReaders, err = fence.Suspend(l.w.f.Place, l.w.m)
	if err == nil && !l.from.Traits().Files { // Markdown stays where it is
		drain(ctx, <-runtimes, min(time.Until(l.w.timer.due())/2, longestDrain))
	}
	return err
}

// agentsRuntime recognizes LoopX's background process, which reads every store. Those of this program's checks
// are left out.
func agentsRuntime(args []byte) bool {
	return bytes.Contains(args, []byte("effect_runtime_server.ts\x00--info\x00")) && !bytes.Contains(args, []byte("loopx-migrate-loopx-"))
}

// drain waits until each process has been idle once. A read takes no lock and opens the store by name several
// times, so it would fail if the store moved. But it never sleeps, so an idle process has none in flight.
func drain(ctx context.Context, pids []int, limit time.Duration) {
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
func (w *walk) forwardReaders(to side.Store) {
	if w.resumeReaders == nil {
		return
	}
	switch now := fence.ReadSelector(w.f.Place); {
	case to.Traits().Files: // no selector leads to Markdown
		w.resumeReaders(nil)
	case now.State == fence.SelectorAbsent:
		// They have opened a selector and cannot be told that there is none, so it names the journal.
		text, _ := fence.SelectionText(fence.Selection{Provider: w.m.Source.Kind, GoalID: w.m.GoalID, StoreIdentity: w.m.Source.Identity})
		w.resumeReaders(text)
	default:
		w.resumeReaders(now.Text)
	}
}
