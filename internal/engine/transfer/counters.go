package transfer

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

// chooseCounters decides on the Goal's counters in the project's registry. They come with its entry, and leave
// nothing to choose: a counter that fell would admit work that a stop or a removal has ended.
func (x *restore) chooseCounters(context.Context) error {
	here := x.here.registry.Counters(x.goal.ID)
	if wanted := here.AtLeast(x.goal.Counters).ForEntry(x.entry); x.entry != nil && !wanted.Equal(here) {
		x.counters = &wanted
	}
	return nil
}

// installCounters writes the chosen counters. An undo does not lower them again, so a restore of the store runs this
// step last.
func (in installation) installCounters(ctx context.Context) error {
	if in.open.Counters == nil {
		return nil
	}
	return registry.Edit(ctx, in.open.Registry, in.f.LockWait, func(project *registry.Registry) {
		entry, _ := registry.ParseObject([]byte(in.open.Entry)) // the entry was parsed before it was recorded
		project.PutCounters(in.open.GoalID, project.Counters(in.open.GoalID).AtLeast(*in.open.Counters).ForEntry(entry))
	})
}
