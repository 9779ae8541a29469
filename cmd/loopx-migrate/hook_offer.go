package main

import (
	"context"
	"errors"
	"os"
	"runtime"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

const hookRemedy = " Run `loopx-migrate hook --confirm`, or run all of LoopX under `loopx-migrate exec`."

// hookState says whether plain LoopX reaches a shared Goal: "installed", "absent" or "broken", with
// a text for people. Both are empty for a local Goal, and where there is no LoopX to install it into.
func hookState(ctx context.Context, flow *cutover.Flow) (state, text string) {
	selected := fence.ReadSelector(flow.Place).Selection
	home, err := os.UserHomeDir()
	if selected == nil || selected.Provider != authority.KindPostgreSQL || err != nil || runtime.GOOS == "windows" {
		return "", ""
	}
	p, err := flow.LoopX.Find(ctx)
	if err != nil || p.Release == "" {
		return "", ""
	}
	const effect = " Outside a project its status, quota plan and dashboard then fail for all your Goals." + hookRemedy
	switch err := (plain.User{Home: home}).Check(p); {
	case err == nil:
		return "installed", "Plain loopx reaches this Goal."
	case errors.Is(err, plain.ErrNotInstalled):
		return "absent", "Plain loopx cannot open this Goal." + effect
	default:
		return "broken", "Plain loopx cannot open this Goal: " + screen.Clean(err.Error()) + "." + effect
	}
}

// showHook adds that state to a status.
func showHook(ctx context.Context, a *answer.Answer, flow *cutover.Flow) {
	if state, text := hookState(ctx, flow); state != "" {
		a.Fact("hook", state)
		a.Night.Notes = append(a.Night.Notes, text)
	}
}

// offerHook asks whether to install the hook for a Goal that has just become shared, if ask is not
// nil. It returns the resulting state. Only this question and the command hook install it, never a --yes.
func (e *env) offerHook(ctx context.Context, g globals, flow *cutover.Flow, ask *prompt) (state, text string) {
	if state, text = hookState(ctx, flow); ask == nil || state == "" || state == "installed" {
		return state, text
	}
	d := &dialog{out: e.stderr, color: g.color, prompt: ask, shown: map[string]bool{}}
	s := e.subcommand(g.Choice).with("hook")
	result := s.run(ctx)
	if canExecute(result) {
		d.say(strings.TrimSuffix(text, hookRemedy))
		d.say("")
		if d.show(result.Tables...); d.agree(ctx, "Install the hook now?") != nil {
			return state, text
		}
		result = s.execute(ctx, result)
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
	flow, err := e.flow(g)
	if err != nil {
		return // the result names the command hook too
	}
	if state, text := e.offerHook(ctx, g, flow, d.prompt); state != "" {
		result.Fact("hook", state)
		result.Show(screen.Pairs("", "Hook", text))
	}
}
