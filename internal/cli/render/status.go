package render

import (
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// GoalStatus is a Goal's status together with the directories that the output of status mentions.
type GoalStatus struct {
	health.Status
	Root   string // the runtime root
	Folder string // the migration folder, relative to Root
}

// StatusScreen builds the status screen. If the manifest is missing or unreadable, a note says where it
// belongs.
func (s GoalStatus) StatusScreen(goal string) StatusScreen {
	n := NewStatusScreen(goal, s.Status)
	record := s.Position.Record
	if (record == states.ManifestMissing || record == states.ManifestUnreadable) &&
		s.State == "record_"+string(record) {
		n.Notes = append(n.Notes, "The manifest belongs in "+s.Folder+" under the runtime root.")
	}
	return n
}

// Facts returns the status for JSON output, as alternating names and values. The caller adds the
// state and the authority.
func (s GoalStatus) Facts() []any {
	facts := []any{"position", s.Position.Row().Name, "position_id", s.Position.Row().ID}
	if s.hasManifest() {
		facts = append(facts, "migration", MigrationFacts(s.Manifest))
	}
	if newest := s.Position.Newest(); newest.Cursor != 0 {
		facts = append(facts, "cursor", newest.Cursor.String())
	}
	h := s.Health
	if h.Running.PID != 0 {
		facts = append(facts, "running", map[string]any{"command": lockHolderCommand(h.Running), "process": h.Running.PID})
	}
	if h.Rollback != (storeops.Headroom{}) {
		facts = append(facts, "way_back", map[string]any{"commits_left": h.Rollback.Commits, "journal_full_percent": h.Rollback.Full})
	}
	if d := h.Display; d.Committed != 0 {
		facts = append(facts, "display", map[string]any{"committed": d.Committed, "shown": d.Shown, "pending": d.Pending()})
	}
	if len(h.Display.Remarks) > 0 {
		facts = append(facts, "remarks", h.Display.Remarks)
	}
	if len(h.Locks) > 0 {
		facts = append(facts, "stuck_locks", h.Locks)
	}
	if h.LoopX != nil {
		facts = append(facts, "loopx", h.LoopX)
	}
	facts = append(facts, h.Shared.Facts()...)
	if len(s.Tripped) > 0 {
		facts = append(facts, "tripped", ViolationFacts(s.Tripped))
	}
	return facts
}

func (s GoalStatus) hasManifest() bool {
	return s.Manifest != nil && s.Position.Record != states.ManifestMissing &&
		s.Position.Record != states.ManifestUnreadable
}

// Details returns the tables of status --details: the authority, the fences, the migration and its
// completed steps.
func (s GoalStatus) Details() []screen.Table {
	tables := []screen.Table{
		Authority(s.Root, s.Verdict, s.Observation),
		screen.Pairs("STATE", "id", s.Position.Row().ID, "means", s.Position.Describe()),
	}
	switch {
	case s.Position.Record == states.ManifestMissing:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "manifest missing, but the fence of "+s.Verdict.Migration+" is in place", "belongs in", s.Folder))
	case s.Position.Record == states.ManifestUnreadable:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "manifest unreadable: its content cannot be trusted", "folder", s.Folder))
	case s.Manifest == nil:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "none: loopx-migrate has no manifest for this Goal"))
	default:
		migration := Migration(s.Status)
		if room := s.Health.Rollback; room != (storeops.Headroom{}) {
			migration.Add("rollback", fmt.Sprintf("possible for about %d more commits (journal %d%% full)", room.Commits, room.Full))
		}
		tables = append(tables, migration, VerifiedSteps(s.Manifest))
	}
	if d := s.Health.Display; d.Committed != 0 {
		tables = append(tables, screen.Pairs("STATE FILE", "store is at", "cursor "+d.Committed.String(), "file shows", "cursor "+d.Shown.String()))
	}
	evidence := screen.Table{Title: "EVIDENCE"}
	for _, text := range s.Health.Evidence {
		evidence.Add(text)
	}
	return append(tables, evidence, Violations(s.Tripped))
}
