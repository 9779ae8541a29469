//go:build faultinject

package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// The rows are in the quarantine, behind the fence of an aborted return. Each command is killed before each of its
// renames and COMMITs, and the walk's properties judge what the printed commands then make of it.
func TestRecoveryWithAFormerServerBroken(t *testing.T) {
	const lost = "sqlite cutover:db1 backup write rollback cutover:db1@7-abort delete"
	step := 1
	if testing.Short() {
		step = 5
	}
	for command, keptWork := range map[string]int{"adopt": 1, "revert:1": 0} {
		for point, killed := 1, true; killed; point += step {
			killed = false
			t.Run(fmt.Sprint(command, " ", point), func(t *testing.T) {
				w := replayWalk(t, lost)
				require.Equal(t, "2", w.server("db1").Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine"))
				w.play(fmt.Sprint(command, "@", point))
				killed = w.action.killed
				require.Len(t, w.work, keptWork)
				if command != "adopt" { // the decision must have survived
					w.play("delete restore:1")
					require.Empty(t, w.work)
				}
				w.play("cutover:file")
			})
		}
	}
}
