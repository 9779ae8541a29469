package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) hookCommand() *cli.Command {
	return &cli.Command{
		Name: "hook", Usage: "let plain loopx work on shared Goals and on PostgreSQL",
		Description: "It adds one file to LoopX's site-packages and four to your home folder; the\n" +
			"preview names them. LoopX then starts a gateway when it needs one. Database\n" +
			"passwords come from ~/.pgpass, and --postgres sets the URL for all Goals.\n" +
			"LoopX does not support this hook.",
		Flags:  append([]cli.Flag{&cli.BoolFlag{Name: "remove", Usage: "remove the hook from every LoopX that has it"}}, executeFlags()...),
		Action: e.changing(e.hook),
	}
}

func (e *env) hook(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	remove := c.Bool("remove")
	plan, title, err := e.planHook(ctx, g, remove)
	if err != nil {
		return nil, err
	}
	if len(plan.Write)+len(plan.Remove) == 0 {
		a := &answer.Answer{Status: "nothing_to_do", Sentence: "The hook is installed already. Nothing was changed."}
		if remove {
			a.Sentence = "The hook is not installed. Nothing was changed."
		}
		return a, nil
	}
	digest := "sha256:" + plan.Digest().String()
	a := &answer.Answer{Status: answer.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", digest, "files", append(plan.Write, plan.Remove...))
	switch {
	case !r.Execute:
		a.Show(e.hookTable(title, plan))
		if a.Next = []string{"hook"}; remove {
			a.Next = append(a.Next, "--remove")
		}
		a.Next = append(a.Next, "--operation-id", r.OperationID, "--plan-digest", digest, "--execute")
		return a, nil
	case r.PlanDigest != digest:
		return nil, hold.Refuse(hold.KindConflict, "plan_changed", "the plan is now %s, not the one that was previewed", digest)
	}
	if err := plan.Apply(); err != nil {
		return nil, err
	}
	a.Status, a.Sentence = answer.Done, "The hook is removed. Shared Goals need loopx-migrate exec again."
	if remove {
		return a, nil
	}
	if err := plain.Probe(ctx, g.installation); err != nil {
		return &answer.Answer{Effect: "The files were written; hook --remove removes them. exec works without them."},
			hold.Refuse(hold.KindUnproved, "loopx_hook_mismatch", "LoopX does not load the hook: %s", err)
	}
	a.Sentence = "Plain loopx now reaches shared Goals. Restart a LoopX dashboard that is running."
	return a, nil
}

func (e *env) planHook(ctx context.Context, g globals, remove bool) (plan plain.Plan, title string, err error) {
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) {
		return plan, "", usage("usage", "HOME must name your home folder, where the hook is kept")
	}
	p, err := g.installation.Find(ctx)
	switch {
	case remove: // also when LoopX is gone
		return plain.User{Home: home}.PlanRemoval(p), "Remove the hook", ctx.Err()
	case err != nil:
		return plan, "", hold.Refuse(hold.KindRefused, "loopx_command_failed", "--loopx: %s", loopx.Explain(err))
	case p.Release == "":
		return plan, "", hold.Refuse(hold.KindRefused, "loopx_command_failed", "%s; name the agents' LoopX with --loopx", p.Missing)
	}
	postgres := ""
	if e.typedGlobal("postgres") { // a URL from elsewhere may have a password
		postgres = g.postgres
	}
	// A package manager's link outlasts an upgrade, and the file behind it may not.
	program := e.self
	if linked, err := exec.LookPath("loopx-migrate"); err == nil && filepath.IsAbs(linked) && pathname.Same(pathname.Resolve(linked, ""), pathname.Resolve(e.self, "")) {
		program = linked
	}
	plan, err = plain.User{Home: home}.PlanInstall(p, program, postgres)
	return plan, "Install the hook into LoopX " + string(p.Release), err
}

func (e *env) hookTable(title string, plan plain.Plan) screen.Table {
	t := screen.Pairs(title)
	for _, path := range plan.Remove {
		t.Add("Remove", e.shortened(path))
	}
	if len(plan.Write) == 0 {
		return t
	}
	t.Add("Effect", "plain loopx reaches joined Goals and PostgreSQL: in a terminal, from cron and in the dashboard")
	for _, path := range plan.Write {
		t.Add("Write", e.shortened(path))
	}
	t.Add("Gateway", e.shortened(plan.Program)+", started on demand; it ends with LoopX's background process")
	if plan.Postgres != "" {
		t.Add("Server", plan.Postgres)
	}
	t.Add("Support", "LoopX does not support the hook; if it breaks, shared Goals are refused and local ones work on")
	t.Add("Undo", "loopx-migrate hook --remove")
	return t
}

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
