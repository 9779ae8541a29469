package render

import (
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
)

// Canary shows the report of a canary run, in which two agents compete for Todos on one kind of
// store.
func Canary(kind authority.Kind, r canary.Report) screen.Table {
	table := screen.Pairs("Canary on "+kind.Called()+": "+r.Verdict, "Todos completed", strconv.Itoa(r.Todos),
		"Effects", strconv.Itoa(r.Effects)+" under a valid lease",
		"Operations", fmt.Sprintf("%d acknowledged, %d replayed", r.Operations, r.Replays),
		"Leases", fmt.Sprintf("%d renewed, %d taken over, %d lost by their agent", r.Renewals, r.Reclaims, r.FencesLost),
		"Races lost", strconv.Itoa(r.TakenFirst), "Store unreachable", strconv.Itoa(r.Unreachable)+" times")
	for _, fault := range r.Faults {
		table.Mark(true, "Fault", fault)
	}
	for _, missing := range r.Missing {
		table.Mark(true, "Not exercised", missing)
	}
	return table
}
