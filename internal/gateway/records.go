package gateway

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// The files of a Goal that is shared through the service.
const (
	hostsName  = "hosts.json"  // on the serving host
	trailName  = "trail.jsonl" // on the serving host
	linkName   = "link.json"   // on a joined host
	agentsName = "agents.json" // on a joined host
)

func recordPath(place authority.Place, name string) string {
	return filepath.Join(place.Migration(), "service", name)
}

// header begins each of those files but the trail.
type header struct {
	Schema string `json:"schema_version"`
	GoalID string `json:"goal_id"`
}

// readRecord fails with fs.ErrNotExist if there is none.
func readRecord(place authority.Place, name, schema string, record any) error {
	path := recordPath(place, name)
	text, err := system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var found header
	if err != nil || json.Unmarshal(text, &found) != nil || found != (header{schema, place.GoalID()}) || json.Unmarshal(text, record) != nil {
		return &hold.Refusal{Kind: hold.KindRefused, Reason: "service_file_unusable", Err: err,
			Sentence: place.Rel(path) + " is unreadable, damaged or from a newer release"}
	}
	return nil
}

func writeRecord(place authority.Place, name string, record any) error {
	text, err := json.MarshalIndent(record, "", " ")
	if err != nil {
		return err
	}
	path := recordPath(place, name)
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(path, 0o600, append(text, '\n'))
}

// JoinedGoals lists the Goals of a runtime root that a service on another host holds.
func JoinedGoals(root string) (places []authority.Place) {
	for _, path := range glob(root, "authority-transition/loopx-migrate/*/service/"+linkName) {
		var found header
		if text, err := system.ReadFile(path); err != nil || json.Unmarshal(text, &found) != nil {
			continue // its agents and status are told why
		}
		if place, err := authority.NewPlace(root, found.GoalID); err == nil && Joined(place) {
			places = append(places, place)
		}
	}
	return places
}
