package dialog

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// hookState returns the state of the hook for a Goal that has just become shared, and a description for
// people. Both are empty for a local Goal, or if no LoopX is installed.
func hookState(ctx context.Context, flow *cutover.Flow) (state, text string) {
	if selected := fence.ReadSelector(flow.Place).Selection; selected == nil || selected.Provider != authority.KindPostgreSQL {
		return "", ""
	}
	switch reach := hook.FindReach(ctx, flow.LoopX); reach.State {
	case "":
		return "", ""
	case hook.Absent:
		return reach.State, sharedgoal.WithoutHook + sharedgoal.HookRemedy
	case hook.Broken:
		return reach.State, "Plain loopx cannot open this Goal: " + human.Clean(reach.Fault) + "." + sharedgoal.HookRemedy
	}
	status := cmdline.GoalCommand(ctx, flow.Place.GoalID(), "status")
	asking := *flow
	asking.LoopX = flow.LoopX.With(loopx.DryRunEachGoal)
	s, _ := asking.Status(ctx) // after an error, the health is "unknown" and gives the reason
	switch reach := s.Health.Shared.Reach; {
	case s.Health.Answer != "yes":
		return cmp.Or(reach.State, hook.Installed), render.Sentence(human.Clean(s.Health.Summary)) + " See " + status + "."
	case reach.Seen:
		return reach.State, "Plain loopx reaches this Goal."
	}
	return hook.Installed, "The hook was not tried on this Goal; " + status + " does that."
}

// OfferHook asks whether to install the hook for a Goal that has just become shared, if there is a terminal. It
// returns the hook's resulting state. The hook is installed only after a question or by the hook command,
// never by another command's --yes.
func (d *Dialog) OfferHook(ctx context.Context, goal locate.Choice, flow *cutover.Flow) (state, text string) {
	if state, text = hookState(ctx, flow); d.prompt == nil || state == "" || state == hook.Installed {
		return state, text
	}
	s := d.NewCommand(goal, nil).Derive(cmdline.New("hook"))
	result := s.Run(ctx)
	if result.CanExecute() {
		d.printLine(strings.TrimSuffix(text, sharedgoal.HookRemedy))
		d.printLine("")
		d.printNewRows(result.Tables...)
		if d.askForConfirmation(ctx, "Install the hook now?") != nil {
			return state, text
		}
		result = s.ExecutePreview(ctx, result)
	}
	if result.Refusal != nil {
		return state, render.Sentence(result.Refusal.Sentence) + " Run LoopX under `loopx-migrate exec`."
	}
	return hookState(ctx, flow)
}

// reportHookAfterMove adds the hook's state to the result of a move to PostgreSQL. The hook or its password may have
// been installed since the result's health was examined.
func reportHookAfterMove(ctx context.Context, flow *cutover.Flow, result *Outcome) {
	state, text := hookState(ctx, flow)
	if state == "" {
		return
	}
	result.Fact("hook", state)
	if len(result.Tables) == 1 {
		result.Tables[0].Add("Hook", text)
	} else {
		result.Show(screen.Pairs("", "Hook", text))
	}
	if s, _ := flow.Status(ctx); s.Health.Answer == "no" || result.Health.Answer == "no" {
		result.Fact("health", s.Health)
	}
}

// offerHookAfterCommand offers to install the hook and to store its password, after a move, adopt --to or the
// hook command. It does not offer the hook a second time.
func (d *Dialog) offerHookAfterCommand(ctx context.Context, s *Command, result *Outcome) {
	name := d.Typed.Name()
	hasMoved := result.Status == output.Done && (render.Moves(name) || name == "adopt" && d.Typed.Has("to"))
	hasInstalled := name == "hook" && !d.Typed.Has("remove") && serversetup.IsHookInstalled(ctx, d.LoopX)
	if !hasMoved && !hasInstalled {
		return
	}
	flow, err := d.OpenFlow(s)
	if err != nil {
		return // the hook is also installed outside any project
	}
	url := serversetup.RecordedURL(flow)
	if url != "" && (hasInstalled || !d.offeredHook && hook.FindReach(ctx, d.LoopX).State != "") { // LoopX is installed
		lackedPassword := hasInstalled && d.Servers.TryHookLogin(ctx, url).PasswordRefused
		ready, err := d.offerHookWithPassword(ctx, s, url)
		if lackedPassword && !ready && !d.Servers.TryHookLogin(ctx, url).PasswordRefused {
			result.Tables = nil // they ask for the password that has just been stored
		}
		if err != nil {
			d.printLine("The password was not stored: " + failure.FirstLine(err))
		}
		if ready && hasInstalled {
			result.Tables, result.Sentence = nil, "The hook is installed, and can connect."
		}
	}
	if hasMoved {
		reportHookAfterMove(ctx, flow, result)
	}
}

// offerHookWithPassword offers, in one question, to install the hook and to add its password to ~/.pgpass, as
// far as they are missing. It reports whether LoopX can then connect, without exec, to the server that a Goal
// records as url.
func (d *Dialog) offerHookWithPassword(ctx context.Context, s *Command, url string) (ready bool, err error) {
	setup, err := d.planHookSetup(ctx, s, url)
	if err != nil {
		d.printLine(describeHookObstacle(err))
		return false, nil
	}
	d.offeredHook = true
	if !setup.hasSteps() {
		return setup.login.Succeeded(), nil
	}
	question := "Store the password now?"
	if setup.hook != nil {
		question = "Install the hook now?"
	}
	d.printNewRows(setup.table())
	defer d.printLine("")
	if yes, err := d.prompt.confirm(ctx, question); !yes {
		return false, err
	}
	err = d.setUpHook(ctx, setup)
	if failed, is := errors.AsType[stepError](err); is {
		d.printLine(render.Sentence(failed.Error()) + " " + failed.outcome.Effect)
		return false, nil
	} else if err != nil {
		return false, err
	}
	if setup.storesPassword {
		setup.login = d.Servers.TryHookLogin(ctx, url)
	}
	for _, note := range setup.login.Notes() {
		d.printLine(note.Label + ": " + note.Text)
	}
	return setup.login.Succeeded(), nil
}
