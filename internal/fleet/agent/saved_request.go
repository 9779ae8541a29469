package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// savedRequest is a request's file in the state folder. With it an agent can finish what it began while the
// database is unreachable, and never begins the same move twice.
type savedRequest struct {
	Version  int        `json:"version"`
	Request  string     `json:"request"`
	Verb     fleet.Verb `json:"verb"`
	Registry string     `json:"registry"`
	Goal     string     `json:"goal_id"`
	// Attempt counts the commands that were run. Each has its own operation id.
	Attempt   int      `json:"attempt"`
	Operation string   `json:"operation_id"`
	Line      []string `json:"line"`
	// Began is when Line, the command, was saved, just before its first run.
	Began time.Time `json:"began_at"`
	// Tries counts the runs of this command that ended without an outcome. Conflicts counts the earlier commands
	// whose plans were outdated when they ran.
	Tries     int    `json:"tries,omitempty"`
	Conflicts int    `json:"conflicts,omitempty"`
	Target    string `json:"target,omitempty"` // kind of store, of a cutover
	// Bytes and Expected are the size of the store and the predicted write stall, as known before the move.
	Bytes    int64  `json:"bytes,omitempty"`
	Expected *int64 `json:"expected_stall_ms,omitempty"`
	// Limit is the stall limit, or 0 for none.
	Limit time.Duration `json:"max_stall_ns,omitempty"`
	// Outcome is the result of the command; nil until it is known.
	Outcome *fleet.Progress `json:"outcome,omitempty"`
	// Freezes are the times in which any attempt kept writers out.
	Freezes []span `json:"freezes,omitempty"`

	try         int    // River's count of the job's attempts
	destination string // as in fleet.Progress
	// changes are those that the preview of Line has named.
	changes []fleet.Finding
}

// stateVersion is the format version of the files in the state folder. Files without a version have the same format.
const stateVersion = 1

var stateFormat = versioned.Format{Schema: "loopx_fleet_state_v1", Older: []string{""}, Numbered: true}

// readState reads a file of the state folder, unless a newer release wrote it.
func readState(path string, into any) error {
	return refuseNewerStateFormat(stateFormat.Read(path, into))
}

func writeState(path string, record any) error {
	return refuseNewerStateFormat(stateFormat.Write(path, record))
}

func refuseNewerStateFormat(err error) error {
	if newer, is := errors.AsType[*versioned.NewerError](err); is {
		return failure.Refuse(failure.KindRefused, "agent_state_newer", "%s in the state folder has the newer format %s; upgrade loopx-fleet", newer.File, newer.Schema)
	}
	return err
}

// inProgress reports whether a command was saved whose outcome is not known yet.
func (s *savedRequest) inProgress() bool { return len(s.Line) > 0 && s.Outcome == nil }

// shouldRetry reports whether a refusal is transient, as on a busy machine, and has not been retried too often.
func (s *savedRequest) shouldRetry(answer child.Answer) bool {
	others := slices.ContainsFunc(answer.Standing(), func(h hold.Hold) bool { return !reason.Of(h.Code).Transient })
	return !others && reason.Of(answer.Code).Transient && s.try <= maxTransientRetries
}

// goalAndTargetKey identifies a Goal and its target. Only earlier moves with the same route are used to predict a stall.
func (s *savedRequest) goalAndTargetKey() string { return s.Target + " " + s.Registry + "/" + s.Goal }

// requestFolder is the folder of the saved requests.
type requestFolder string

func (s requestFolder) path(request string) string { return filepath.Join(string(s), request+".json") }

// load returns a request's saved state, or a new one if nothing was saved.
func (s requestFolder) load(item fleet.Item) (*savedRequest, error) {
	found, err := s.read(s.path(item.ID))
	if errors.Is(err, fs.ErrNotExist) {
		return &savedRequest{Request: item.ID, Verb: item.Verb, Registry: item.Registry, Goal: item.Goal}, nil
	}
	return found, err
}

func (s requestFolder) read(path string) (*savedRequest, error) {
	var found savedRequest
	if err := readState(path, &found); err != nil {
		return nil, fmt.Errorf("reading %s: %w", filepath.Base(path), err)
	}
	if s.path(found.Request) != path {
		return nil, fmt.Errorf("the state folder has a file that this release did not write: %s", filepath.Base(path))
	}
	return &found, nil
}

// save writes a request's state durably.
func (s requestFolder) save(one *savedRequest) error {
	one.Version = stateVersion
	return writeState(s.path(one.Request), one)
}

// savedRequestRetention is how long the file of a closed request is kept, because a database that is restored from
// a backup may ask for the request again.
const savedRequestRetention = 30 * 24 * time.Hour

// pruneSavedRequests removes the files of closed requests after savedRequestRetention.
func (a *agent) pruneSavedRequests(ctx context.Context) {
	for _, path := range a.requests.files() {
		info, err := os.Stat(path)
		if err != nil || a.now().Sub(info.ModTime()) < savedRequestRetention {
			continue
		}
		if item, _, err := a.ledger.Item(ctx, strings.TrimSuffix(filepath.Base(path), ".json")); err == nil && item.Closed != nil {
			_ = atomicfile.Remove(path) // it is tried again tomorrow
		}
	}
}

// removeTemporaryFiles removes the partial files that a killed agent left in the state folder.
func removeTemporaryFiles(folder string) {
	for _, pattern := range []string{"*.tmp-*", "requests/*.tmp-*", "evidence-*"} {
		left, _ := fs.Glob(os.DirFS(folder), pattern) // Glob fails only for a malformed pattern
		for _, name := range left {
			_ = faultio.RemoveAll(filepath.Join(folder, name)) // the next agent tries again
		}
	}
}

func (s requestFolder) files() (paths []string) {
	names, _ := fs.Glob(os.DirFS(string(s)), "[^.]*.json") // Glob fails only for a malformed pattern
	for _, name := range names {
		paths = append(paths, filepath.Join(string(s), name))
	}
	return paths
}

// longestStalls returns the longest write stall on each route, in milliseconds.
func (s requestFolder) longestStalls() map[string]int64 {
	longest := map[string]int64{}
	for _, path := range s.files() {
		if one, err := s.read(path); err == nil && one.Target != "" && one.Outcome != nil {
			if ms := one.representativeStall(one.Outcome); ms != nil {
				longest[one.goalAndTargetKey()] = max(longest[one.goalAndTargetKey()], *ms)
			}
		}
	}
	return longest
}

// representativeStall returns a move's write stall in milliseconds, or nil if it is useless for a prediction. A
// completed move exceeds the limit only if its command was killed.
func (s *savedRequest) representativeStall(outcome *fleet.Progress) *int64 {
	if limit := s.Limit.Milliseconds(); outcome.Stall != nil && limit > 0 && *outcome.Stall > limit {
		return nil
	}
	return outcome.Stall
}

// operationPrefix returns the prefix of the request's operation ids.
func (s *savedRequest) operationPrefix() string { return operationPrefix + s.Request + "-" }

// hasMoved reports whether the answer of status shows that the request's move or rollback is done.
func (s *savedRequest) hasMoved(status child.Answer) bool {
	m := status.Facts.Migration
	if s.Verb == fleet.Rollback {
		return status.Facts.Live && m != nil && m.Phase == "rolled_back"
	}
	return status.Facts.Live && m.Moved(s.operationPrefix())
}
