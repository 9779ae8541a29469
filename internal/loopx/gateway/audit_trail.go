package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// trailSchema is the version of each line of the audit trail. Lines written by release 0.4.0 have none.
const trailSchema = "loopx_migrate_service_trail_v1"

// maxTrail is the size at which the audit trail is rotated, about 50,000 commits. One older file is kept.
const maxTrail = 8 << 20

// Event is a line of the service's audit trail. It holds no secret and none of the Goal's content.
type Event struct {
	At   time.Time `json:"at"`
	Host string    `json:"host"`
	// Event is joined, left, commit or refused. A commit is recorded before it is applied; if it then
	// fails, a refusal with the same operation follows.
	Event       string           `json:"event"`
	OperationID string           `json:"operation_id,omitempty"`
	Cursor      authority.Cursor `json:"cursor,omitempty"`
	Reason      authority.Reason `json:"reason,omitempty"`

	// Versioned is false for an event of release 0.4.0, whose commits did not enter seen.json.
	Versioned bool `json:"-"`
}

type trailLine struct {
	Schema string `json:"schema_version"`
	Event
}

// trail writes one Goal's audit trail, the log of what joined hosts did.
type trail struct {
	path    string
	mu      sync.Mutex
	refused map[[2]string]time.Time // the time of the last recorded refusal, by host and reason
}

func (t *trail) append(e Event) error {
	e.At, e.OperationID = timestamp(), e.OperationID[:min(len(e.OperationID), 200)]
	line, err := json.Marshal(trailLine{trailSchema, e})
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if info, err := os.Stat(t.path); err == nil && info.Size() >= maxTrail {
		if err := faultio.Rename(t.path, t.path+".1"); err != nil {
			return err
		}
	}
	return atomicfile.AppendLine(t.path, line)
}

// isRepeatedRefusal reports whether the host had the same refusal within the last minute. This keeps a revoked host,
// which goes on polling, from flooding the audit trail.
func (t *trail) isRepeatedRefusal(host string, reason authority.Reason) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := [2]string{host, string(reason)}
	if last, seen := t.refused[key]; seen && time.Since(last) < time.Minute {
		return true
	}
	t.refused[key] = time.Now()
	return false
}

// Trail returns the retained events of a Goal, oldest first.
func Trail(place authority.Place) (events []Event, err error) {
	for _, name := range []string{trailName + ".1", trailName} {
		text, err := system.ReadAtMost(recordPath(place, name), 2*maxTrail)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for line := range bytes.Lines(text) {
			var l trailLine
			err := json.Unmarshal(line, &l)
			if err != nil || l.Schema != trailSchema {
				if newer := versioned.CheckVersion(name, line, trailSchema); newer != nil {
					return nil, failure.Refuse(failure.KindRefused, "service_file_unusable", "%s", newer).
						WithRemedy("upgrade loopx-migrate")
				}
			}
			l.Versioned = l.Schema != ""
			if err == nil { // skip a partial line: its commit was never applied
				events = append(events, l.Event)
			}
		}
	}
	return events, nil
}

// commitsInAuditTrail returns the commits of the audit trail that were not refused afterwards, by cursor. A cursor that
// recurs belongs to a later history, which replaces the earlier one from there on.
func commitsInAuditTrail(place authority.Place) (commits []Event, err error) {
	events, err := Trail(place)
	for _, e := range events {
		last := len(commits) - 1
		switch {
		case e.Event == "commit":
			for last >= 0 && commits[last].Cursor >= e.Cursor {
				last--
			}
			commits = append(commits[:last+1], e)
		case e.Event == "refused" && last >= 0 && e.Host == commits[last].Host && e.OperationID == commits[last].OperationID &&
			e.Reason != authority.ReasonOutcomeUnknown:
			commits = commits[:last]
		}
	}
	return commits, err
}

// CommittedAfter returns the audit trail's commits after a cursor.
func CommittedAfter(place authority.Place, cursor authority.Cursor) ([]Event, error) {
	commits, err := commitsInAuditTrail(place)
	return slices.DeleteFunc(commits, func(e Event) bool { return e.Cursor <= cursor }), err
}
