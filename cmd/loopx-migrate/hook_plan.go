package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

func (e *env) planHook(ctx context.Context, g globals, remove bool) (plan plain.Plan, title string, err error) {
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) {
		return plan, "", usageError("usage", "HOME must name your home folder, where the hook is kept")
	}
	p, err := g.installation.Find(ctx)
	switch {
	case remove: // works even if LoopX was uninstalled
		return plain.User{Home: home}.PlanRemoval(p), "Remove the hook", ctx.Err()
	case err != nil:
		return plan, "", hold.Refuse(hold.KindRefused, "loopx_command_failed", "--loopx: %s", loopx.Explain(err)).
			WithRemedy("give --loopx the path of the agents' LoopX")
	case p.Release == "":
		return plan, "", hold.Refuse(hold.KindRefused, "loopx_command_failed", "%s", p.Missing).
			WithRemedy("install LoopX, or give --loopx the path of the agents' LoopX")
	}
	postgres := ""
	if e.typed.Has("postgres") { // a URL from the environment or a file may contain a password
		postgres = pgurl.Effective(g.postgres)
	}
	// Prefer a package manager's symbolic link: it survives an upgrade, and its target may not.
	program := e.executablePath
	if linked, err := exec.LookPath("loopx-migrate"); err == nil && filepath.IsAbs(linked) && pathname.Same(pathname.Resolve(linked, ""), pathname.Resolve(e.executablePath, "")) {
		program = linked
	}
	plan, err = plain.User{Home: home}.PlanInstall(p, program, postgres)
	return plan, "Install the hook into LoopX " + string(p.Release), err
}

func (e *env) hookTable(title string, plan plain.Plan) screen.Table {
	t := screen.Pairs(title)
	for _, path := range plan.Remove {
		t.Add("Remove", e.shortenPath(path))
	}
	if len(plan.Remove) > 0 {
		t.Add("Gateway", "the hook's own ends after the calls in progress; exec and a gateway service go on")
	}
	if len(plan.Write) == 0 {
		return t
	}
	t.Add("Effect", "plain loopx reaches joined Goals and PostgreSQL: in a terminal, from cron and in the dashboard")
	for _, path := range plan.Write {
		t.Add("Write", e.shortenPath(path))
	}
	t.Add("Gateway", e.shortenPath(plan.Program)+", started on demand; it ends with LoopX's background process")
	if plan.Postgres != "" {
		t.Add("Server", plan.Postgres)
	}
	t.Add("Support", "LoopX does not support the hook; if it breaks, shared Goals are refused and local ones work on")
	t.Add("Undo", "loopx-migrate hook --remove")
	return t
}
