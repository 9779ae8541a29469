package markdown

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Files holds the bytes of a Goal's Markdown files and of the other files that their writers maintain. A
// freeze saves exactly this, and a rollback starts from it.
type Files struct {
	Goal         string
	State        []byte
	StateMissing bool
	// Mode overrides the handoff mode of the imported head; if it is empty, the state file's mode is
	// used. LoopX does not move a Goal in mode legacy into a store, and the files keep their own mode for
	// a rollback.
	Mode   string
	Leases []LeaseEntry // every entry of the lease folder, sorted by name
	// LifecycleFences are the receipts in task-leases/.lifecycle-fences.
	LifecycleFences []LeaseEntry
	// Validations are the files in todo-validation-declarations and in its blobs folder.
	Validations []LeaseEntry
	// EventLogs are the Todo event log files that exist.
	EventLogs []EventLog
	// LockHolder is the content of the state file's lock file, or nil if there is none.
	LockHolder []byte
	// FirstRules applies the import rules of this tool's first release, for a migration that it began.
	FirstRules bool
}

// LeaseEntry is one entry of a folder. Bytes is set only for a regular file.
type LeaseEntry struct {
	Name    string `json:"name"`
	Regular bool   `json:"regular"`
	Folder  bool   `json:"folder,omitempty"`
	Bytes   []byte `json:"bytes_base64,omitempty"`
}

// EventLog is a Todo event log. If it is not empty, it overrides the state file.
type EventLog struct {
	Name string // the registry key that names it, or events.jsonl
	Size int64
}

// Load reads a Goal's Markdown files. stateFile is the path in the registry, and logs are the event log
// paths by registry key (see Registered). Load reads everything twice and compares, so that a concurrent
// write gives ErrMoving instead of an inconsistent result. It refuses files beyond the limits in
// docs/locations.md, because no migration may begin with those.
func Load(place authority.Place, stateFile string, logs map[string]string) (Files, error) {
	return admissionLimits.load(place, stateFile, logs)
}

// LoadUnlimited is Load for a Goal whose migration has begun. An earlier release may have
// admitted larger files, and a state file grows after its Goal has moved.
func LoadUnlimited(place authority.Place, stateFile string, logs map[string]string) (Files, error) {
	return inProgressLimits.load(place, stateFile, logs)
}

func (l limits) load(place authority.Place, stateFile string, logs map[string]string) (Files, error) {
	first, err := l.loadOnce(place, stateFile, logs)
	if err != nil {
		return Files{}, err
	}
	l.lines = 0 // the second state file is used only if it equals the first, whose lines were counted
	second, err := l.loadOnce(place, stateFile, logs)
	if err != nil {
		return Files{}, err
	}
	if !first.hasDigestOf(second) {
		return Files{}, ErrMoving
	}
	return second, nil
}

// hasDigestOf reports whether two sets of files have the same Digest, without hashing their state files.
func (f Files) hasDigestOf(other Files) bool {
	sameState := bytes.Equal(f.State, other.State)
	f.State, other.State = nil, nil
	return sameState && f.Digest() == other.Digest()
}

// ErrMoving: the files changed while they were read.
var ErrMoving = errors.New("the Markdown files are being written")

func (l limits) loadOnce(place authority.Place, stateFile string, logs map[string]string) (Files, error) {
	f := Files{Goal: place.GoalID()}
	var err error
	f.State, err = l.readState(stateFile)
	if errors.Is(err, fs.ErrNotExist) {
		f.StateMissing, err = true, nil
	}
	if err != nil {
		return f, err
	}
	if f.LockHolder, err = readOptionalFile(system.HolderPath(stateFile + ".lock")); err != nil {
		return f, err
	}
	if f.Leases, err = l.readFolder(place.LeaseDir()); err != nil {
		return f, err
	}
	if f.LifecycleFences, err = l.readFolder(filepath.Join(place.LeaseDir(), ".lifecycle-fences")); err != nil {
		return f, err
	}
	declarations := filepath.Join(place.Root(), "goals", place.GoalID(), "todo-validation-declarations")
	for _, dir := range []string{declarations, filepath.Join(declarations, "blobs")} {
		found, err := l.readFolder(dir)
		if err != nil {
			return f, err
		}
		f.Validations = append(f.Validations, found...)
	}
	f.EventLogs, err = findEventLogs(stateFile, logs)
	return f, err
}

