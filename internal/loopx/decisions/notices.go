package decisions

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// A local change is often undone by a gateway in the background, whose output nobody reads. The message that reports
// it is therefore kept in a file until a command has printed it.

const (
	// NoticesName is the file of notices in Host.Dir. It is separate from RecordName, which release 0.5.0 must still
	// be able to read.
	NoticesName = "notices.json"
	maxNotices  = 20
)

var noticesFormat = versioned.Format{Schema: "loopx_migrate_service_notices_v1"}

type notices struct {
	Schema string   `json:"schema_version"`
	GoalID string   `json:"goal_id"`
	Lines  []string `json:"lines"`
}

func (h Host) noticesPath() string { return filepath.Join(h.Dir, NoticesName) }

func (h Host) readNotices() []string {
	var n notices
	if noticesFormat.Read(h.noticesPath(), &n) != nil {
		return nil // status also reports the changes, from the followRecord
	}
	return n.Lines
}

// TakeNotices returns the messages about undone changes that no command has printed yet, and deletes them.
func (h Host) TakeNotices(ctx context.Context) []string {
	if !pathname.Exists(h.noticesPath()) {
		return nil
	}
	lock, err := lockfile.AcquireKernel(context.WithoutCancel(ctx), h.recordPath(), lockWait, "loopx-migrate follow")
	lines := h.readNotices()
	if err == nil {
		_ = errors.Join(noticesFormat.Remove(h.noticesPath()), lock.Release()) // at worst the notices are printed again
	}
	return lines
}

// notify stores a notice. Call it under the followRecord's lock and before the change, so that no crash leaves a
// change unreported.
func (r *syncRound) notify(text string) {
	line := human.Clean("Goal " + r.Place.GoalID() + ": " + text)
	lines := r.readNotices()
	if !slices.Contains(lines, line) {
		lines = append(lines[max(0, len(lines)+1-maxNotices):], line)
		// Ignore errors: a full disk must not prevent the installation of a stop.
		_ = noticesFormat.Write(r.noticesPath(), notices{noticesFormat.Schema, r.Place.GoalID(), lines})
	}
	if r.OnUndo != nil {
		r.OnUndo(line)
	}
}

func (r *syncRound) recordOverwrittenChange(part, what, copy string) {
	r.Undone[part] = undoneChange{What: what, Copy: copy, At: time.Now().UTC().Truncate(time.Second)}
}

// reportOverwrittenChange reports a local change that is about to be replaced. copy is the path of its backup, or "".
func (r *syncRound) reportOverwrittenChange(part, what, copy string) {
	if r.initialProse != "" { // a joining host has only LoopX's defaults or a clone's files, so report nothing
		return
	}
	text := "the serving host's version replaced " + what + "."
	if copy != "" {
		text, copy = text+" A copy is in "+copy+".", r.Place.Rel(copy)
	}
	r.recordOverwrittenChange(part, what, copy)
	r.notify(text + " Make such changes on " + servingHostLabel(r.update.ServingHost) + ".")
}

func servingHostLabel(name string) string {
	if name == "" {
		return "the serving host"
	}
	return fmt.Sprintf("the serving host, %.100s", name)
}
