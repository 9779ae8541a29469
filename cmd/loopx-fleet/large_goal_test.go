//go:build scale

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

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestFleetWithALargeGoalHasNoFailedAttempt(t *testing.T) {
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
