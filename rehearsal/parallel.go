package rehearsal

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// runInParallel calls do for several arms concurrently. Each call gets a run with its own report, and the
// reports are merged in the order of the arms. Steps that measure a downtime must not use it.
func (r *run) runInParallel(activity string, arms []*arm, do func(*run, *arm) error) error {
	branches := make([]*run, len(arms))
	errs := make([]error, len(arms))
	slots := make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))
	var mu sync.Mutex
	var running []*arm
	update := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		change()
		r.reportActivity(activity, running...)
	}
	var group sync.WaitGroup
	for i, a := range slices.Backward(arms) { // PostgreSQL is usually the last arm, and the slowest
		branches[i] = r.branchForGoroutine()
		slots <- struct{}{}
		update(func() { running = slices.Insert(running, 0, a) })
		group.Go(func() {
			errs[i] = do(branches[i], a)
			update(func() { running = slices.DeleteFunc(running, func(other *arm) bool { return other == a }) })
			<-slots
		})
	}
	group.Wait()
	for _, b := range branches {
		r.mergeBranchReport(b)
	}
	return cmp.Or(errs...)
}

// branchForGoroutine returns a copy of the run for another goroutine, with an empty report and no progress callback.
func (r *run) branchForGoroutine() *run {
	b := *r
	b.Watch = nil
	b.report = &evidence.Rehearsal{StartedAt: r.report.StartedAt, Environment: r.report.Environment}
	return &b
}

// mergeBranchReport adds the report of a branch that has ended.
func (r *run) mergeBranchReport(b *run) {
	r.report.Phases = append(r.report.Phases, b.report.Phases...)
	r.report.Verdicts = append(r.report.Verdicts, b.report.Verdicts...)
	for _, n := range b.report.NotChecked {
		r.addUnchecked(n)
	}
}

// backgroundStep is a step that runs concurrently with later steps.
type backgroundStep struct {
	branch   *run
	cancel   context.CancelFunc
	progress chan progress.Report // holds the newest report, and is closed when the step has ended
	err      error
}

// startInBackground starts a step in a goroutine. Its progress and results are reported only by awaitBackgroundStep.
func (r *run) startInBackground(ctx context.Context, step func(*run, context.Context) error) *backgroundStep {
	b := &backgroundStep{branch: r.branchForGoroutine(), progress: make(chan progress.Report, 1)}
	ctx, b.cancel = context.WithCancel(ctx)
	b.branch.Watch = func(p progress.Report) {
		select {
		case <-b.progress:
		default:
		}
		b.progress <- p
	}
	go func() {
		defer close(b.progress)
		b.err = step(b.branch, ctx)
	}()
	return b
}

// awaitBackgroundStep shows the progress of a background step until it has ended, and adds its report.
func (r *run) awaitBackgroundStep(b *backgroundStep) error {
	for p := range b.progress {
		if r.Watch != nil {
			r.Watch(p)
		}
	}
	r.mergeBranchReport(b.branch)
	return b.err
}

// stop cancels the step and waits for it. b may be nil, or may have ended already.
func (b *backgroundStep) stop() {
	if b == nil {
		return
	}
	b.cancel()
	for open := true; open; {
		_, open = <-b.progress
	}
}

// reportActivity reports the start of a step that has no progress counter. render.Progress has the text for
// each activity.
func (r *run) reportActivity(activity string, arms ...*arm) {
	if r.Watch == nil || len(arms) == 0 {
		return
	}
	names := make([]string, len(arms))
	for i, a := range arms {
		names[i] = a.name
	}
	r.Watch(progress.Report{Act: activity, Arm: strings.Join(names, ", ")})
}
