package view

import (
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/canary"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// Canary shows the report of a canary run, in which two agents compete for Todos on one kind of
// store.
func Canary(kind authority.Kind, r canary.Report) screen.Table {
	table := screen.Pairs("CANARY on "+string(kind), "verdict", r.Verdict, "Todos completed", strconv.Itoa(r.Todos), "effects", strconv.Itoa(r.Effects)+" under a valid lease",
		"operations", fmt.Sprintf("%d acknowledged, %d replayed", r.Operations, r.Replays),
		"leases", fmt.Sprintf("%d renewed, %d taken over, %d lost by their agent", r.Renewals, r.Reclaims, r.FencesLost),
		"races lost", strconv.Itoa(r.TakenFirst), "store unreachable", strconv.Itoa(r.Unreachable)+" times")
	for _, fault := range r.Faults {
		table.Mark(true, "FAULT", fault)
	}
	for _, missing := range r.Missing {
		table.Mark(true, "NOT EXERCISED", missing)
	}
	return table
}
