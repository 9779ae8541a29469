package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func TestEachOfferedCommandStandsBelowItsPurpose_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	site := ledgertest.New(t, "north")
	ada, _ := people(t, site)
	agents := site.Agents(t, "north")
	crane := fleet.Key{Registry: "harbour", Goal: "crane"}
	agents.Report(t, "north", fleet.Goal{Key: crane, Authority: "legacy", Live: true})
	all := func(fleet.Item) bool { return true }
	screenOf := func(exit int, typed string) string {
		return strings.ReplaceAll(ada.types(exit, strings.Fields(typed)...), ada.program, "loopx-fleet")
	}
	assert.Contains(t, screenOf(0, "--output=table plan spring --to sqlite"),
		"\n\nTo see the plan:\n  loopx-fleet --output table plan spring\n")
	assert.Contains(t, screenOf(0, "--output=json plan spring"), `"next":["loopx-fleet --output=json plan spring"]`)
	assert.Contains(t, screenOf(2, "statr spring --execute"), "\n\nTry:\n  loopx-fleet start spring --execute\n")

	holds := []fleet.Finding{{Code: "handoff_mode_unsaid"}, {Code: "claim_owner_not_registered", Acceptable: true}}
	agents.Say(t, fleet.Progress{State: fleet.Held, Findings: holds}, all)
	assert.Contains(t, screenOf(3, "start spring"), `

To change the plan:
  loopx-fleet plan spring --handoff-mode auto
Then, to accept the holds:
  loopx-fleet accept spring claim_owner_not_registered --owner 'YOUR NAME' --reason 'THE REASON'
Or, to skip what cannot move:
  loopx-fleet skip spring held --reason 'THE REASON'
Or, to have the agents preview again:
  loopx-fleet plan spring --again
`)

	screenOf(0, "plan spring --handoff-mode auto")
	agents.Say(t, fleet.Progress{State: fleet.Ready}, all)
	assert.Contains(t, screenOf(0, "plan spring"), "hard_lease if agents took leases")
	assert.Regexp(t, `\n\nnext:\n  loopx-fleet start spring .* --execute\n$`, screenOf(0, "start spring"))
}
