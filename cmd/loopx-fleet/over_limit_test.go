package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

func TestDraftNamesEachGoalOverTheLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	site := ledgertest.New(t, "north", "south")
	ada, _ := people(t, site)
	agents := site.Agents(t, "north", "south")
	estimates := map[string]int64{"north": 2813, "south": 1000}
	for host := range estimates {
		key := fleet.Key{Host: host, Registry: "harbour", Goal: "crane"}
		agents.Report(t, host, fleet.Goal{Key: key, Authority: "file", Live: true})
	}
	preview := func() string {
		for host, ms := range estimates {
			isOfHost := func(item fleet.Item) bool { return item.Host == host }
			agents.Say(t, fleet.Progress{State: fleet.Ready, Expected: &ms}, isOfHost)
		}
		return ada.types(0, "plan", "spring")
	}
	ada.types(0, "plan", "spring", "--to", "sqlite")

	out := preview()

	assert.Regexp(t, `north/harbour/crane +2813 ms +9s`, out)
	assert.NotContains(t, out, "south/")
	ada.pastes(out)
	assert.Contains(t, preview(), "Every Goal is ready")
}
