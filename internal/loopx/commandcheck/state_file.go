package commandcheck

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
)

// checkStateFileUpdate adds a Todo, which the state file must then show. LoopX answers with success even if it could
// not update that file, from which agents read their Todos.
func (p *Prober) checkStateFileUpdate(ctx context.Context) (ProbeResult, error) {
	if err := p.replaceHead(ctx, p.newSample().head); err != nil {
		return ProbeResult{}, err
	}
	add := p.add("[P2] "+p.Samples.title("shown"), p.Samples.class)
	add.name = notchecked.Add
	o, err := p.run(ctx, add)
	if err != nil || !o.hasPassed() {
		return ProbeResult{Outcomes: []Outcome{o}}, err
	}
	state, err := markdown.ReadState(p.stateFile)
	if err != nil {
		return ProbeResult{}, err
	}
	if _, isCurrent, _ := markdown.Shows(state, p.now.Spell()); !isCurrent { // a malformed file shows nothing
		o.addDifference("", "state file", "updated", "not updated")
	}
	return ProbeResult{Outcomes: []Outcome{o}}, nil
}
