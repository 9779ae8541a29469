package render

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Move is a cutover or rollback, planned or done.
type Move struct {
	Place        authority.Place
	Registration fence.Registration
	From, To     authority.Kind
	Rollback     bool
	// Done leaves out the warnings, which the preview has shown.
	Done bool
	// Several says that the notes apply to several Goals, so they name only folders that all Goals of the
	// runtime root share.
	Several bool
	// Details adds the full path at which the original store is kept.
	Details bool
	// Shorten abbreviates a path for display.
	Shorten func(path string) string
}

// Database is the row that names a PostgreSQL database, its server and the login. After a move to another store, it
// must not be taken for the Goal's new place.
func Database(name string, result cutover.Result) cutover.Note {
	hasMoved := result.Plan == nil && (result.Phase == manifest.PhasePromoted || result.Phase == manifest.PhaseRolledBack)
	if to := result.Authority(); hasMoved && to != "" && to != authority.KindPostgreSQL {
		return cutover.Note{Label: "From", Text: "the PostgreSQL database " + name}
	}
	return cutover.Note{Label: "Database", Text: name}
}

// BackupAdvice follows a move from Markdown files, which git or a backup of the project may have covered.
var BackupAdvice = cutover.Note{
	Label: "Backup",
	Text:  "the store is outside git; back it up with `loopx-migrate export --all --to backup:FOLDER --confirm`",
}

// FailoverAdvice follows a move to PostgreSQL, whose standby may lag.
var FailoverAdvice = cutover.Note{
	Label: "Failover",
	Text:  "can lose commits; to prepare, see docs/lost-server.md#prepare",
}

// Consequences says what a move changes for the user, where the data is afterwards, and where the
// original is kept. The notes have paths, and are for the terminal only.
func (m Move) Consequences() (notes []cutover.Note) {
	add := func(label, text string) { notes = append(notes, cutover.Note{Label: label, Text: text}) }
	folder := manifest.Open(m.Place)
	original, outside := folder.Retired(""), ""
	if m.From == authority.KindLegacy {
		original = folder.Frozen("")
		if !m.Done {
			add("Markdown", "later edits to the file's Todo sections are erased")
		}
		if !pathname.Within(m.Place.SQLiteDir(), m.Registration.Project) {
			outside = ", outside the project"
		}
	}
	switch {
	case m.To == authority.KindSQLite:
		add("Location", m.Shorten(m.Place.SQLiteDir())+outside)
	case m.To == authority.KindFile:
		add("Location", m.Shorten(m.Place.FileDir())+outside)
	case m.To == authority.KindLegacy && m.Registration.StateFile != "":
		add("Location", m.Shorten(m.Registration.StateFile))
	}
	if m.Done && m.From == authority.KindLegacy {
		notes = append(notes, BackupAdvice)
	}
	if m.Done && m.To == authority.KindPostgreSQL {
		notes = append(notes, FailoverAdvice)
	}
	if m.Several {
		original = filepath.Dir(folder.Dir())
	}
	if !m.Rollback && m.From != authority.KindPostgreSQL && m.Details {
		add("Original", m.Shorten(original))
	}
	return notes
}
