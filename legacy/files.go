package legacy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Files is everything that legacy writers of one Goal keep, as bytes. A freeze keeps
// exactly this; what comes back is made from it.
type Files struct {
	Goal         string
	State        []byte
	StateMissing bool
	// Mode is the handoff mode of the head that the files stand for, empty for the one that they name. LoopX
	// takes no Goal in mode legacy into a store, and the files keep theirs for the way back.
	Mode   string
	Leases []LeaseEntry // everything in the lease folder, by name
	// LifecycleFences are the receipts in task-leases/.lifecycle-fences.
	LifecycleFences []LeaseEntry
	// Validations are the private declarations of todo-validation-declarations and of the
	// blobs below it.
	Validations []LeaseEntry
	// EventLogs are the candidates for a Todo event log that exist.
	EventLogs []EventLog
	// LockHolder is what the state file's kernel lock file holds, nil when there is none.
	LockHolder []byte
	// FirstRules reads the files as the first release of this tool did, for a migration that it began.
	FirstRules bool
}

// LeaseEntry is one thing in a folder. Bytes are those of a plain file.
type LeaseEntry struct {
	Name    string `json:"name"`
	Regular bool   `json:"regular"`
	Folder  bool   `json:"folder,omitempty"`
	Bytes   []byte `json:"bytes_base64,omitempty"`
}

// EventLog is a file that overrides the Markdown when it is not empty.
type EventLog struct {
	Name string // the registry key that names it, or events.jsonl
	Size int64
}

// Load reads the files of a Goal. The state file is the one the registry names; logs
// are paths from the registry by key (see Registered). It reads twice and compares, so
// that a writer at work is an error and not half an answer. It refuses files
// beyond the limits in docs/locations.md, with which no migration begins.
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
	second, err := l.loadOnce(place, stateFile, logs)
	if err != nil {
		return Files{}, err
	}
	if first.Digest() != second.Digest() {
		return Files{}, ErrMoving
	}
	return second, nil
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
	for key, path := range logs {
		candidates[key] = path
	}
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

// junkFileName matches what operating systems and editors leave in any folder that they open.
var junkFileName = lazyRegexp(`^(\._.*|\.#.*|#.*#|\..*\.sw[a-p]|.*~|.*:Zone\.Identifier|\.DS_Store|\.directory|(?i:thumbs\.db|desktop\.ini))$`)

// readFolder reads a folder by name. Links are not followed, also not when one is put in
// the place of a file between the look and the read.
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
				continue // a lock or a temporary file, also of a writer that a fence refuses; Load notices a lease
			}
			if errors.Is(err, system.ErrTooLong) && !record {
				err = nil // a log or an archive is no record; only its name is reported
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

// Digest is a SHA-256 over what writers keep in these files: the state file, the lease
// records and their lifecycle fences. Lock files and residue do not enter. A freeze
// compares it before and after it fences.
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
