package cutover

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// maxIdleWait limits how long a freeze waits for LoopX's running reads to finish. A LoopX process that also
// serves other Goals may never be idle.
const maxIdleWait = 2 * time.Second

// simulatedProbeSource is a test writer that offers a simulated substitute. The substitute never
// blocks on the frozen selector or on LoopX's locks.
type simulatedProbeSource interface{ Model() fence.Prober }

// chooseTestWriter chooses the writer that tests the freeze, and decides whether agents wait during the
// downtime instead of being refused. To make agents wait, the run blocks writers on LoopX's locks and readers
// on the selector. That would also block a test write by LoopX itself, so agents wait only if a simulated
// writer can do the test.
func (d direction) chooseTestWriter() (writer fence.Prober, agentsWait bool) {
	writer = d.run.f.Probes(d.fromKind)
	if !d.run.beganDowntime() || !d.canMakeAgentsWait() {
		return writer, false
	}
	switch writer := writer.(type) {
	case simulatedWriter:
		return writer, true
	case fence.CommandProbe:
		return writer, writer.By == "model"
	case simulatedProbeSource:
		// The simulated writer suffices for a LoopX release that is known to obey the frozen
		// selector. For any other release, only a test write by LoopX itself can show that.
		if d.run.f.loopXObeysSelector() {
			return writer.Model(), true
		}
	}
	return writer, false
}

// canMakeAgentsWait is false if either store is in PostgreSQL. A server can delay a run for a long time, and the
// hook in LoopX's processes waits for it instead. It is also false in a rollback to Markdown files: a reader that
// has seen the writer fence cannot be sent back to the files.
func (d direction) canMakeAgentsWait() bool {
	to := d.to.Traits()
	return !d.from.Traits().InServer && !to.InServer && !to.IsMarkdown
}

// testsFreezeWithLoopX reports whether a cutover or a rollback starts LoopX during the downtime.
func (d direction) testsFreezeWithLoopX() bool {
	_, isLoopX := d.run.f.Probes(d.fromKind).(simulatedProbeSource)
	return isLoopX && !(d.canMakeAgentsWait() && d.run.f.loopXObeysSelector())
}

func (f *Flow) loopXObeysSelector() bool {
	r := f.env().LoopXOfProject().Found()
	return r.Known() && !r.IgnoresSelector()
}

// freezeSelectorSoReadersWait freezes the selector so that new readers wait, and lets reads finish
// that began under the old selector.
func (d direction) freezeSelectorSoReadersWait(ctx context.Context) (err error) {
	runtimes := make(chan []int, 1)
	go func() { runtimes <- system.LoopXProcesses() }()
	d.run.resumeReaders, err = fence.Suspend(d.run.f.Place, d.run.m)
	if err == nil && !d.from.Traits().IsMarkdown { // Markdown files are not moved, so reads in flight are safe
		limit := min(time.Until(d.run.timer.expiryTime())/2, maxIdleWait+deadline.ExtraPatience)
		awaitProcessesIdle(ctx, <-runtimes, limit)
	}
	return err
}

// awaitProcessesIdle waits until each process has been idle once, which shows that its earlier reads have
// finished: LoopX never sleeps during a read. The wait is needed because such a read takes no lock and opens
// the store by name several times, so it would fail if the store moved.
func awaitProcessesIdle(ctx context.Context, pids []int, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for pids = slices.DeleteFunc(pids, system.Idle); len(pids) > 0; pids = slices.DeleteFunc(pids, system.Idle) {
		if lockfile.Pause(ctx, time.Millisecond) != nil {
			return
		}
	}
}

// sendWaitingReadersTo releases the readers that wait on the frozen selector, and directs them to a
// store. The selector on disk must already lead there durably.
func (r *run) sendWaitingReadersTo(to storeops.Endpoint) {
	if r.resumeReaders == nil {
		return
	}
	switch now := fence.ReadSelector(r.f.Place); {
	case to.Traits().IsMarkdown: // Markdown files cannot be named by a selector, so the readers are refused
		r.resumeReaders(nil)
	case now.State == fence.SelectorAbsent:
		// The readers have already opened a selector and cannot be told that there is none, so give
		// them one that names the journal.
		text, _ := fence.SelectionText(fence.Selection{
			Provider:      r.m.Source.Kind,
			GoalID:        r.m.GoalID,
			StoreIdentity: r.m.Source.Identity,
		})
		r.resumeReaders(text)
	default:
		r.resumeReaders(now.Text)
	}
}
