package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/servertarget"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) hookCommand() *command {
	return &command{
		Name:  "hook",
		Usage: "let plain loopx work on shared Goals and on PostgreSQL",
		Description: "It adds one file to LoopX's site-packages and four to your home folder; the\n" +
			"preview says where. LoopX then starts a gateway when it needs one. Database\n" +
			"passwords come from ~/.pgpass, and --postgres sets the URL for all Goals.\n" +
			"LoopX does not support this hook.",
		Flags: append([]cli.Flag{
			&cli.BoolFlag{
				Name:  "remove",
				Usage: "remove the hook from every LoopX that has it",
			},
		}, executeFlags()...),
		Action: e.newMutatingAction(e.hook),
	}
}

func (e *env) hook(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	remove := c.Bool("remove")
	plan, title, err := e.planHook(ctx, g, remove)
	if err != nil {
		return nil, err
	}
	var addresses servertarget.AddressChange
	var notes []cutover.Note
	if remove {
		notes = append(e.noteGoalsThatNeedHook(g), e.notePasswordsThatStay(g)...)
	} else if e.typed.Has("postgres") {
		flows := e.openFlows(g, e.findGoalsOfHost(g))
		if notes, err = e.previewEffectOfHook(ctx, flows, plan.Postgres); err != nil {
			return e.refuseHookURL(err)
		}
		var warnings []cutover.Note
		addresses, warnings = planAddressesForHook(ctx, flows, g.postgres)
		notes = append(notes, warnings...)
	}
	a := &output.Answer{Status: output.Preview, Sentence: "This was a preview. Nothing was changed."}
	if r.Execute && e.asSubcommand != nil && len(notes) > 0 { // the preview above has shown them
		e.outcome.Notes = notes
		a.Fact("notes", notes)
	} else {
		defer e.showNotes(a, "", notes)
	}
	if len(plan.Write)+len(plan.Remove) == 0 && addresses.IsEmpty() {
		a.Status = "nothing_to_do"
		a.Sentence = "The hook is not installed. Nothing was changed."
		if remove {
			return a, nil
		}
		a.Sentence = "The hook is installed already. Nothing was changed."
		return e.checkInstalledHook(ctx, g, a)
	}
	digest := digestOfHookPlan(plan, addresses)
	a.Fact("operation_id", r.OperationID, "plan_digest", digest, "files", append(plan.Write, plan.Remove...))
	switch {
	case !r.Execute:
		table := e.hookTable(title, plan)
		addAddressRows(&table, addresses)
		a.Show(table)
		a.Next = withExecutionFlags(cmdline.New("hook", e.typed.Select("remove")...), r, digest)
		return a, nil
	case r.PlanDigest != digest:
		return nil, failure.Refuse(failure.KindConflict, "plan_changed", "the plan is now %s, not the one that was previewed", digest)
	}
	if err := addresses.Apply(ctx, hook.CurrentUser(), g.lockTimeout); err != nil {
		return nil, err
	}
	if err := plan.Apply(); err != nil {
		return nil, err
	}
	a.Status = output.Done
	if remove {
		a.Sentence = "The hook is removed, and its gateway ends. Shared Goals need loopx-migrate exec again."
		return a, nil
	}
	a.Sentence = "The hook is installed, and LoopX loads it. Restart any running LoopX dashboard."
	if _, err := e.checkInstalledHook(ctx, g, a); err != nil {
		const effect = "The hook is installed, but was not shown to work. hook --remove removes it, and exec works without it."
		return &output.Answer{Effect: effect}, err
	}
	return a, nil
}

func digestOfHookPlan(plan hook.Plan, addresses servertarget.AddressChange) string {
	if addresses.IsEmpty() {
		return "sha256:" + plan.Digest().String()
	}
	return "sha256:" + authority.DigestOf([]byte(plan.Digest().String()+addresses.Digest().String())).String()
}

