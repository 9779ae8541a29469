package dialog

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// goalRow is the status and result of one Goal in a command with --all.
type goalRow struct {
	Goal       string         `json:"goal_id"`
	Status     string         `json:"status"`
	Reason     string         `json:"reason_code,omitempty"`
	Sentence   string         `json:"sentence,omitempty"`
	Remedy     string         `json:"remedy,omitempty"`
	MigratedAt time.Time      `json:"migrated_at,omitzero"`
	Facts      map[string]any `json:"facts,omitempty"` // the JSON facts of the command for this Goal alone

	command *Command
	outcome *Outcome       // of the command's latest run
	store   authority.Kind // the authority before the command
	health  health.Health  // of a Goal that was skipped, if it was examined
}

func (r *goalRow) recordResult(status string, a *Outcome) {
	r.Status = status
	r.outcome = a
	r.Facts = advice.WithRemedies(a.Facts)
	r.Reason = ""
	r.Sentence = a.Sentence
	r.Remedy = ""
	if a.Refusal != nil {
		r.Reason = a.Refusal.Reason
		r.Sentence = a.Refusal.Sentence
		r.Remedy = remedyOf(a)
	}
}

// remedyOf returns what must be done about the failure of one Goal's command, or "".
func remedyOf(a *Outcome) string {
	if len(a.Ways) > 0 && a.Ways[0].Need != "" {
		return a.Ways[0].Need
	}
	return advice.For(a.Refusal).Remedy()
}

// adviseRetry returns the step for a Goal whose command has failed: retry after the remedy, unless the Goal needs
// another command first.
func (r *goalRow) adviseRetry(retry cmdline.Line) output.NextStep {
	if len(r.outcome.Ways) > 0 && !r.outcome.Alone {
		first, next := r.outcome.Ways[0], r.outcome.NextLine
		if first.Need == "" && next.Name() != retry.Name() && slices.Contains(recoveryCommands, next.Name()) {
			return output.NextStep{Argv: r.commandForGoal(next), Ends: first.Ends}
		}
	}
	if limit := r.outcome.NextLine.Select("max-stall"); r.Reason == "stall_too_long" && len(limit) > 0 {
		return output.NextStep{Argv: r.commandForGoal(retry.Without("max-stall").With(limit...))}
	}
	return output.NextStep{Argv: r.commandForGoal(retry), Need: r.Remedy}
}

// recoveryCommands continue, undo or repair what an earlier command has left.
var recoveryCommands = []string{request.CommandImport, request.CommandCompare, request.CommandPromote,
	request.CommandResume, request.CommandAbort, request.CommandAdopt}

// commandForGoal prefixes a command with the flags that select this Goal, so that it works in any directory.
func (r *goalRow) commandForGoal(line cmdline.Line) []string {
	goal := cmdline.Line{}.WithGlobal("goal-id", r.Goal)
	if s := r.command; s.Choice.Registry != "" && !s.Line.Has("registry") {
		goal = goal.WithGlobal("registry", s.Choice.Registry)
	}
	return line.WithGlobalsOf(goal).Argv()
}

// newGoalRows creates a row for each Goal. Its command is the typed one, without the flags that are decided
// separately for each Goal. A registry that could not be read gets a blocked row without a command.
func (e *Env) newGoalRows(all []discovery.Found) []*goalRow {
	rows := make([]*goalRow, len(all))
	for i, found := range all {
		rows[i] = &goalRow{Goal: found.ID}
		if found.Set == nil {
			rows[i].recordResult(goalBlocked, failedOutcome(found.Err))
			continue
		}
		s := e.NewCommand(found.Set.Choice, found.Set, "all", "confirm", "yes", "writers-stopped", "handoff-mode", "accept", "owner", "reason")
		s.Choice.GoalID = found.ID
		rows[i].command = s
	}
	return rows
}
