package check

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Agents ask quota should-run before each turn. That command appends to LoopX's event log, so it is not run here.
// quota plan is run instead: it writes nothing, and finds most of the same faults. It judges the Goal as a whole, so a
// healthy Goal may have no turn for some agent, and one behind a gate may have turns for others.

// noTurnError says why LoopX would give no agent a turn.
type noTurnError struct {
	cause, remedy string
	further       []string // LoopX's other complaints about the Goal
}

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

// checkAgentsGetTurn fails with a noTurnError if LoopX finds the Goal too unhealthy for a turn. The turn is zero if
// the answer has an unknown form.
func (c Checker) checkAgentsGetTurn(ctx context.Context, run runner, live manifest.Binding) (loopx.Turn, error) {
	goal, err := c.checkFilesAllowTurn()
	if err != nil {
		return loopx.Turn{}, err
	}
	turn, err := askAboutTurn(ctx, run, goal)
	noTurn, is := errors.AsType[noTurnError](err)
	if !is || findTodoID(noTurn.cause) == "" {
		return turn, err
	}
	if c.givesRepairTurn(ctx, live) {
		return loopx.Turn{Given: true, Withheld: "LoopX would first have an agent repair a Todo (" + noTurn.cause + ")"}, nil
	}
	noTurn.remedy = c.adviseOnTodo(ctx, live, noTurn)
	return turn, noTurn
}

// FindFaultInFiles returns the report of a failed check if the files alone show that LoopX would give no turn, and
// otherwise nil. It does not run LoopX on the Goal.
func (c Checker) FindFaultInFiles(ctx context.Context, kind authority.Kind) *loopx.Report {
	if c.Goal.Registration.Path == "" {
		return nil
	}
	if _, err := c.checkFilesAllowTurn(); err != nil {
		return c.failureReport(ctx, kind, err)
	}
	return nil
}

// checkFilesAllowTurn makes every check for a turn that needs no LoopX. It returns the result of goalInProject.
func (c Checker) checkFilesAllowTurn() (loopx.Goal, error) {
	goal, err := c.goalInProject()
	return goal, cmp.Or(err, c.checkMachineEntry(), c.checkRunHistory())
}

// checkMachineEntry finds a state file that was moved without correcting the machine's registry. LoopX looks for the
// file at the paths of both registries, but quota plan still calls the Goal eligible.
func (c Checker) checkMachineEntry() error {
	if !c.Release.NeedsStateFile() || !pathname.Exists(c.Goal.Registration.StateFile) { // status reports a missing one
		return nil
	}
	root := c.Goal.Place.Root()
	machine, _ := registry.Read(filepath.Join(root, registry.Global)) // LoopX reports a registry that cannot be read
	entry := machine.Entry(c.Goal.Place.GoalID())
	project := pathname.Resolve(entry.Text("repo"), c.Goal.Registration.Project)
	path := pathname.Resolve(entry.Text("state_file"), cmp.Or(project, root))
	if _, err := os.Stat(path); path == "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return noTurnError{ // a list of Goals shows only the cause
		cause:  "its state file has moved, and `loopx sync-global --replace-state` has not been run since",
		remedy: "run that command in " + c.Goal.Registration.Project,
	}
}

// goalInProject returns the Goal with the registry that agents use in its project. With the machine's registry,
// quota plan would miss the faults of that one.
func (c Checker) goalInProject() (loopx.Goal, error) {
	goal := c.goal()
	if filepath.Base(goal.Registry) != registry.Global {
		return goal, nil
	}
	global, _ := registry.Read(goal.Registry) // LoopX reports a registry that cannot be read
	if source := global.Entry(goal.Place.GoalID()).Text("source_registry"); filepath.IsAbs(source) {
		goal.Registry = source
	}
	if !pathname.Exists(goal.Registry) {
		return goal, noTurnError{cause: "the project's registry is missing", remedy: c.adviseOnLostEntry()}
	}
	own, err := registry.Read(goal.Registry)
	if err == nil && own.Entry(goal.Place.GoalID()) == nil {
		return goal, noTurnError{cause: "the project's registry no longer lists it", remedy: c.adviseOnLostEntry()}
	}
	if err != nil && isMalformedJSON(goal.Registry) {
		return goal, noTurnError{cause: "the project's registry is not valid JSON", remedy: "correct " + goal.Registry}
	}
	return goal, nil
}