// checkInstalledHook fails unless LoopX loads the hook, and adds notes to the answer if the hook cannot connect.
func (e *env) checkInstalledHook(ctx context.Context, g globals, a *output.Answer) (*output.Answer, error) {
	if err := hook.Probe(ctx, g.installation); err != nil {
		if ctx.Err() != nil { // an interrupted probe says nothing about the hook
			return nil, ctx.Err()
		}
		if cause, remedy := loopx.FindEnvironmentFault(err); cause != "" {
			return nil, failure.Refuse(failure.KindUnproved, "loopx_hook_mismatch", "%s", cause).WithRemedy(remedy)
		}
		return nil, failure.Refuse(failure.KindUnproved, "loopx_hook_mismatch",
			"LoopX does not load the hook: %s; use exec", loopx.Explain(err))
	}
	e.showHookLogin(ctx, g, a)
	return a, nil
}

// previewEffectOfHook warns of the Goals that would not work through a new URL of the hook. It refuses the URL if one
// of them works now.
func (e *env) previewEffectOfHook(ctx context.Context, flows []*cutover.Flow, url string) ([]cutover.Note, error) {
	var notes []cutover.Note
	for _, fault := range servertarget.TryHookURL(ctx, listGoals(flows), hook.CurrentUser(), e.executablePath, url) {
		goals := strings.Join(fault.Goals, ", ")
		if fault.WorksNow {
			return nil, failure.Refuse(failure.KindUnreachable, "selected_store_unreadable",
				"the hook has one URL for all Goals, and that of --postgres would stop the agents of %s: %s",
				goals, fault.Cause).WithRemedy(fault.Remedy)
		}
		text := "agents cannot use " + goals + " through this URL: " + fault.Cause
		if fault.IsCopy {
			text = "the agents of " + goals + " may lose work through this URL: " + fault.Cause
		}
		notes = append(notes, cutover.Note{Label: human.WarningLabel, Text: text})
	}
	return notes, ctx.Err()
}

func (e *env) refuseHookURL(err error) (*output.Answer, error) {
	a := &output.Answer{}
	a.SetNext(output.NextStep{Argv: output.Previewed(e.retry().Argv()), Need: failure.AsRefusal(err).Remedy})
	return a, err
}

// planAddressesForHook lets this host's other commands follow the hook, if the database has left its recorded address.
func planAddressesForHook(
	ctx context.Context,
	flows []*cutover.Flow,
	url string,
) (servertarget.AddressChange, []cutover.Note) {
	// The hook's login reports a server that cannot be read.
	change, _ := servertarget.PlanWithOwnPasswords(ctx, listGoals(flows), hook.CurrentUser(), url)
	change = dropAnsweringAddresses(change)
	change.Hook = "" // it gets the URL as it was typed
	err := checkAddressChange(ctx, flows, change, url)
	for _, flow := range selectChangedFlows(flows, change) {
		if err == nil { // only adopt can have a loss accepted
			err = preflight.CheckServerHasShownCommits(ctx, flow.Goal(), flow.Registration.StateFile)
		}
	}
	if err != nil {
		refusal := failure.AsRefusal(err)
		text := "backups and other commands keep the old address: " + refusal.Sentence + ". "
		if refusal.Remedy != "" {
			text += "First, " + refusal.Remedy + ". "
		}
		text += "As an operator, " + reconcile.AdviseRecordingAddress(pgurl.Conceal(url))
		return servertarget.AddressChange{}, []cutover.Note{{Label: human.WarningLabel, Text: text}}
	}
	return change, nil
}

// noteGoalsThatNeedHook names the Goals that plain LoopX cannot open once the hook is removed.
func (e *env) noteGoalsThatNeedHook(g globals) []cutover.Note {
	if !hook.CurrentUser().Consented() {
		return nil
	}
	var ids []string
	for _, place := range e.listPlacesOfHost(g) {
		if selected := fence.ReadSelector(place).Selection; selected != nil && selected.TenantID != "" {
			ids = append(ids, place.GoalID())
		}
	}
	if len(ids) == 0 {
		return nil
	}
	text := "this stops the agents of " + strings.Join(ids, ", ") + ", unless they run under loopx-migrate exec"
	return []cutover.Note{{Label: human.WarningLabel, Text: text}}
}

