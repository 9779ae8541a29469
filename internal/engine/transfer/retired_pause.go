package transfer

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// holdIfEntryStopsOtherGoals raises a hold if the installed LoopX would refuse the project's registry once it has the
// restored entry, and other Goals depend on that registry. The machine's registry is safe: only LoopX copies entries
// there.
func (x *restore) holdIfEntryStopsOtherGoals(ctx context.Context) error {
	retired, others := registry.RetiredPause(x.entry), 0
	if retired == "" {
		return nil
	}
	for id, entry := range x.here.registry.Entries {
		if registry.RetiredPause(entry) != "" {
			return nil // LoopX refuses the registry already
		}
		if id != x.goal.ID {
			others++
		}
	}
	program, _ := x.f.LoopX.In(x.f.Registration.Project).Find(ctx) // checkLoopXCompatibility reports a wrong --loopx
	if others > 0 && program.Release.RefusesRetiredPauses() {
		x.addHold("registry_would_be_refused", x.goal.ID, fmt.Sprintf(
			"the Goal's entry has %s, so LoopX %s would refuse this project's whole registry, which has %s",
			retired, program.Release, human.Count(others, "other Goal")))
	}
	return ctx.Err()
}
