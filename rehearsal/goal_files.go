package rehearsal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// goalFile is one file of a Goal, with its path in the source and in a copy.
type goalFile struct {
	from string // the path in the source
	rel  string // the slash-separated path relative to a copy's folder
}

// linkError reports a link or special file in the source. A copied link would still point to the source.
type linkError struct{ rel string }

// Error names the link, relative to the folder that was copied.
func (e *linkError) Error() string {
	return "the goal's files contain a link, or something that is not a regular file: " + e.rel
}

// The paths of the runtime root, the state file and the event logs, relative to a copy's folder.
const (
	runtimeRel = "runtime"
	stateRel   = "project/ACTIVE_GOAL_STATE.md"
	logsRel    = "project/event-logs"
)

// isExcludedFromCopy reports whether a file must not be copied: locks of running processes, SQLite's shared
// memory, and this program's host-specific data (paths, servers, grants, outcomes and seen commits).
func isExcludedFromCopy(rel string) bool {
	base := filepath.Base(rel)
	unreadable := runtime.GOOS == "windows" && strings.HasSuffix(base, ".lock") // Windows cannot read a locked file
	if unreadable || strings.Contains(base, ".ts-effect.lock") || strings.HasSuffix(base, "-shm") {
		return true
	}
	if _, inside, found := strings.Cut(rel, "authority-transition/loopx-migrate/"); found {
		_, own, _ := strings.Cut(inside, "/")
		excluded := []string{
			"host.json", "grants.json", "operator", "outcomes/", "quarantine/", "seen.json", "staging/",
		}
		return slices.ContainsFunc(excluded, func(name string) bool { return strings.HasPrefix(own, name) })
	}
	return false
}

// listGoalFiles lists every file that belongs to the Goal, sorted by its path in a copy.
func listGoalFiles(place authority.Place, registration fence.Registration) ([]goalFile, error) {
	var all []goalFile
	add := func(path, rel string) error {
		found, err := listFilesUnder(path, rel)
		all = append(all, found...)
		return err
	}
	roots := []string{
		place.Selector(),
		place.Journal(),
		place.StoreIdentity(),
		place.Database(),
		place.Database() + "-wal",
		place.WriterFence(),
		place.ShadowManagement(),
		place.ShadowOutbox(),
		place.LocalProvider(),
		filepath.Join(place.Root(), "goals", place.GoalID()),
		place.Migration(),
	}
	for _, path := range roots {
		if err := add(path, pathInCopy(place, path)); err != nil {
			return nil, err
		}
	}
	if registration.StateFile != "" {
		for _, suffix := range []string{"", ".lock"} {
			if err := add(registration.StateFile+suffix, stateRel+suffix); err != nil {
				return nil, err
			}
		}
	}
	for key, path := range registration.EventLogs {
		if err := add(path, logsRel+"/"+key); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b goalFile) int { return strings.Compare(a.rel, b.rel) })
	return slices.CompactFunc(all, func(a, b goalFile) bool { return a.rel == b.rel }), nil
}

// listFilesUnder lists the regular files at or under a path. The path need not exist.
func listFilesUnder(path, rel string) ([]goalFile, error) {
	var found []goalFile
	err := filepath.WalkDir(path, func(at string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // an agent may also remove a folder during the walk
			return nil
		}
		if err != nil {
			return err
		}
		inside, err := filepath.Rel(path, at)
		if err != nil {
			return err
		}
		name := rel
		if inside != "." {
			name += "/" + filepath.ToSlash(inside)
		}
		switch {
		case entry.IsDir() || isExcludedFromCopy(name):
			return nil
		case !entry.Type().IsRegular():
			return &linkError{name}
		}
		found = append(found, goalFile{at, name})
		return nil
	})
	return found, err
}

func hashFiles(all []goalFile) (authority.Digest, int64, error) {
	states, err := readFileStates(all)
	digest, bytes := states.tree()
	return digest, bytes, err
}

// fileState is what is compared of a file.
type fileState struct {
	digest authority.Digest
	mode   fs.FileMode
	size   int64
}

// fileStates has files by their path in a copy.
type fileStates map[string]fileState

func readFileStates(all []goalFile) (fileStates, error) {
	states := fileStates{}
	for _, p := range all {
		digest, mode, size, err := hashFile(p.from)
		if errors.Is(err, fs.ErrNotExist) {
			continue // SQLite removes its write-ahead log when the last writer closes
		}
		if err != nil {
			return nil, err
		}
		states[p.rel] = fileState{digest, mode.Perm(), size}
	}
	return states, nil
}

// readGoalFileStates reads those of a Goal's files whose path in a copy is wanted.
func readGoalFileStates(
	place authority.Place,
	registration fence.Registration,
	wanted func(rel string) bool,
) (fileStates, error) {
	all, err := listGoalFiles(place, registration)
	if err != nil {
		return nil, wrapCopyError(err)
	}
	return readFileStates(slices.DeleteFunc(all, func(p goalFile) bool { return !wanted(p.rel) }))
}

func anyFile(string) bool { return true }

func (s fileStates) tree() (_ authority.Digest, bytes int64) {
	sum := sha256.New()
	for _, rel := range slices.Sorted(maps.Keys(s)) {
		bytes += s[rel].size
		fmt.Fprintf(sum, "%s %o %s\n", rel, s[rel].mode, s[rel].digest)
	}
	return authority.Digest(sum.Sum(nil)), bytes
}

// changedIn lists the compared files that differ in other. An empty write-ahead log is like none: readers leave it.
func (s fileStates) changedIn(other fileStates, compared func(rel string) bool) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(s)), maps.Keys(other))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(rel string) bool {
		isEmptyLog := strings.HasSuffix(rel, "-wal") && s[rel].size+other[rel].size == 0
		return !compared(rel) || s[rel] == other[rel] || isEmptyLog
	})
}

// pathInCopy returns the path that a file of the runtime root has in a copy.
func pathInCopy(place authority.Place, path string) string { return runtimeRel + "/" + place.Rel(path) }

func hashFile(path string) (digest authority.Digest, mode fs.FileMode, size int64, err error) {
	file, err := system.Open(path)
	if err != nil {
		return digest, 0, 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return digest, 0, 0, err
	}
	sum := sha256.New()
	size, err = io.Copy(sum, file)
	return authority.Digest(sum.Sum(nil)), info.Mode(), size, err
}