// notePasswordsThatStay names the lines of ~/.pgpass that the hook has used. Other programs may use them too.
func (e *env) notePasswordsThatStay(g globals) (notes []cutover.Note) {
	user := hook.CurrentUser()
	if !user.HasPassword("") {
		return nil
	}
	urls := []string{user.Server("")}
	for _, place := range e.listPlacesOfHost(g) {
		host, _ := manifest.Open(place).LoadHost() // status reports an unreadable record
		urls = append(urls, host.Postgres)
	}
	for _, url := range urls {
		prefix, _ := pgurl.PasswordLine(url)
		note := cutover.Note{
			Label: "Password",
			Text:  "~/.pgpass keeps the line " + prefix + "PASSWORD; delete it if nothing else uses that database",
		}
		if prefix != "" && user.HasPassword(prefix) && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	return notes
}

// showHookLogin adds notes to an answer if the hook cannot connect to the selected Goal's server.
func (e *env) showHookLogin(ctx context.Context, g globals, a *output.Answer) {
	if url := e.recordedServer(g); url != "" {
		e.showNotes(a, "", e.servers().TryHookLogin(ctx, url).Notes())
	}
}

func (e *env) planHook(ctx context.Context, g globals, remove bool) (plan hook.Plan, title string, err error) {
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) {
		return plan, "", usageError("usage", "HOME must name your home folder, where the hook is kept")
	}
	p, err := g.installation.Find(ctx)
	switch {
	case remove: // works even if LoopX was uninstalled
		return hook.User{Home: home}.PlanRemoval(p), "Remove the hook", ctx.Err()
	case err != nil:
		return plan, "", failure.Refuse(failure.KindRefused, "loopx_command_failed", "--loopx: %s", loopx.Explain(err)).
			WithRemedy("give --loopx the path of the agents' LoopX")
	case p.Release == "":
		return plan, "", failure.Refuse(failure.KindRefused, "loopx_command_failed", "%s", p.Missing).
			WithRemedy("install LoopX, or give --loopx the path of the agents' LoopX")
	}
	postgres := ""
	if e.typed.Has("postgres") { // a URL from the environment or a file may contain a password
		postgres = pgurl.Effective(g.postgres)
	}
	// Prefer a package manager's symbolic link: it survives an upgrade, and its target may not.
	program := e.executablePath
	linked, err := exec.LookPath("loopx-migrate")
	isOnPath := err == nil && filepath.IsAbs(linked)
	if isOnPath && pathname.Same(pathname.Resolve(linked, ""), pathname.Resolve(e.executablePath, "")) {
		program = linked
	}
	if unfit, is := errors.AsType[*failure.Refusal](gateway.CheckLoopX(p.Path)); is {
		return plan, "", unfit.WithRemedy(hook.UpgradeLoopX)
	}
	plan, err = hook.User{Home: home}.PlanInstall(p, program, postgres)
	return plan, "Install the hook into LoopX " + string(p.Release), err
}

func (e *env) hookTable(title string, plan hook.Plan) screen.Table {
	t := screen.Pairs(title)
	e.addFileRows(&t, "Remove", plan.Remove)
	if len(plan.Remove) > 0 {
		t.Add("Gateway", "the hook's own ends after the calls in progress; exec and a gateway service go on")
	}
	if len(plan.Write) == 0 {
		return t
	}
	t.Add("Effect", "plain loopx reaches joined Goals and PostgreSQL, also from cron")
	e.addFileRows(&t, "Write", plan.Write)
	t.Add("Gateway", e.shortenPath(plan.Program)+", started on demand")
	if plan.Postgres != "" {
		t.Add("Server", plan.Postgres)
	}
	t.Add("Support", "LoopX does not support the hook; if it breaks, shared Goals are refused and local ones work on")
	t.Add("Undo", "loopx-migrate hook --remove --confirm")
	return t
}

// addFileRows has one row for each folder, which names its only file or counts its files.
func (e *env) addFileRows(t *screen.Table, label string, paths []string) {
	counts := map[string]int{}
	for _, path := range paths {
		counts[filepath.Dir(path)]++
	}
	for _, path := range paths {
		folder := filepath.Dir(path)
		if n := counts[folder]; n == 1 {
			t.Add(label, e.shortenPath(path))
		} else if n > 1 {
			t.Add(label, human.Count(n, "file")+" in "+e.shortenPath(folder))
		}
		delete(counts, folder)
	}
}
