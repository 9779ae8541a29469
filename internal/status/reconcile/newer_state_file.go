package reconcile

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// When a store is lost, the state file that LoopX rendered from it may be all that is left of its newest Todos.

// LastKnownCursor returns the newest commit that a store is known to have had, according to the manifest (which
// may be nil), this host's record of the commits it has seen, and the state file.
func LastKnownCursor(g *storeops.Goal, m *manifest.Manifest, store manifest.Binding) authority.Cursor {
	_, last := readStateFile(g)
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == store.Identity {
		last = max(last, seen.Cursor)
	}
	if m != nil {
		last = max(last, m.Source.Cursor, m.Target.Cursor)
	}
	if m != nil && m.Rollback != nil {
		last = max(last, m.Rollback.RolledBackFrom.Cursor)
	}
	return last
}

// readStateFile returns the state file and the commit from which it was last rendered, or zero.
func readStateFile(g *storeops.Goal) (state []byte, rendered authority.Cursor) {
	state, _ = markdown.ReadState(g.Registration.StateFile) // status reports a file that is missing or unreadable
	return state, ShownCursor(state)
}

// ShownCursor returns the cursor that a state file displays, or 0.
func ShownCursor(state []byte) (cursor authority.Cursor) {
	marks, _ := markdown.Watermarks(state) // an unreadable file shows no cursor
	for _, mark := range marks {
		cursor = max(cursor, storename.CursorOf(mark.Revision))
	}
	return cursor
}

// ShownCursorOf is like [ShownCursor], but counts only the revisions that begin with one of these names. A database's
// revisions begin with its identity, and a journal's with its kind.
func ShownCursorOf(state []byte, stores ...string) (cursor authority.Cursor) {
	marks, _ := markdown.Watermarks(state) // a file with broken markers still has them
	for _, mark := range marks {
		if slices.ContainsFunc(stores, func(s string) bool { return strings.HasPrefix(string(mark.Revision), s+":") }) {
			cursor = max(cursor, storename.CursorOf(mark.Revision))
		}
	}
	return cursor
}

// DescribeStateFileKept says what [KeepStateFile] will do, or returns "" if the state file shows nothing newer
// than cursor end, and has its prose.
func DescribeStateFileKept(g *storeops.Goal, continues authority.Kind, end authority.Cursor) string {
	_, rendered := readStateFile(g)
	switch lost := FindLostProse(g, continues); {
	case lost.Restored != nil:
		return "keep any Todos that the state file shows, and bring its lost prose back from " + lost.Where
	case rendered <= end:
		return ""
	case Traits(g, continues).IsMarkdown:
		return "keep the Todos that the state file shows, also the newer ones"
	}
	return "save the state file in the quarantine, since it shows Todos of lost commits, and update it"
}

// KeepStateFile saves a state file that shows commits after cursor end in the quarantine folder id, and returns
// the copy's path relative to the runtime root. If the Goal continues in Markdown files, it removes the marks of
// rendering, so that the displayed Todos become the Goal's Todos, and brings lost prose back.
func KeepStateFile(g *storeops.Goal, id string, continues authority.Kind, end authority.Cursor) (saved string, err error) {
	state, rendered := readStateFile(g)
	restored := FindLostProse(g, continues).Restored
	if rendered > end || restored != nil {
		if saved, err = SaveStateFile(g, id); err != nil {
			return "", err
		}
	}
	own := state
	if restored != nil {
		own = withoutCopiedRows(g, restored, state)
	}
	if own = markdown.Unmarked(own); Traits(g, continues).IsMarkdown && !bytes.Equal(own, state) {
		return saved, storeops.PutFile(g.Registration.StateFile, own)
	}
	return saved, nil
}

// FindLostProse compares the state file with its saved copies, if the Goal continues in Markdown files.
func FindLostProse(g *storeops.Goal, continues authority.Kind) markdown.ProseComparison {
	state, _ := readStateFile(g)
	isUnreadable := state == nil && pathname.Exists(g.Registration.StateFile)
	if !Traits(g, continues).IsMarkdown || isUnreadable || g.Registration.StateFile == "" {
		return markdown.ProseComparison{}
	}
	snap, _ := g.Folder.Load() // without a manifest, no copy is known
	return g.CompareProse(snap.Manifest, state)
}

// withoutCopiedRows removes the rows that came back with the prose, if the state file displays them already.
func withoutCopiedRows(g *storeops.Goal, restored, state []byte) []byte {
	shown, err := markdown.Inspect(markdown.Files{Goal: g.Place.GoalID(), State: state}, time.Time{}).Projection()
	if err != nil || ShownCursor(state) == 0 {
		return restored
	}
	rest, _ := markdown.RemoveCopies(restored, shown)
	return rest
}

// SaveStateFile copies the state file to the quarantine folder id, and returns the copy's path relative to the runtime
// root. It returns "" if there is no readable state file.
func SaveStateFile(g *storeops.Goal, id string) (saved string, err error) {
	state, _ := readStateFile(g)
	if state == nil {
		return "", nil
	}
	path := filepath.Join(g.Folder.Quarantine(id), filepath.Base(g.Registration.StateFile))
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	return g.Place.Rel(path), storeops.PutFile(path, state)
}
