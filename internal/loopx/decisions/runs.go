package decisions

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// run is a line of LoopX's run index, with the fields that affect agents' turns.
type run struct {
	At             string        `json:"generated_at"`
	GoalID         string        `json:"goal_id"`
	Classification string        `json:"classification"`
	Action         string        `json:"recommended_action"`
	HealthCheck    string        `json:"health_check"`
	Scope          string        `json:"progress_scope,omitempty"`
	Gate           *recordedGate `json:"operator_gate,omitempty"`
	// Followed is the digest of the serving host's gate that this run is a copy of.
	Followed     string `json:"serving_host_gate_sha256,omitempty"`
	JSONPath     string `json:"json_path,omitempty"`
	MarkdownPath string `json:"markdown_path,omitempty"`
}

type recordedGate struct {
	Gate
	Command string `json:"agent_command,omitempty"`
}

// isIgnoredForStatus reports whether LoopX skips the run when it looks for the newest. It mirrors latest_status_run
// in LoopX's history.py.
func (r run) isIgnoredForStatus() bool {
	return r.Scope == "agent_lane" ||
		slices.Contains([]string{"quota_slot_spent", "quota_slot_voided", "quota_monitor_poll", "canary_promotion_readiness_smoke_group"}, r.Classification)
}

// runSummary summarizes a run index.
type runSummary struct {
	newest       *run // among the runs that LoopX does not skip; see isIgnoredForStatus
	newestAt     time.Time
	lastFollowed string // the last gate that was copied from the serving host
	size         int64
}

func runIndexPath(place authority.Place) string {
	return filepath.Join(place.Root(), filepath.FromSlash(parts.Runs.Path(place.GoalID())), "index.jsonl")
}

// summaryCache holds a cachedSummary by the path of each index, because an index grows without limit and is read
// every two seconds.
var summaryCache sync.Map

type cachedSummary struct {
	fileInfo fs.FileInfo
	runSummary
}

func readRuns(place authority.Place) (runSummary, error) {
	path := runIndexPath(place)
	file, err := system.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return runSummary{}, nil
	} else if err != nil {
		return runSummary{}, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return runSummary{}, err
	}
	cached, _ := summaryCache.Load(path)
	if s, is := cached.(cachedSummary); is && os.SameFile(s.fileInfo, info) && s.size == info.Size() && s.fileInfo.ModTime().Equal(info.ModTime()) {
		return s.runSummary, nil
	}
	found, err := summarizeRuns(io.LimitReader(file, info.Size()))
	found.size = info.Size()
	if err == nil {
		summaryCache.Store(path, cachedSummary{info, found})
	}
	return found, err
}

// summarizeRuns reads an index as LoopX does: it skips lines that are not JSON objects, and a line with the same time
// and paths as an earlier one amends that line.
func summarizeRuns(index io.Reader) (found runSummary, err error) {
	var all []*run
	byKey := map[[3]string]*run{}
	lines := bufio.NewScanner(index)
	lines.Buffer(nil, system.MaxFile)
	for lines.Scan() {
		var r *run
		_ = json.Unmarshal(lines.Bytes(), &r) // a key of another type counts as absent
		if r == nil || r.At == "" {
			continue
		}
		key := [3]string{r.At, r.JSONPath, r.MarkdownPath}
		if earlier := byKey[key]; earlier != nil {
			_ = json.Unmarshal(lines.Bytes(), earlier)
			continue
		}
		all, byKey[key] = append(all, r), r
	}
	for _, r := range all {
		at, _ := time.Parse(time.RFC3339, r.At) // a run without a valid time is the oldest
		if !r.isIgnoredForStatus() && !at.Before(found.newestAt) {
			found.newest, found.newestAt = r, at
		}
		if r.Followed != "" {
			found.lastFollowed = r.Followed
		}
	}
	return found, lines.Err()
}

// appendRun appends a run to the index. The caller must hold the index's locks.
func appendRun(place authority.Place, r run) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.AppendLine(runIndexPath(place), line)
}
