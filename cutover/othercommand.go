package cutover

import (
	"os"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/position"
)

// otherCommand is the command that holds the Goal's operator lock, or empty. adopt and prune ask for
// the status under their own lock, so one of this process counts only if it is a move.
func (f *Flow) otherCommand() string {
	holder := lockfile.Running(f.Folder.OperatorLock())
	name := strings.TrimPrefix(holder.Operation, "loopx-migrate ")
	if holder.PID == os.Getpid() && !isMove(name) {
		return ""
	}
	return name
}

func isMove(command string) bool {
	_, is := stepCommands()[command]
	return is || command == CommandResume
}

// ignoreStoresInTransit forgets what looks like a loss in a store that a running move is loading,
// locking or renaming. That move verifies it, and nobody else can act on it meanwhile. What was
// seen of the authority always counts.
func ignoreStoresInTransit(record position.Record, seen *position.Sight) {
	if record.Manifest == nil || record.Manifest.Intent == nil {
		return
	}
	p := position.Locate(record, *seen)
	suspect := func(s position.Spot) bool {
		return s.Where == position.WhereNowhere || s.Where == position.WhereTwo || s.How != position.HowBound
	}
	if p.Leads != position.EndA && p.Leads != position.EndOther && suspect(p.A) {
		seen.A = position.Glance{Name: seen.A.Name}
	}
	if p.Leads != position.EndB && suspect(p.B) {
		seen.B = position.Glance{Name: seen.B.Name}
	}
}
