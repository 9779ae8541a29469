package rehearsal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// goalFile is a file of a Goal and where it stands in a copy.
type goalFile struct {
	from string // in the source
	rel  string // in a copy, with slashes
}

// linkError refuses a source with a link in it: a copy of a link would lead back.
type linkError struct{ rel string }

// Error names the link, relative to the folder that was copied.
func (e *linkError) Error() string {
	return "the goal's files contain a link, or something that is not a regular file: " + e.rel
}

// stateRel is where a copy keeps the state file, and logsRel the event logs.
const (
	runtimeRel = "runtime"
	stateRel   = "project/ACTIVE_GOAL_STATE.md"
	logsRel    = "project/event-logs"
)

// isExcludedFromCopy are files that a copy must not have: locks of living processes, memory of open
// databases, and what this tool remembers of the host (paths, servers, grants, outcomes, commits that were seen).
func isExcludedFromCopy(rel string) bool {
	base := filepath.Base(rel)
	unreadable := runtime.GOOS == "windows" && strings.HasSuffix(base, ".lock") // while it is locked
	if unreadable || strings.Contains(base, ".ts-effect.lock") || strings.HasSuffix(base, "-shm") {
		return true
	}
	if _, inside, found := strings.Cut(rel, "authority-transition/loopx-migrate/"); found {
		_, own, _ := strings.Cut(inside, "/")
		for _, name := range []string{"host.json", "grants.json", "operator", "outcomes/", "quarantine/", "seen.json", "staging/"} {
			if strings.HasPrefix(own, name) {
				return true
			}
		}
	}
	return false
}

// listGoalFiles lists every file that belongs to the Goal, in order of its place in a copy.
func listGoalFiles(place authority.Place, registration fence.Registration) ([]goalFile, error) {
	var all []goalFile
	add := func(path, rel string) error {
		found, err := listFilesUnder(path, rel)
		all = append(all, found...)
		return err
	}
	roots := []string{place.Selector(), place.Journal(), place.StoreIdentity(), place.Database(), place.Database() + "-wal", place.WriterFence(),
		place.ShadowManagement(), place.ShadowOutbox(), place.LocalProvider(), filepath.Join(place.Root(), "goals", place.GoalID()), place.Migration()}
	for _, path := range roots {
		if err := add(path, runtimeRel+"/"+place.Rel(path)); err != nil {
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

// listFilesUnder lists the plain files at or below a path that may not be there.
func listFilesUnder(path, rel string) ([]goalFile, error) {
	var found []goalFile
	err := filepath.WalkDir(path, func(at string, entry fs.DirEntry, err error) error {
		if err != nil {
			if at == path && errors.Is(err, fs.ErrNotExist) {
				return nil
			}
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

// Tree is a digest over names, modes and bytes of everything that belongs to a Goal, and
// how many bytes that is. Locks of living processes and what this tool remembers of its
// host do not enter. Two equal digests are the same files.
func Tree(place authority.Place, registration fence.Registration) (authority.Digest, int64, error) {
	all, err := listGoalFiles(place, registration)
	if err != nil {
		return authority.Digest{}, 0, err
	}
	return hashFiles(all)
}

func hashFiles(all []goalFile) (authority.Digest, int64, error) {
	sum := sha256.New()
	var bytes int64
	for _, p := range all {
		digest, mode, size, err := hashFile(p.from)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the log of a database goes when its last writer does
		}
		if err != nil {
			return authority.Digest{}, 0, err
		}
		bytes += size
		fmt.Fprintf(sum, "%s %o %s\n", p.rel, mode.Perm(), digest)
	}
	return authority.Digest(sum.Sum(nil)), bytes, nil
}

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
