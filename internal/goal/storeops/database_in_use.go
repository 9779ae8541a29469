package storeops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// gracePeriod is how long to wait for a LoopX command in flight. Such a command ends its transaction
// and renders the state file within moments.
const gracePeriod = 2 * time.Second

// OpenDatabaseHolds returns a hold for each process that uses the live SQLite database for longer than a LoopX command
// does (see [system.DatabaseUsers]). The checkpoint would wait for it during the downtime. LoopX's own background
// process raises none: its transactions end once the freeze stops the agents.
func OpenDatabaseHolds(ctx context.Context, g *Goal, m *manifest.Manifest, live Role) (holds []hold.Hold) {
	old, is := g.Endpoint(m, live).(sqliteStore)
	if !is {
		return nil
	}
	database := old.defaultLocationRef(driver.AccessReadOnly).Path
	ofLoopX := system.LoopXProcesses()
	stay := slices.DeleteFunc(system.DatabaseUsers(database), func(pid int) bool {
		return slices.Contains(ofLoopX, pid)
	})
	for until := time.Now().Add(gracePeriod); len(stay) > 0 && time.Now().Before(until); {
		if lockfile.Pause(ctx, gracePeriod/20) != nil {
			return nil
		}
		now := system.DatabaseUsers(database)
		stay = slices.DeleteFunc(stay, func(pid int) bool { return !slices.Contains(now, pid) })
	}
	for _, pid := range stay {
		holds = append(holds, hold.Hold{Code: "database_open", Record: describeProcess(pid),
			Detail: "another process is using the SQLite database, which would prolong the downtime",
			Remedy: "stop " + describeProcess(pid)})
	}
	return holds
}

func describeProcess(pid int) string {
	if pid <= 0 {
		return "another process"
	}
	return fmt.Sprintf("%s[%d]", system.Name(pid), pid)
}

// explainOpenDatabase rewrites the error of a checkpoint that failed because the database is in use,
// so that it names the processes that use it. It returns other errors unchanged.
func explainOpenDatabase(database string, err error) error {
	var names []string
	for _, pid := range system.DatabaseUsers(database) {
		names = append(names, describeProcess(pid))
	}
	if _, reason := authority.ReasonOf(err); reason != authority.ReasonWriteUnavailable || len(names) == 0 {
		return err
	}
	refusal := *failure.AsRefusal(err)
	refusal.Sentence = "the database is in use by " + strings.Join(names, ", ")
	return &refusal
}
