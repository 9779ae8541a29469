package main

import (
	"cmp"
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/sharing/sharedgoal"
	"github.com/loopx-project/loopx-migrate/view"
)

const hookRemedy = " Run `loopx-migrate hook --confirm`, or run all of LoopX under `loopx-migrate exec`."

// hookState returns the state of the hook for a Goal that has just become shared, and a description for
// people. Both are empty for a local Goal, or if no LoopX is installed.
func hookState(ctx context.Context, flow *cutover.Flow) (state, text string) {
	if selected := fence.ReadSelector(flow.Place).Selection; selected == nil || selected.Provider != authority.KindPostgreSQL {
		return "", ""
	}
	switch reach := plain.FindReach(ctx, flow.LoopX); reach.State {
	case "":
		return "", ""
	case plain.Absent:
		return reach.State, sharedgoal.WithoutHook + hookRemedy
	case plain.Broken:
		return reach.State, "Plain loopx cannot open this Goal: " + screen.Clean(reach.Fault) + "." + hookRemedy
	}
	asking := *flow
	asking.LoopX = flow.LoopX.With(loopx.DryRunEachGoal)
	s, _ := asking.Status(ctx) // after an error, the health is "unknown" and gives the reason
	switch reach := s.Health.Shared.Reach; {
	case s.Health.Answer != "yes":
		return cmp.Or(reach.State, plain.Installed), view.Sentence(screen.Clean(s.Health.Summary)) + " See `loopx-migrate status`."
	case reach.Seen:
		return reach.State, "Plain loopx reaches this Goal."
	}
	return plain.Installed, "The hook was not tried on this Goal; `loopx-migrate status` does that."
}

// offerHook asks whether to install the hook for a Goal that has just become shared, unless ask is nil. It
// returns the hook's resulting state. The hook is installed only after a question or by the hook command,
// never by another command's --yes.
func (e *env) offerHook(ctx context.Context, g globals, flow *cutover.Flow, ask *prompt) (state, text string) {
	if state, text = hookState(ctx, flow); ask == nil || state == "" || state == plain.Installed {
		return state, text
	}
	d := &dialog{out: e.stderr, color: g.color, prompt: ask, shownRows: map[string]bool{}}
	s := e.newSubcommand(g.Choice).withWords("hook")
	result := s.run(ctx)
	if canExecute(result) {
		d.printLine(strings.TrimSuffix(text, hookRemedy))
		d.printLine("")
		d.printNewRows(result.Tables...)
		if d.askForConfirmation(ctx, "Install the hook now?") != nil {
			return state, text
		}
		result = s.executePreview(ctx, result)
	}
	if result.Refusal != nil {
		return state, view.Sentence(result.Refusal.Sentence) + " Run LoopX under `loopx-migrate exec`."
	}
	return hookState(ctx, flow)
}

// terminalPrompt returns a prompt on the terminal, or nil if there is no terminal.
func (e *env) terminalPrompt() *prompt {
	if e.terminal == nil {
		return nil
	}
	return newPrompt(e.terminal, e.stderr)
}

// reportHookAfterMove adds the hook's state to the result of a move to PostgreSQL. The hook or its password may have
// been installed since the result's health was examined.
func (e *env) reportHookAfterMove(ctx context.Context, g globals, result *answer.Answer) {
	flow, err := e.openFlow(g)
	if err != nil {
		return // the result already mentions the hook command
	}
	state, text := hookState(ctx, flow)
	if state == "" {
		return
	}
	result.Fact("hook", state)
	result.Show(screen.Pairs("", "Hook", text))
	if s, _ := flow.Status(ctx); s.Health.Answer == "no" || healthOf(result).Answer == "no" {
		result.Fact("health", s.Health)
	}
}
