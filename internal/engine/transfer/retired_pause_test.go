//go:build unix

package transfer_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAnEntryThatWouldStopOtherGoalsIsHeld(t *testing.T) {
	t.Parallel()
	const active, paused, blog = `"status": "active"`, `"status": "paused"`, `{"id": "blog"}`
	for name, c := range map[string]struct {
		entry, release, neighbour string
		held                      bool
	}{
		"paused":               {paused, "2.4.0", blog, true},
		"stopped":              {`"status": "stopped"`, "9.0.0", blog, true},
		"the earlier key":      {active + `, "activation_state": "active"`, "2.4.0", blog, true},
		"stopped as today":     {active + `, "activation": {"state": "stopped"}`, "2.4.0", blog, false},
		"an earlier LoopX":     {paused, "2.3.0", blog, false},
		"no other Goal":        {paused, "2.4.0", "", false},
		"refused even without": {paused, "2.4.0", `{"id": "blog", ` + paused + `}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
			desk.edit(t, desk.options.Registry, active, c.entry)
			write(t, laptop.options.Registry, `{"goals": [`+c.neighbour+`]}`)
			laptop.options.LoopX = filepath.Join(t.TempDir(), "loopx")
			script := []byte("#!/bin/sh\necho loopx " + c.release + "\n")
			require.NoError(t, fixture.WriteExecutable(laptop.options.LoopX, script, 0o700))
			want := []string{"commands_in_backup"}
			if c.held {
				want = append(want, "registry_would_be_refused")
			}

			laptop.expectHolds(desk.export(false), want...)
		})
	}
}