// isMalformedJSON is false for a file that this user cannot read, since agents may be able to.
func isMalformedJSON(path string) bool {
	text, err := system.ReadFile(path)
	return err == nil && !json.Valid(bytes.TrimPrefix(text, []byte("\ufeff")))
}

// askAboutTurn is checkAgentsGetTurn by LoopX's answers alone, so that it also serves for a copy.
func askAboutTurn(ctx context.Context, run runner, goal loopx.Goal) (loopx.Turn, error) {
	reply, err := run(ctx, goal, "quota", "plan")
	var plan quotaPlan
	if err != nil || json.Unmarshal(reply.Text, &plan) != nil || plan.Groups == nil {
		return loopx.Turn{}, timeoutErrorOrNil(err)
	}
	if reply.Code() != "" {
		if err := findHealthFault(ctx, run, goal); err != nil {
			return loopx.Turn{}, err
		}
	}
	// quota plan gives only this code for a request that ran out of time. status has now waited for the answer.
	if reply.Code() == "quota_unexpected_collection_error" {
		if reply, err = run(ctx, goal, "quota", "plan"); err != nil || json.Unmarshal(reply.Text, &plan) != nil {
			return loopx.Turn{}, timeoutErrorOrNil(err)
		}
	}
	for group, items := range plan.Groups {
		for _, item := range items {
			switch {
			case item.Goal != goal.Place.GoalID():
			case group == "eligible":
				return loopx.Turn{Given: true}, nil
			case group == "blocked_health":
				return loopx.Turn{}, noTurnError{cause: cmp.Or(item.Action, item.Quota.Reason, group)}
			case group == "operator_gate":
				return loopx.Turn{Given: true, Withheld: "a gate is open, so some agents may get no turn"}, nil
			default:
				return loopx.Turn{Given: true, Withheld: "the Goal is waiting, so agents may get no turn (" + cmp.Or(item.Quota.Reason, group) + ")"}, nil
			}
		}
	}
	return loopx.Turn{}, nil
}

// describeTurn returns the end of a report's summary.
func describeTurn(turn loopx.Turn) string {
	switch {
	case turn.Withheld != "":
		return "; " + turn.Withheld
	case turn.Given:
		return ", and finds the Goal healthy"
	}
	return ""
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
func findHealthFault(ctx context.Context, run runner, goal loopx.Goal) error {
	reply, err := run(ctx, goal, "status")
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
		return explainContractFaults(goal, faults)
	}
	for _, finding := range status.Global.Findings {
		if finding.Severity == "high" {
			return noTurnError{cause: "in " + registry.Global + ", " + finding.Message, remedy: finding.Action}
		}
	}
	return noTurnError{cause: "its status fails: " + reply.Cause()}
}

// explainContractFaults turns LoopX's messages into an error, with the repair for a tracked registry.
func explainContractFaults(goal loopx.Goal, faults []string) noTurnError {
	id := goal.Place.GoalID()
	for i := range faults {
		faults[i] = strings.TrimPrefix(faults[i], id+": ")
	}
	e := noTurnError{cause: faults[0], further: faults[1:]}
	if strings.Contains(e.cause, "registry_tracked_but_not_push_allowed") {
		e.cause = "git tracks its registry"
		e.remedy = "run `git rm --cached` on " + goal.Registry + ", and add it to .gitignore. " +
			"Pulling that commit deletes the file in other clones, so have their owners save it"
	}
	return e
}

var todoInMessage = regexp.MustCompile(`\btodo (todo_[\w-]+)`)

// findTodoID returns the Todo that a message of LoopX is about, or "".
func findTodoID(message string) string {
	if found := todoInMessage.FindStringSubmatch(message); found != nil {
		return found[1]
	}
	return ""
}

// addTurn adds LoopX's answer about a turn to a report whose other checks have passed. Without a turn, or without an
// answer in time, the check of a status fails. That of a move passes, since the move has done its work.
func (c Checker) addTurn(ctx context.Context, report *loopx.Report, kind authority.Kind, turn loopx.Turn, err error) *loopx.Report {
	if err == nil {
		report.Turn = turn
		return report
	}
	failed := c.failureReport(ctx, kind, err)
	if c.Installation.DryRuns == loopx.DryRunEachGoal {
		return failed
	}
	report.Turn = failed.Turn
	return report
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
			return noTurnError{cause: fmt.Sprintf("line %d of its run history is damaged", n), remedy: fmt.Sprintf("delete line %d of %s", n, path)}
		}
	}
	return nil
}
