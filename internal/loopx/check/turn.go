package check

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Agents ask quota should-run before each turn. That command appends to LoopX's event log, so it is not run here.
// quota plan is run instead: it writes nothing, and finds most of the same faults.

// noTurnError says why LoopX would give no agent a turn.
type noTurnError struct{ cause, remedy string }

// Error is the cause.
func (e noTurnError) Error() string { return e.cause }

// quotaPlan is the answer of quota plan. Releases before 1.2.4 list all Goals, also if one is named.
type quotaPlan struct {
	Groups map[string][]struct {
		Goal   string `json:"goal_id"`
		Action string `json:"recommended_action"`
		Quota  struct {
			Reason string `json:"reason"`
		} `json:"quota"`
	} `json:"groups"`
}

// checkAgentsGetTurn fails with a noTurnError if LoopX finds the Goal too unhealthy for a turn. Otherwise it returns
// a suffix for the report's summary, which is empty if the answer has an unknown form.
func (c Checker) checkAgentsGetTurn(ctx context.Context, run runner) (string, error) {
	if err := cmp.Or(c.checkSourceRegistry(ctx), c.checkRunHistory()); err != nil {
		return "", err
	}
	reply, err := run(ctx, c.goal(), "quota", "plan")
	var plan quotaPlan
	if err != nil || json.Unmarshal(reply.Text, &plan) != nil || plan.Groups == nil {
		return "", timeoutErrorOrNil(err)
	}
	if reply.Code() != "" {
		if err := c.findHealthFault(ctx, run); err != nil {
			return "", err
		}
	}
	for group, items := range plan.Groups {
		for _, item := range items {
			switch {
			case item.Goal != c.Goal.Place.GoalID():
			case group == "eligible":
				return ", and would give a turn", nil
			case group == "blocked_health":
				return "", noTurnError{cause: cmp.Or(item.Action, item.Quota.Reason, group)}
			default:
				return "; by the Goal's own rules it gives no ordinary turn now (" + cmp.Or(item.Quota.Reason, group) + ")", nil
			}
		}
	}
	return "", nil
}

// timeoutErrorOrNil returns err if it is a timeout, and nil otherwise. A LoopX that cannot run at all fails the dry
// run too.
func timeoutErrorOrNil(err error) error {
	if timedOut(err) {
		return err
	}
	return nil
}

// findHealthFault asks LoopX's status why a plan is not ok. Unlike the plan, it names the cause, and
// leaves out the faults of other Goals that do not stop this one.
func (c Checker) findHealthFault(ctx context.Context, run runner) error {
	reply, err := run(ctx, c.goal(), "status")
	if timedOut(err) || err == nil && reply.Code() == "" {
		return err
	}
	if err != nil {
		return noTurnError{cause: "its status fails: " + loopx.Explain(err)}
	}
	var status struct {
		Contract struct{ Errors []string }
		Global   struct {
			Findings []struct {
				Severity, Message string
				Action            string `json:"recommended_action"`
			}
		} `json:"global_registry"`
	}
	_ = json.Unmarshal(reply.Text, &status) // members of another type stay empty
	if faults := status.Contract.Errors; len(faults) > 0 {
		if strings.Contains(faults[0], "registry_tracked_but_not_push_allowed") {
			return trackedRegistryError(filepath.Base(c.Goal.Registration.Path))
		}
		return noTurnError{cause: faults[0]}
	}
	for _, finding := range status.Global.Findings {
		if finding.Severity == "high" {
			return noTurnError{"in " + registry.Global + ", " + finding.Message, finding.Action}
		}
	}
	return noTurnError{"its status fails: " + strings.TrimPrefix(reply.Refusal(), "refused: "), "correct what `loopx status` reports"}
}

// checkRunHistory finds a partial line that a crash left in the run history. quota plan skips such a line, but
// should-run fails on it.
func (c Checker) checkRunHistory() error {
	if !c.Release.NeedsWholeRunHistory() {
		return nil
	}
	path := filepath.Join(c.Goal.Place.Root(), "goals", c.Goal.Place.GoalID(), "runs", "index.jsonl")
	file, err := system.Open(path)
	if err != nil {
		return nil // there is none before the first run, and quota plan fails on one that cannot be read
	}
	defer func() { _ = file.Close() }() // it was only read
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, system.MaxFile)
	for n := 1; lines.Scan(); n++ {
		if line := bytes.TrimSpace(lines.Bytes()); len(line) > 0 && !json.Valid(line) {
			return noTurnError{fmt.Sprintf("line %d of its run history is damaged", n), fmt.Sprintf("delete line %d of %s", n, path)}
		}
	}
	return nil
}
