package storeops

import (
	"bytes"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// NewerFilesKept is the code of the hold for a rollback that leaves the Markdown files unchanged,
// because they contain newer work.
const NewerFilesKept = "newer_files_kept"

// FilesAreNewer reports whether the Markdown files are newer than the store, so that a rollback would
// leave them unchanged. The migration must not be final. The store's head, identified by headDigest, is
// still the imported one. The files contain all Todos and leases of that head, and newer work as
// well.
func FilesAreNewer(g *Goal, m *manifest.Manifest, headDigest authority.Digest) bool {
	if m == nil || m.Kept == nil || m.Final() || headDigest != m.Source.HeadDigest {
		return false
	}
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return false
	}
	saved, errKept := readSavedCopy(s.frozenCopyPath(), m.Kept.SHA256)
	live, errLive := g.LoadFiles()
	if errKept != nil || errLive != nil || live.Digest() == m.Kept.Files || lastRenderedCursor(live.State) != 0 {
		return false
	}
	if bytes.HasPrefix(saved.Files.State, live.State) && len(live.State) < len(saved.Files.State) {
		return false // a truncation inside the last Todo looks like an edit of it
	}
	live.Mode = saved.Files.Mode
	before, errKept := markdown.Inspect(saved.Files, g.now()).Projection()
	now, errLive := markdown.Inspect(live, g.now()).Projection()
	if errKept != nil || errLive != nil || bytes.Equal(before, now) {
		return false
	}
	was, is := head.Of(before), head.Of(now)
	leaseFiles := leasesByName(live)
	todoGone := func(todo head.Record) bool { return is.Todos.Text(todo.TodoID) == nil }
	leaseGone := func(lease head.Record) bool {
		_, exists := leaseFiles[lease.TodoID+".json"]
		return !exists
	}
	return !slices.ContainsFunc(was.Todos, todoGone) && !slices.ContainsFunc(was.Leases, leaseGone)
}

func leasesByName(f markdown.Files) map[string]markdown.LeaseEntry {
	entries := make(map[string]markdown.LeaseEntry, len(f.Leases))
	for _, e := range f.Leases {
		entries[e.Name] = e
	}
	return entries
}

// keepsNewerFiles reports whether the operator accepted that this rollback leaves newer Markdown
// files unchanged.
func (s markdownStore) keepsNewerFiles(staged markdown.Kept) bool {
	if s.m.Kept == nil {
		return false
	}
	return staged.Files.Digest() == s.m.Kept.Files && FilesAreNewer(s.g, s.m, s.m.Rollback.RolledBackFrom.HeadDigest) &&
		slices.ContainsFunc(s.m.Accepted, func(a manifest.Accepted) bool { return a.Hold == NewerFilesKept })
}

// revertLeasesInMemory replaces the lease files in *base by those of the saved copy. It returns the
// names of the files that differed, and a hold for them. The hold cannot be accepted if one of them
// is a link or a folder, because only regular files can be saved and replaced.
func revertLeasesInMemory(base *markdown.Files, kept markdown.Files) ([]string, hold.Hold) {
	h := holdOfWrittenLeases("lease files were written since the freeze")
	var names []string
	live, frozen := leasesByName(*base), leasesByName(kept)
	for _, e := range slices.Concat(base.Leases, kept.Leases) {
		now, isThere := live[e.Name]
		then, wasThere := frozen[e.Name]
		if !strings.HasSuffix(e.Name, ".json") || strings.Contains(e.Name, ".lock") || isThere == wasThere && bytes.Equal(now.Bytes, then.Bytes) {
			continue
		}
		names = append(names, e.Name)
		if !e.Regular {
			h.Acceptable, h.Detail = false, "a link or folder has the name of a lease file; move it away"
		}
	}
	base.Leases = kept.Leases
	return names, h
}

func holdOfWrittenLeases(finding string) hold.Hold {
	return hold.Hold{
		Code:       "lease_files_written",
		Record:     "task-leases",
		Acceptable: true,
		Detail:     finding + "; if accepted, the store's leases replace them, and a copy is saved in the migration folder",
	}
}
