package view

import (
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/canary"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// Canary shows the report of a canary run, in which two agents compete for Todos on one kind of
// store.
func Canary(kind authority.Kind, r canary.Report) screen.Table {
	table := screen.Pairs("CANARY on "+string(kind), "verdict", r.Verdict, "todos completed", strconv.Itoa(r.Todos), "effects", strconv.Itoa(r.Effects)+" under a lease in force",
		"operations", fmt.Sprintf("%d acknowledged, %d asked for again", r.Operations, r.Replays),
		"leases", fmt.Sprintf("%d renewed, %d taken over, %d times an agent stopped", r.Renewals, r.Reclaims, r.FencesLost),
		"races lost", strconv.Itoa(r.TakenFirst), "store not reached", strconv.Itoa(r.Unreachable)+" times")
	for _, fault := range r.Faults {
		table.Mark(true, "FAULT", fault)
	}
	for _, missing := range r.Missing {
		table.Mark(true, "NOT LIVED", missing)
	}
	return table
}
