package storeops

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The consumers in LoopX 2.1.1. A consumer reads a Goal's commits and remembers the cursor from
// which to continue.
const (
	Display    = "display"     // the Todo sections of the state file
	RunHistory = "run_history" // each refresh of the state records the commit that it read
)

// Consumers lists the readers of a Goal's commits, each with the last commit that it has processed.
// Cursors are the same in every store, so a consumer continues at the same commit after a
// migration. A consumer whose cursor is missing or unreadable is omitted, because no decision
// depends on the list.
func Consumers(g *Goal, m *manifest.Manifest, head authority.Head) (all []manifest.Consumer) {
	if shown, found := FindRenderedCursor(g, m, head); found {
		all = append(all, manifest.Consumer{Name: Display, Cursor: shown})
	}
	if cursor, found := newestCursorInRunHistory(filepath.Join(g.Place.Root(), "goals", g.Place.GoalID(), "runs", "index.jsonl")); found {
		all = append(all, manifest.Consumer{Name: RunHistory, Cursor: min(cursor, head.Cursor)})
	}
	return all
}

// ConsumersIn returns the [Consumers] of a Goal whose target is now the authority.
func ConsumersIn(ctx context.Context, g *Goal, m *manifest.Manifest) []manifest.Consumer {
	head, err := Query(ctx, g.Stores, QuickReadRef(g, m.Target), authority.History.Load)
	if err != nil {
		return nil // the list is only informative, and the target is already verified
	}
	return Consumers(g, m, head)
}

// FindRenderedCursor returns the cursor of the last commit that the state file shows. LoopX renders the file
// after each change of a Todo, and writes the commit's revision into it. For a file that is unchanged
// since it was imported, the result is the cursor of the import. m may be nil.
func FindRenderedCursor(g *Goal, m *manifest.Manifest, head authority.Head) (authority.Cursor, bool) {
	state, err := markdown.ReadState(g.Registration.StateFile)
	if err != nil {
		return 0, false
	}
	marks, all, err := markdown.Shows(state, head.Projection)
	switch {
	case err != nil:
		return 0, false
	case all:
		return head.Cursor, true
	case len(marks) == 0 && isImportOf(m, state) && m.Source.Cursor == head.Cursor:
		return head.Cursor, true // no earlier import can be newer, and agents may be waiting
	case len(marks) == 0:
		at, found := cursorOfStateFileImport(g.Folder, m, authority.DigestOf(state))
		if found && at != head.Cursor && markdown.Brings(state, g.Place.GoalID(), head.Projection) {
			at = head.Cursor
		}
		return at, found
	}
	shown := head.Cursor
	for _, mark := range marks {
		shown = min(shown, storename.CursorOf(mark.Revision))
	}
	return shown, true
}

func isImportOf(m *manifest.Manifest, state []byte) bool {
	return m != nil && m.Kept != nil && m.Kept.State == authority.DigestOf(state)
}

// cursorOfStateFileImport returns the cursor of the latest import of a state file with this digest.
// It also searches closed manifests, because the Goal may have been migrated again since.
func cursorOfStateFileImport(f *manifest.Folder, m *manifest.Manifest, state authority.Digest) (at authority.Cursor, found bool) {
	for _, r := range manifestsOfMarkdownImports(f, m) {
		if r.Kept.State == state && r.Source.Cursor > at {
			at, found = r.Source.Cursor, true
		}
	}
	return at, found
}

// manifestsOfMarkdownImports returns the current and closed manifests of the migrations that
// imported Markdown files.
func manifestsOfMarkdownImports(f *manifest.Folder, m *manifest.Manifest) []*manifest.Manifest {
	all := []*manifest.Manifest{m}
	if now, err := f.Load(); err == nil { // m may belong to a planned migration, and differ from the saved manifest
		all = append(all, now.Manifest)
	}
	all = append(all, records.Manifests(f, nil)...) // no decision depends on a manifest that cannot be read
	return slices.DeleteFunc(all, func(r *manifest.Manifest) bool { return r == nil || r.Kept == nil })
}

// newestCursorInRunHistory returns the newest commit that the run history names. It reads only the
// end of the file, which grows with every run.
func newestCursorInRunHistory(index string) (authority.Cursor, bool) {
	const end = 1 << 20
	text, err := readFileTail(index, end)
	if err != nil {
		return 0, false
	}
	for len(text) > 0 {
		line := text[bytes.LastIndexByte(text, '\n')+1:]
		text = bytes.TrimSuffix(text[:len(text)-len(line)], []byte("\n"))
		var run struct {
			Source struct {
				Cursor string `json:"cursor"`
			} `json:"todo_source"`
		}
		if json.Unmarshal(line, &run) != nil {
			continue
		}
		if cursor, err := authority.ParseCursor(run.Source.Cursor); err == nil {
			return cursor, true
		}
	}
	return 0, false
}

func readFileTail(path string, n int64) (_ []byte, err error) {
	file, err := system.Open(path)
	if err != nil {
		return nil, err
	}
	defer Closing(file, &err)
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, max(0, info.Size()-n), n))
}
