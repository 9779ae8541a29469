package storeops

import (
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CompareProse compares a state file with the copies that were saved since the Goal left its Markdown files. m is the
// manifest, or nil, of the move back to them.
func (g *Goal) CompareProse(m *manifest.Manifest, state []byte) markdown.ProseComparison {
	if m == nil {
		return markdown.ProseComparison{}
	}
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return markdown.ProseComparison{}
	}
	originals, _ := s.loadOriginals() // the move itself reports a damaged copy
	return markdown.CompareProse(state, nil, s.readStateFileCopies(originals))
}

// CompareReplacedProse is like [Goal.CompareProse], for the state file that the rollback or export m has replaced.
func (g *Goal) CompareReplacedProse(m *manifest.Manifest) markdown.ProseComparison {
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return markdown.ProseComparison{}
	}
	written, _ := markdown.ReadState(g.Registration.StateFile) // a file that cannot be read has no line
	before := written
	if replaced, err := readSavedCopy(s.preRollbackCopyPath(), authority.Digest{}); err == nil {
		before = replaced.Files.State
	}
	originals, _ := s.loadOriginals()
	return markdown.CompareProse(before, written, s.readStateFileCopies(originals))
}

// readStateFileCopies yields the versions of the state file that project has saved, newest first, and then that of
// originals, which may be nil. It skips a version that it cannot read.
func (s markdownStore) readStateFileCopies(originals *markdown.Files) iter.Seq[markdown.SavedCopy] {
	return func(yield func(markdown.SavedCopy) bool) {
		imported := s.findImport()
		paths := pathname.Glob(s.g.Folder.Frozen(""), "*/before-project-*.json")
		if originals != nil {
			since := imported.listMigrationsSince()
			paths = slices.DeleteFunc(paths, func(path string) bool {
				return !slices.Contains(since, filepath.Base(filepath.Dir(path)))
			})
		}
		slices.SortStableFunc(paths, func(a, b string) int { return modifiedAt(b).Compare(modifiedAt(a)) })
		for _, path := range paths {
			saved, err := readSavedCopy(path, authority.Digest{})
			c := markdown.SavedCopy{Where: s.g.Place.Rel(path), SavedAt: modifiedAt(path), State: saved.Files.State}
			if err == nil && !yield(c) {
				return
			}
		}
		if originals != nil {
			path := imported.frozenCopyPath()
			yield(markdown.SavedCopy{Where: s.g.Place.Rel(path), SavedAt: modifiedAt(path), State: originals.State})
		}
	}
}

// listMigrationsSince returns the ids of the import s and of all later moves. The copies of earlier ones may have prose
// that was deleted since. The files' times cannot tell them apart, because copying a folder changes those.
func (s markdownStore) listMigrationsSince() []string {
	ids := []string{s.m.MigrationID}
	current, _ := s.g.Folder.Load() // the move itself reports an unreadable manifest
	for _, m := range records.Manifests(s.g.Folder, current.Manifest) {
		isBetweenStores := m.Kept == nil && m.Fence != nil
		if isBetweenStores && s.m.Fence != nil && !m.Fence.FrozenAt.Before(s.m.Fence.FrozenAt) {
			ids = append(ids, m.MigrationID)
		}
	}
	return ids
}

// modifiedAt returns the zero time for a file that cannot be examined.
func modifiedAt(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
