package gateway

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The files of a Goal that is shared through the service.
const (
	hostsName   = "hosts.json"   // on the serving host
	trailName   = "trail.jsonl"  // on the serving host
	linkName    = "link.json"    // on a joined host
	pendingName = "joining.json" // the link of a join that has not ended
	agentsName  = "agents.json"  // on a joined host
)

func recordPath(place authority.Place, name string) string {
	return filepath.Join(place.Migration(), "service", name)
}

// header has the first fields of each of the files above, except the audit trail.
type header struct {
	Schema string `json:"schema_version"`
	GoalID string `json:"goal_id"`
}

// readRecord decodes one of a Goal's service files. It fails with fs.ErrNotExist if the file is missing.
func readRecord(place authority.Place, name, schema string, record any) error {
	path := recordPath(place, name)
	text, err := system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		err = versioned.Format{Schema: schema}.Decode(name, text, record)
	}
	if _, newer := errors.AsType[*versioned.NewerError](err); newer {
		return &failure.Refusal{Kind: failure.KindRefused, Reason: "service_file_unusable", Sentence: err.Error(),
			Remedy: "upgrade loopx-migrate"}
	}
	var found header
	if err != nil || json.Unmarshal(text, &found) != nil || found.GoalID != place.GoalID() {
		return &failure.Refusal{Kind: failure.KindRefused, Reason: "service_file_unusable", Err: err,
			Sentence: place.Rel(path) + " is unreadable or damaged",
			Remedy:   "restore that file from a backup; a host that has lost its token must join again"}
	}
	return nil
}

// readOptionalRecord is readRecord, except that a missing file leaves the record as it is.
func readOptionalRecord(place authority.Place, name, schema string, record any) error {
	if err := readRecord(place, name, schema, record); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// schema returns the file's schema version. It lets writeRecord accept any type that embeds a header.
func (h header) schema() string { return h.Schema }

func writeRecord(place authority.Place, name string, record interface{ schema() string }) error {
	return versioned.Format{Schema: record.schema()}.Write(recordPath(place, name), record)
}

// ensureSecretDir creates a directory that only its owner can access. In a runtime root that others may write to, new
// directories and files would otherwise inherit that access.
func ensureSecretDir(dir string) error {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}

// goalsWithRecord lists the Goals of a runtime root that have the named service file.
func goalsWithRecord(root, name string) (places []authority.Place) {
	for _, path := range pathname.Glob(root, "authority-transition/loopx-migrate/*/service/"+name) {
		var found header
		if text, err := system.ReadFile(path); err != nil || json.Unmarshal(text, &found) != nil {
			continue // the Goal's agents and the status command report the error
		}
		if place, err := authority.NewPlace(root, found.GoalID); err == nil {
			places = append(places, place)
		}
	}
	return places
}

// JoinedGoals lists the Goals of a runtime root that a service on another host holds.
func JoinedGoals(root string) []authority.Place {
	return slices.DeleteFunc(goalsWithRecord(root, linkName), func(place authority.Place) bool { return !Joined(place) })
}
