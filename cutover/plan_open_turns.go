package cutover

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// previewNotesOnOpenTurns warns before a move that agents may be in the middle of a turn. LoopX after 2.1.1 saves the
// store's identity with each turn, and refuses the turn's result if that has changed. The saved files do not show
// which turns have ended.
func (pl planner) previewNotesOnOpenTurns() []Note {
	_, moves := movingCommands[pl.r.Command]
	folder := filepath.Join(filepath.Dir(pl.f.Place.LeaseDir()), "checkpoint-contexts")
	if !moves || !hasVisibleFile(folder) {
		return nil
	}
	const text = "agents may have open turns, which a move probably invalidates; let them finish first (docs/downtime.md)"
	return []Note{{"Open turns", text}}
}

func hasVisibleFile(folder string) (found bool) {
	// A folder that is missing or unreadable shows no turn.
	_ = fs.WalkDir(os.DirFS(folder), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found
}
