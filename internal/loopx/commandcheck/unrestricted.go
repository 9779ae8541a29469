package commandcheck

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Unrestricted has the outcomes of the valid commands on a copy without the Goal's restrictions.
type Unrestricted []Outcome

// RunUnrestricted runs the commands of Work and Archive. If the Goal has soft claims, so has the copy: that mode
// refuses none of the commands that are run in it.
func (p *Prober) RunUnrestricted(ctx context.Context, goal head.Head) (Unrestricted, error) {
	empty := head.Of(p.empty)
	if handoffMode(goal) == coordination.SoftClaim {
		empty.Members.SetText("handoff_mode", string(coordination.SoftClaim))
	}
	if err := p.commitSamples(ctx, empty, AddWorkSamples); err != nil {
		return nil, err
	}
	work, err := p.Work(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.commitSamples(ctx, empty, AddArchiveSamples); err != nil {
		return nil, err
	}
	archives, _, err := p.Archive(ctx)
	return slices.Concat(work.BasicOutcomes, work.OtherOutcomes, archives), err
}

func (p *Prober) commitSamples(ctx context.Context, to head.Head, add SampleAdder) error {
	projection, samples := add(to.Spell(), time.Now())
	p.Samples = samples
	return p.replaceHead(ctx, head.Of(projection))
}

// Excuse marks the outcomes that a rule of the Goal explains, because their commands pass without its restrictions.
// No rule explains a crash.
func (u Unrestricted) Excuse(outcomes []Outcome) {
	for i, o := range outcomes {
		if o.stoppedBy.Code != loopx.NotUsable && u.passes(o.stoppedBy.Command) && u.passes(o.Command) {
			outcomes[i].IsExcused = true
			outcomes[i].Unchecked = "a rule of this Goal prevents it: " + o.Unchecked
		}
	}
}

func (u Unrestricted) passes(command string) bool {
	isTried := func(o Outcome) bool { return o.Command == command }
	hasFailed := func(o Outcome) bool { return isTried(o) && !o.hasPassed() && !o.IsExcused }
	return slices.ContainsFunc(u, isTried) && !slices.ContainsFunc(u, hasFailed)
}
