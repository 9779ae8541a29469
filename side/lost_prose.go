package side

import (
	"os"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/stores/prose"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CompareProse compares a state file with the copies that were saved since the Goal left its Markdown files. m is the
// manifest, or nil, of the move back to them.
func (g *Goal) CompareProse(m *manifest.Manifest, state []byte) prose.Comparison {
	if m == nil {
		return prose.Comparison{}
	}
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return prose.Comparison{}
	}
	originals, _ := s.loadOriginals() // the move itself reports a damaged copy
	return prose.Compare(state, s.loadStateFileCopies(originals))
}

// loadStateFileCopies returns the state file of originals, which may be nil, and then the last versions that project
// has saved since. It skips a version that it cannot read.
func (s markdownStore) loadStateFileCopies(originals *legacy.Files) (copies []prose.Copy) {
	const maxVersions = 8 // they are read during the downtime
	var importedAt time.Time
	var importedCursor authority.Cursor
	if originals != nil {
		imported := s.findImport()
		importedAt, importedCursor = modifiedAt(imported.frozenCopyPath()), imported.m.Source.Cursor
		copies = append(copies, prose.Copy{Where: s.g.Place.Rel(imported.frozenCopyPath()), State: originals.State})
	}
	paths := pathname.Glob(s.g.Folder.Frozen(""), "*/before-project-*.json")
	paths = slices.DeleteFunc(paths, func(path string) bool { return modifiedAt(path).Before(importedAt) })
	slices.SortStableFunc(paths, func(a, b string) int { return modifiedAt(a).Compare(modifiedAt(b)) })
	for _, path := range paths[max(0, len(paths)-maxVersions):] {
		saved, err := readSavedCopy(path, authority.Digest{})
		shown := lastRenderedCursor(saved.Files.State)
		predatesImport := shown != 0 && shown < importedCursor // copying a folder can change the files' times
		if err == nil && !predatesImport {
			copies = append(copies, prose.Copy{Where: s.g.Place.Rel(path), State: saved.Files.State})
		}
	}
	return copies
}

// modifiedAt returns the zero time for a file that cannot be examined.
func modifiedAt(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
