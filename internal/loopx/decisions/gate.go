package decisions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// LoopX acts on the newest entry (a "run") of a Goal's run history. An operator gate is a run, so it is in force
// until the next run.

// History is the part of the serving host's run history that affects agents' turns.
type History struct {
	// HasRun matters because LoopX ignores waiting_on until a host has a run.
	HasRun bool `json:"has_run"`
	// Gate is set if the newest run is an operator gate.
	Gate *Gate `json:"gate,omitempty"`
}

// Gate is an operator's decision. Its JSON keys are those of LoopX's run record, but the gate's command is left out.
type Gate struct {
	RecordedAt string `json:"recorded_at"`
	Name       string `json:"gate"`
	Decision   string `json:"decision"`
	Question   string `json:"operator_question"`
	Reason     string `json:"reason_summary"`
	FollowUp   string `json:"follow_up,omitempty"`
	// Action and RunAt come from the run that contains the gate.
	Action string `json:"recommended_action,omitempty"`
	RunAt  string `json:"generated_at,omitempty"`
}

const (
	maxGateText     = 4 << 10
	decisionApprove = "approve"
	// classificationRefreshed is the classification of an ordinary run, after which agents go on.
	classificationRefreshed = "state_refreshed"
)

var classifications = map[string]string{decisionApprove: "operator_gate_approved", "reject": "operator_gate_rejected", "defer": "operator_gate_deferred"}

func (s *Set) readHistory(place authority.Place) {
	runs, err := readRuns(place)
	if err != nil {
		s.withholdUnreadablePart(partGate, err)
		return
	}
	newest := runs.newest
	s.History = (&History{HasRun: newest != nil})
	if newest == nil || newest.Gate == nil {
		return
	}
	gate := newest.Gate.Gate
	gate.Action, gate.RunAt = newest.Action, newest.At
	if newest.Gate.Command != "" {
		gate.Action = "" // the action tells the agent to run the withheld command
		s.recordWithheld("the operator gate's command", reasonPrivate)
	}
	s.History.Gate = &gate
}

func (s *Set) filterHistory(history *History) {
	s.History = history
	if history == nil || history.Gate == nil {
		return
	}
	gate := *history.Gate
	if classifications[gate.Decision] == "" {
		s.History = nil
		s.recordWithheld(partGate, "this release does not know its decision")
		return
	}
	// The decision is sent even if one of its texts is withheld.
	for _, text := range []*string{&gate.RecordedAt, &gate.Name, &gate.Question, &gate.Reason, &gate.FollowUp, &gate.Action, &gate.RunAt} {
		switch {
		case len(*text) > maxGateText:
			s.recordWithheld("a text of the operator gate", reasonTooLarge)
		case parts.IsHostPath(*text):
			s.recordWithheld("a text of the operator gate", reasonPrivate)
		default:
			continue
		}
		*text = ""
	}
	s.History = &History{HasRun: true, Gate: &gate}
}

// runToAppend returns the run to append so that this host's run history has the same effect as the serving host's, or nil.
func (h History) runToAppend(local runSummary) *run {
	if h.Gate == nil {
		if local.newest == nil && !h.HasRun || local.newest != nil && local.newest.Followed == "" {
			return nil
		}
		return &run{Classification: classificationRefreshed, Action: "continue with the Goal's Todos; the serving host has no operator gate in force"}
	}
	// Append a rejection or deferral again if a run of this host has superseded it. An approval is needed only once.
	id := digestOf(h.Gate)
	if local.newest != nil && local.newest.Followed == id || h.Gate.Decision == decisionApprove && local.lastFollowed == id {
		return nil
	}
	gate := *h.Gate
	gate.Action, gate.RunAt = "", ""
	return &run{Classification: classifications[gate.Decision], Followed: id, Gate: &recordedGate{Gate: gate},
		Action: cmp.Or(h.Gate.Action, "follow the decision of the operator gate on the serving host: "+gate.Decision)}
}

func (r *syncRound) syncOperatorGate(ctx context.Context) (differs bool, err error) {
	if r.Set.History == nil {
		return false, nil
	}
	local, err := readRuns(r.Place)
	if differs = err == nil && r.Set.History.runToAppend(local) != nil; !differs || !r.write {
		return differs, err
	}
	index := runIndexPath(r.Place)
	if err := atomicfile.MkdirAll(filepath.Dir(index), 0o700); err != nil {
		return true, err
	}
	// Unlike LoopX's other files, the index takes the kernel lock first and the marker file second.
	kernel, err := lockfile.AcquireKernel(ctx, index, lockWait, "loopx-migrate follow")
	if err != nil {
		return true, err
	}
	defer func() { err = errors.Join(err, kernel.Release()) }()
	marker, err := lockfile.AcquireMarker(ctx, index, lockWait)
	if err != nil {
		return true, err
	}
	defer func() { err = errors.Join(err, marker.Release()) }()
	if local, err = readRuns(r.Place); err != nil {
		return true, err
	}
	missing := r.Set.History.runToAppend(local)
	if missing == nil {
		return false, nil
	}
	if own := local.newest; own != nil && own.Gate != nil && own.Followed == "" {
		r.reportOverwrittenChange(partGate, "this host's operator gate", "")
	}
	return true, r.addRun(*missing, local)
}

// addRun appends a run as the newest, with its JSON and Markdown files, without which LoopX does not trust it.
func (r *syncRound) addRun(added run, local runSummary) error {
	at := time.Now().UTC().Truncate(time.Second)
	if at.Before(local.newestAt) {
		at = local.newestAt // if times are equal, LoopX takes the later line as the newer
	}
	added.At, added.GoalID = at.Format("2006-01-02T15:04:05.999999-07:00"), r.Place.GoalID()
	added.HealthCheck = "followed from the serving host by loopx-migrate"
	text, err := json.MarshalIndent(added, "", "  ")
	if err != nil {
		return err
	}
	// The name has no time in it, so that a failing append leaves only one pair of files.
	stem := filepath.Join(filepath.Dir(runIndexPath(r.Place)), fmt.Sprintf("serving-host-%d", local.size))
	added.JSONPath, added.MarkdownPath = stem+".json", stem+".md"
	summary := fmt.Sprintf("# Followed from the serving host\n\n- classification: `%s`\n- generated_at: `%s`\n", added.Classification, added.At)
	if err := errors.Join(atomicfile.Replace(added.JSONPath, 0o600, append(text, '\n')), atomicfile.Replace(added.MarkdownPath, 0o600, []byte(summary))); err != nil {
		return err
	}
	return appendRun(r.Place, added)
}
