package dialog

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// hookSetup is what plain LoopX lacks to reach a server, as far as the dialog can supply it.
type hookSetup struct {
	hook           *step // nil if it is installed
	login          serversetup.HookLogin
	storesPassword bool
}

func (h hookSetup) hasSteps() bool { return h.hook != nil || h.storesPassword }

// planHookSetup previews the hook and tries its login to the server that a Goal records as url. An error says why the
// hook cannot be installed.
func (d *Dialog) planHookSetup(ctx context.Context, s *Command, url string) (h hookSetup, err error) {
	if d.Typed.Name() != "hook" { // or it has just run
		hook := s.Derive(cmdline.New("hook"))
		hook.Line = hook.Line.Without("postgres") // the hook would use it for every Goal
		if h.hook, err = previewStep(ctx, hook); err != nil {
			return h, err
		}
	}
	h.login = d.Servers.TryHookLogin(ctx, url)
	_, secret := pgurl.PasswordLine(h.login.URL)
	lacksPassword := h.login.PasswordRefused && h.login.AgentsURLAdvice == ""
	h.storesPassword = lacksPassword && secret != "" && canLogIn(ctx, h.login.URL)
	return h, nil
}

func describeHookObstacle(err error) string {
	return "The hook cannot be installed: " + err.Error() + "."
}

// canLogIn reports whether this process's password is valid for the URL's role. PGPASSWORD may belong to
// another role, and agents must not get that password.
func canLogIn(ctx context.Context, url string) bool {
	if login.Restrict(ctx, url).URL != url { // the hook would send it without that restriction
		return false
	}
	_, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url})
	return err == nil
}

// table names each file that will be written.
func (h hookSetup) table() screen.Table {
	table := screen.Pairs("Let the hook connect")
	if h.hook != nil {
		table = h.hook.preview.Tables[0]
	}
	if h.storesPassword {
		prefix, _ := pgurl.PasswordLine(h.login.URL)
		table.Add("Password", "is added to ~/.pgpass, where your agents can read it, as "+prefix+"PASSWORD")
	}
	return table
}

// setUpHook stores the password, and then installs the hook.
func (d *Dialog) setUpHook(ctx context.Context, h hookSetup) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if h.storesPassword {
		if err := hook.CurrentUser().StorePassword(pgurl.PasswordLine(h.login.URL)); err != nil {
			return err
		}
		d.reportChange("The password was added to ~/.pgpass.")
		d.Servers.Forget()
	}
	if h.hook == nil {
		return nil
	}
	if err := h.hook.execute(ctx); err != nil {
		return err
	}
	d.reportChange("The hook was installed.")
	return nil
}
