package rehearsal

import (
	"cmp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/side"
)

// sideBySide does the same on several arms at once. Each gets a run with a report of its own, and those are
// joined in the order of the arms. Steps whose times are reported as measurements must not use it.
func (r *run) sideBySide(activity string, arms []*arm, do func(*run, *arm) error) error {
	branches, errs := make([]run, len(arms)), make([]error, len(arms))
	slots := make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))
	var mu sync.Mutex
	var running []*arm
	update := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		change()
		r.announce(activity, running...)
	}
	var group sync.WaitGroup
	for i, a := range arms {
		branches[i] = *r
		branches[i].Watch = nil
		branches[i].report = &evidence.Rehearsal{StartedAt: r.report.StartedAt, Environment: r.report.Environment}
		slots <- struct{}{}
		update(func() { running = append(running, a) })
		group.Go(func() {
			errs[i] = do(&branches[i], a)
			update(func() { running = slices.DeleteFunc(running, func(other *arm) bool { return other == a }) })
			<-slots
		})
	}
	group.Wait()
	for _, b := range branches {
		r.report.Phases, r.report.Verdicts = append(r.report.Phases, b.report.Phases...), append(r.report.Verdicts, b.report.Verdicts...)
		for _, n := range b.report.NotChecked {
			r.leaveOnce(n.What, n.Why)
		}
	}
	return cmp.Or(errs...)
}

// announce reports a step that has no count of its own. view.Progress has the words for each.
func (r *run) announce(activity string, arms ...*arm) {
	if r.Watch == nil || len(arms) == 0 {
		return
	}
	names := make([]string, len(arms))
	for i, a := range arms {
		names[i] = a.name
	}
	r.Watch(side.Progress{Act: activity, Arm: strings.Join(names, ", ")})
}