func findEventLogs(stateFile string, logs map[string]string) ([]EventLog, error) {
	candidates := map[string]string{"events.jsonl": filepath.Join(filepath.Dir(stateFile), "events.jsonl")}
	maps.Copy(candidates, logs)
	var found []EventLog
	for name, path := range candidates {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found = append(found, EventLog{Name: name, Size: info.Size()})
	}
	slices.SortFunc(found, func(a, b EventLog) int { return strings.Compare(a.Name, b.Name) })
	return found, nil
}

func readOptionalFile(path string) ([]byte, error) {
	text, err := system.ReadAtMost(path, system.MaxMarker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// junkFileName matches the files that operating systems and editors leave in any folder that they open.
var junkFileName = lazyRegexp(`^(\._.*|\.#.*|#.*#|\..*\.sw[a-p]|.*~|.*:Zone\.Identifier|\.DS_Store|\.directory|(?i:thumbs\.db|desktop\.ini))$`)

// readFolder reads a folder's entries, sorted by name. It follows no link, even one that replaces a file
// between the listing and the read.
func (l limits) readFolder(dir string) ([]LeaseEntry, error) {
	listed, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var entries []LeaseEntry
	size := 0
	for _, found := range listed {
		if junkFileName().MatchString(found.Name()) {
			continue
		}
		e := LeaseEntry{Name: found.Name(), Regular: found.Type().IsRegular(), Folder: found.IsDir()}
		if e.Regular {
			record, limit := strings.HasSuffix(e.Name, ".json"), system.MaxMarker
			if record {
				limit = l.lease
			}
			e.Bytes, err = readNoFollow(system.HolderPath(filepath.Join(dir, e.Name)), limit)
			if errors.Is(err, fs.ErrNotExist) {
				// A lock or temporary file has vanished; even a fenced writer creates those. Load notices a
				// vanished lease.
				continue
			}
			if errors.Is(err, system.ErrTooLong) && !record {
				err = nil // an oversized log or archive is not a lease; only its name is reported
			}
			if err != nil {
				return nil, err
			}
		}
		if size += len(e.Bytes); l.folder > 0 && size > l.folder {
			return nil, system.TooLarge(dir, system.MiB(l.folder)+" a folder")
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func readNoFollow(path string, limit int) ([]byte, error) {
	f, err := system.OpenFile(path, os.O_RDONLY|system.NoFollow|system.NonBlock, 0)
	if err != nil {
		return nil, err
	}
	text, err := system.ReadAll(f, limit)
	return text, errors.Join(err, f.Close())
}

// Digest returns a SHA-256 over the state file, the lease records, their lifecycle fences and the sizes
// of the event logs. It ignores lock files and leftover temporary files. A freeze compares it before and
// after engaging the fence.
func (f Files) Digest() authority.Digest {
	m := canonical.Map{"state": jsonString(authority.DigestOf(f.State).String()), "state_missing": jsonBool(f.StateMissing)}
	leases := canonical.Map{}
	for _, e := range f.Leases {
		if code, _, _ := classifyLeaseEntry(e); code != CodeLeaseResidue && code != CodeLeaseStranger {
			leases[e.Name] = jsonString(authority.DigestOf(e.Bytes).String())
		}
	}
	m["leases"] = leases.Spell()
	fences := canonical.Map{}
	for _, e := range f.LifecycleFences {
		fences[e.Name] = jsonString(authority.DigestOf(e.Bytes).String())
	}
	m["lifecycle_fences"] = fences.Spell()
	for _, log := range f.EventLogs {
		m["event_log:"+log.Name] = []byte(decimal(int(log.Size)))
	}
	return authority.DigestOf(m.Spell())
}
