package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func TestDraftRepeatsWhatARehearsalHasNamed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	site := ledgertest.New(t, "north")
	ada, _ := people(t, site)
	agents := site.Agents(t, "north")
	key := fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}
	agents.Report(t, "north", fleet.Goal{Key: key, Authority: "legacy", Live: true})
	ada.types(0, "plan", "spring", "--to", "sqlite", "--rehearse")
	change := fleet.Finding{Code: "advice_differs", Record: "ana is offered todo_b instead of todo_a"}
	ready := fleet.Progress{State: fleet.Ready, Findings: []fleet.Finding{change}}
	agents.Say(t, ready, func(fleet.Item) bool { return true })

	out := ada.types(0, "plan", "spring")

	assert.Regexp(t, `north/harbour/crane +`+change.Record, out)
	assert.Contains(t, out, "Every Goal is ready")
	assert.Regexp(t, `north/harbour/crane +`+change.Record, ada.types(0, "start", "spring"))
}
