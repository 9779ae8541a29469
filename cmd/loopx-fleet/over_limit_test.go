package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/demo"
	"github.com/loopx-project/loopx-migrate/fleet/ledger/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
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

func TestFleetWithALargeGoalHasNoFailedAttempt_Slow(t *testing.T) {
	if !fixture.Long() {
		t.Skip("it runs in the long form only, since it moves a Goal of real size under real limits")
	}
	const goals = 3
	o := newOneHostFleet(t, goals-1)
	north := o.site.Hosts[0]
	large := fixture.NewBakery(t, fixture.ReferenceState(fixture.ReferenceTodos))
	north.Registries = append(north.Registries, large.Registry)
	_, err := o.site.Serve()
	require.NoError(t, errors.Join(err, north.Start()))
	ada := person{t, o.site.Server.URL("postgres", demo.Operator), o.site.Program}
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == goals })

	out := ada.types(0, "plan", "spring", "--to", "sqlite", "--soak", "0s", "--writers-stopped")
	for !strings.Contains(out, "--execute") {
		o.waitForState(fleet.Ready, goals)
		out = ada.pastes(out)
		t.Log("\n" + out)
	}
	ada.pastes(out)

	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].Phase == fleet.Done })
	for _, g := range o.writeAndReadReport("spring").Goals {
		assert.Equal(t, "sqlite", g.Authority)
	}
	for _, registry := range north.Registries {
		pattern := filepath.Join(registry, "../../../runtime/authority-transition/loopx-migrate/*/manifest.json")
		paths, _ := filepath.Glob(pattern)
		require.Len(t, paths, 1)
		record, err := os.ReadFile(paths[0])
		require.NoError(t, err)
		assert.NotContains(t, string(record), `"undone"`, "an attempt has failed")
	}
}
