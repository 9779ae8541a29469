package cutover

import (
	"cmp"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Note is one labelled row of a preview or a result.
type Note struct {
	Label string `json:"label"`
	Text  string `json:"text"`
}

// Summary describes what a previewed command moves. Counts are zero if it did not read the Goal.
type Summary struct {
	Todos   int    `json:"todos"`
	Leases  int    `json:"leases"`
	Commits uint64 `json:"commits"`
	// Bytes is the size of the history, and HeadBytes that of its newest state.
	Bytes     int64 `json:"bytes"`
	HeadBytes int64 `json:"head_bytes"`
	// MaxStall is the downtime after which the move is undone, zero for no limit.
	MaxStall time.Duration `json:"-"`
	// Downtime is the estimate for a move during which agents write. QuietDowntime is shorter if a rollback to
	// Markdown files can use the archive that it wrote before the freeze.
	Downtime      time.Duration `json:"-"`
	QuietDowntime time.Duration `json:"-"`
	// Supersedes names an earlier migration that cannot be rolled back after this one.
	Supersedes string `json:"supersedes,omitempty"`
	// EndsRollbackTo is the store that the rollback of that migration leads to. It is empty if prune has already
	// ended that rollback.
	EndsRollbackTo authority.Kind `json:"ends_rollback_to,omitempty"`
}

// previewNotesOnOptions returns preview notes for what the request does that the plan's other fields do not show.
func (pl planner) previewNotesOnOptions() (notes []Note) {
	if pl.r.UpgradeJournal {
		notes = append(notes, Note{"Format", "the journal is rewritten in format v1"})
	}
	if pl.r.Follow {
		notes = append(notes, Note{"Follow", "new commits are copied until the command is stopped"})
	}
	if text := pl.describeRehearsedLoopX(); text != "" {
		notes = append(notes, Note{"Rehearsal", text})
	}
	if rehearsed := pl.r.Demand.Rehearsed; rehearsed != nil && rehearsed.GoalID == pl.f.Place.GoalID() {
		notes = append(notes, repeatChanges(rehearsed)...)
	}
	return notes
}

func repeatChanges(rehearsed *hold.Rehearsed) (notes []Note) {
	for _, change := range rehearsed.Changes {
		notes = append(notes, Note{rehearsed.ChangeLabel, change})
	}
	if len(notes) > 0 {
		notes = append(notes, Note{"Rehearsal", "these changes are those of the Goal as it was rehearsed"})
	}
	return notes
}

// describeRehearsedLoopX says if the given rehearsal shows nothing about the installed LoopX.
func (pl planner) describeRehearsedLoopX() string {
	rehearsed := pl.r.Demand.Rehearsed
	if rehearsed == nil {
		return ""
	}
	switch installed := string(pl.f.env().LoopXOfProject().Found()); {
	case rehearsed.LoopX == "":
		return "ran without LoopX, so it does not show that LoopX can use the new store"
	case installed != "" && installed != rehearsed.LoopX:
		return "ran with LoopX " + rehearsed.LoopX + ", but " + installed +
			" is installed; rehearse again to check that release"
	}
	return ""
}

func (pl planner) summarizePlan(p Plan) Summary {
	s := p.Summary
	s.MaxStall = cmp.Or(p.stallLimit, pl.r.MaxStall)
	if read := cmp.Or(p.verifiedStore, p.verifiedFiles); read != nil && len(read.Head) > 0 {
		state := head.Of(read.Head)
		s.Todos = len(state.Todos)
		s.Leases = len(state.Leases)
		s.Commits = uint64(read.End.Cursor)
		s.Bytes = read.Bytes
		s.HeadBytes = int64(len(read.Head))
	}
	switch p.Command {
	case request.CommandCutover, request.CommandFreeze:
		s.Supersedes = lastPromotedMigrationID(pl.seen.Snapshot)
	case request.CommandPromote:
		s.Supersedes = pl.seen.Snapshot.Manifest.Previous
	}
	if s.Supersedes != "" {
		s.EndsRollbackTo = pl.findEndedRollback()
	}
	return s
}

// findEndedRollback returns the store that the Goal can be rolled back to until another migration is promoted, or "".
func (pl planner) findEndedRollback() authority.Kind {
	m := pl.seen.Snapshot.Manifest
	if m != nil && m.Phase != manifest.PhasePromoted {
		m = records.PreviousMigration(pl.f.Folder, m)
	}
	return records.RollbackDestination(m)
}
