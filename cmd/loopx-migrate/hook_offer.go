package main

import (
	"cmp"
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/sharedgoal"
	"github.com/loopx-project/loopx-migrate/view"
)

const hookRemedy = " Run `loopx-migrate hook --confirm`, or run all of LoopX under `loopx-migrate exec`."

// hookState returns the state of the hook for a Goal that has just become shared, with a text for people.
// Both are empty for a local Goal, and where there is no LoopX to install it into.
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
	s, _ := asking.Status(ctx) // with an error, the answer is "unknown" and says why
	switch reach := s.Health.Shared.Reach; {
	case s.Health.Answer != "yes":
		return cmp.Or(reach.State, plain.Installed), view.Sentence(screen.Clean(s.Health.Summary)) + " See `loopx-migrate status`."
	case reach.Seen:
		return reach.State, "Plain loopx reaches this Goal."
	}
	return plain.Installed, "The hook was not tried on this Goal; `loopx-migrate status` does that."
}

// offerHook asks whether to install the hook for a Goal that has just become shared, if ask is not
// nil. It returns the resulting state. Only this question and the command hook install it, never a --yes.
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
		if d.printNewRows(result.Tables...); d.askForConfirmation(ctx, "Install the hook now?") != nil {
			return state, text
		}
		result = s.executePreview(ctx, result)
	}
	if result.Refusal != nil {
		return state, view.Sentence(result.Refusal.Sentence) + " Run LoopX under `loopx-migrate exec`."
	}
	return hookState(ctx, flow)
}

// terminalPrompt is nil without a terminal.
func (e *env) terminalPrompt() *prompt {
	if e.terminal == nil {
		return nil
	}
	return newPrompt(e.terminal, e.stderr)
}

// offerHookAfterMove adds the outcome of the offer to the result of a move that has ended in PostgreSQL.
func (e *env) offerHookAfterMove(ctx context.Context, g globals, d *dialog, result *answer.Answer) {
	flow, err := e.openFlow(g)
	if err != nil {
		return // the result names the command hook too
	}
	if state, text := e.offerHook(ctx, g, flow, d.prompt); state != "" {
		result.Fact("hook", state)
		result.Show(screen.Pairs("", "Hook", text))
		if d.prompt == nil {
			return
		}
		if s, _ := flow.Status(ctx); s.Health.Answer == "no" { // by a hook that was installed after the move
			result.Fact("health", s.Health)
		}
	}
}
