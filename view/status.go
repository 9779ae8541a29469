package view

import (
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// Seen is a status with what else was looked at for it.
type Seen struct {
	cutover.Status
	Root   string // the runtime root
	Folder string // where the record belongs, relative to it
	// Back is how much room the way back to a journal has, the zero value where that is not known.
	Back side.Room
	// Committed is the newest commit that the state file could show, 0 where there is nothing to show it in; Shown
	// is the newest that it does show. Served is set where LoopX never renders the file itself.
	Committed, Shown authority.Cursor
	Served           bool
	Unknown          []string // Todos that are in the state file alone
	Missing          bool     // the state file is the authority, and is not there
	// Elsewhere is a revision that the state file shows although it is the authority.
	Elsewhere authority.Revision
	// Remarks are work outside the authority and what blocks a rollback.
	Remarks []hold.Hold
	// Running is a command that works on the Goal now, in another process, and empty for none.
	Running string
	Process int
}

// nearlyFull is from when on a journal that is to come back is warned of, in percent.
const nearlyFull = 75

// Tonight is the screen of it, with what somebody has to know besides.
func (s Seen) Tonight(goal string) Night {
	n := Tonight(goal, s.Status)
	if s.Running != "" { // what it has begun is not left over, and another command would only wait for it
		n.ways, n.idle = nil, false
		n.running = fmt.Sprintf("The command %s is running (process %d). Wait for it, or stop it with Ctrl-C there.", s.Running, s.Process)
	}
	if record := s.Position.Record; record == position.RecordMissing || record == position.RecordUnreadable {
		n.Notes = append(n.Notes, "The manifest belongs in "+s.Folder+" below the runtime root.")
	}
	for _, trip := range s.Tripped {
		n.Notes = append(n.Notes, "A retired store was written to: "+trip.Detail+".")
	}
	if s.Back.Full >= nearlyFull {
		n.Notes = append(n.Notes, "A rollback is "+s.wayBack()+".")
	}
	if s.pending() {
		n.Notes = append(n.Notes, "Committed, and not yet in the state file: "+s.behind()+".")
	}
	if s.Missing {
		n.Notes = append(n.Notes, "LoopX cannot read the Goal: "+legacy.Moved+".")
	}
	if s.Elsewhere != "" {
		n.Notes = append(n.Notes, "The state file shows a store that this runtime root does not have ("+screen.Clean(string(s.Elsewhere))+
			"): an older backup was restored, or another runtime root has the Goal. Find that out before you migrate.")
	}
	for _, remark := range s.Remarks {
		n.Notes = append(n.Notes, screen.Clean(strings.ToUpper(remark.Detail[:1])+remark.Detail[1:])+".")
	}
	if s.Outside() != nil {
		n.idle = false
	}
	return n
}

// Outside is the error with which status ends while work lies outside the authority, else nil.
func (s Seen) Outside() error {
	for _, remark := range s.Remarks {
		if remark.Code == side.WorkOutside {
			return &hold.Refusal{Kind: hold.KindUnproved, Reason: remark.Code, Sentence: remark.Detail, Err: errors.New(remark.Local)}
		}
	}
	return nil
}

func (s Seen) pending() bool { return s.Committed > s.Shown }

// behind says what the state file lacks, and what brings it up to date.
func (s Seen) behind() string {
	text := "the commits after cursor " + s.Shown.String() + ". "
	if !s.Served {
		text += "LoopX's next write shows them, or "
	}
	return text + "`loopx-migrate project --confirm` updates the file"
}

// Facts are what machines are told of it beside the state and the authority, names before values.
func (s Seen) Facts() []any {
	facts := []any{"position", s.Position.Row().Name, "position_id", s.Position.Row().ID}
	if s.recorded() {
		facts = append(facts, "migration", MigrationFacts(s.Manifest))
	}
	if newest := s.Position.Newest(); newest.Cursor != 0 {
		facts = append(facts, "cursor", newest.Cursor.String())
	}
	if s.Running != "" {
		facts = append(facts, "running", map[string]any{"command": s.Running, "process": s.Process})
	}
	if s.Back != (side.Room{}) {
		facts = append(facts, "way_back", map[string]any{"commits_left": s.Back.Commits, "journal_full_percent": s.Back.Full})
	}
	if s.Committed != 0 {
		facts = append(facts, "display", map[string]any{"committed": s.Committed, "shown": s.Shown, "pending": s.pending()})
	}
	if len(s.Remarks) > 0 {
		facts = append(facts, "remarks", s.Remarks)
	}
	if len(s.Tripped) > 0 {
		facts = append(facts, "tripped", TripFacts(s.Tripped))
	}
	return facts
}

func (s Seen) recorded() bool {
	return s.Manifest != nil && s.Position.Record != position.RecordMissing && s.Position.Record != position.RecordUnreadable
}

// Details are stores, fences, and what each step has proved.
func (s Seen) Details() []screen.Table {
	tables := []screen.Table{Authority(s.Root, s.Verdict, s.Observation), screen.Pairs("STATE", "id", s.Position.Row().ID, "name", s.Position.Row().Name, "means", s.Position.Means())}
	switch {
	case s.Position.Record == position.RecordMissing:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "record missing: the fence of "+s.Verdict.Migration+" is there without it", "belongs in", s.Folder))
	case s.Position.Record == position.RecordUnreadable:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "record unreadable: what it says cannot be trusted", "it is in", s.Folder))
	case s.Manifest == nil:
		tables = append(tables, screen.Pairs("MIGRATION", "state", "none: there is no manifest of a migration by this tool"))
	default:
		migration := Migration(s.Status)
		if s.Back != (side.Room{}) {
			migration.Mark(s.Back.Full >= nearlyFull, "rollback", s.wayBack())
		}
		tables = append(tables, migration, Proved(s.Manifest))
	}
	if s.Committed != 0 {
		text := "shows all of it"
		if s.pending() {
			text = s.behind()
		}
		tables = append(tables, screen.Pairs("DISPLAY", "committed", "cursor "+s.Committed.String(), "state file", text))
	}
	return append(tables, Tripped(s.Tripped))
}

// wayBack says for how many commits the way back to a journal is still open.
func (s Seen) wayBack() string {
	text := fmt.Sprintf("open for about %d more commits; the journal would be %d%% full", about(s.Back.Commits), s.Back.Full)
	if s.Back.Full < nearlyFull {
		return text
	}
	text += ": roll back before that, or stay for good"
	if s.Manifest.Source.Format == authority.FormatFileV0 {
		text += " (rollback --upgrade-journal needs much less)"
	}
	return text
}

// about keeps the first two digits of an estimate.
func about(n int64) int64 {
	unit := int64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return n / unit * unit
}
