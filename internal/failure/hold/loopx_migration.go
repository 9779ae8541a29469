package hold

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// LoopX's authority-archive migrate holds the maintenance lock throughout, and goes on after its command has stopped
// waiting. It selects the source, writes its record, fills and audits the target, and only then selects that. It never
// writes to the source, and only a repetition of the same plan reads the record.

// adviseOnLoopXMigration says how to finish or abandon LoopX's own migration with the given plan digest.
func adviseOnLoopXMigration(place authority.Place, planDigest string) string {
	if pid := lockfile.MarkerOwner(place.MaintenanceLock()); pid != 0 {
		return fmt.Sprintf("wait: process %d holds the Goal's lock, so LoopX is probably still migrating it. "+
			"To stop that migration, end the process", pid)
	}
	command := cmdline.Shell([]string{"loopx", "authority-archive", "migrate", "--goal-id", place.GoalID(),
		"--plan", "PLAN_FILE", "--plan-sha256", planDigest, "--execute"})
	finish := "it is no longer running, unless in another container. To finish it, run `" + command + "` in the project"

	folder := filepath.Join(place.LocalProvider(), planDigest)
	target := readMigrationTarget(folder)
	selected := fence.ReadSelector(place).Selection
	leftovers := place.Rel(folder)
	switch {
	case target == "" || selected == nil: // it is unknown which store has the Goal
		return finish
	case selected.StoreIdentity == target:
		return finish + ". The Goal is already in the new store, so you may instead move " + leftovers +
			" out of the runtime root"
	case selected.Provider == authority.KindFile && strings.HasPrefix(string(target), "sqlite:"):
		leftovers += " and " + place.Rel(place.Database()) + "*"
	case selected.Provider == authority.KindSQLite && strings.HasPrefix(string(target), "file:"):
		leftovers += " and any " + place.Rel(place.Journal())
	}
	return finish + "; LoopX refuses if agents have written since. To abandon it and leave the Goal in " +
		selected.Provider.Called() + ", move " + leftovers + " out of the runtime root"
}

// readMigrationTarget returns the identity of the store that the migration in a folder fills, or "".
func readMigrationTarget(folder string) authority.Identity {
	var record struct {
		Target authority.Identity `json:"target_store_identity"`
	}
	text, err := system.ReadAtMost(filepath.Join(folder, "recovery.json"), system.MaxRecord)
	if err != nil || json.Unmarshal(text, &record) != nil {
		return ""
	}
	return record.Target
}
