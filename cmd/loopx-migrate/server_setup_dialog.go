package main

import (
	"cmp"
	"context"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/view"
)

const suggestedTenant = "default"

// prepareServer asks for the tenant and offers pg install, if the preview of a move to d.server failed
// because either was missing. It returns the preview to continue with.
func (d *dialog) prepareServer(ctx context.Context, s *subcommand, preview *answer.Answer) (*answer.Answer, error) {
	if d.prompt == nil || d.server == "" || !needsServerSetup(preview.Refusal) {
		return preview, nil
	}
	if err := s.parent.examineServer(ctx, d.server).err; err != nil {
		return nil, err
	}
	d.printNewRows(preview.Tables...)
	if preview.Refusal.Reason == reasonNoTenant {
		if err := d.askTenant(ctx); err != nil {
			return nil, err
		}
		s.typedGlobals = append(slices.Clone(s.typedGlobals), "--tenant="+d.tenant)
		if preview = s.run(ctx); !needsServerSetup(preview.Refusal) {
			return preview, nil
		}
	}
	install := s.withWords("pg", "install")
	install.typedGlobals = append(withoutFlags(s.typedGlobals, "postgres"), "--postgres="+d.server)
	sql := install.run(ctx)
	if !canExecute(sql) {
		return sql, nil
	}
	d.printNewRows(sql.Tables...)
	d.printLine("To read the SQL first, or to name separate roles, answer no and run pg install yourself.")
	if err := d.askForConfirmation(ctx, wording.Question(sql.Command)); err != nil {
		return nil, err
	}
	if done := install.executePreview(ctx, sql); done.Refusal != nil {
		return done, nil
	}
	d.recordChangeMade("The database was prepared.")
	s.parent.cache.server = nil
	return s.run(ctx), nil
}

func (d *dialog) askTenant(ctx context.Context) error {
	defer d.printLine("")
	for question := "Tenant?"; ; question = "That is not a usable name. Tenant?" {
		reply, typed, err := d.prompt.askText(ctx, question+" [Enter: "+suggestedTenant+"] ")
		if !typed {
			return cmp.Or(err, notConfirmedError())
		}
		if d.tenant = cmp.Or(reply, suggestedTenant); canonical.ValidID(d.tenant) && screen.Clean(d.tenant) == d.tenant {
			return nil
		}
	}
}

// offerHookAfterCommand offers to install the hook and to store its password, after a move, adopt --to or the
// hook command. It does not offer the hook a second time.
func (d *dialog) offerHookAfterCommand(ctx context.Context, c *cli.Context, g globals, s *subcommand, result *answer.Answer) {
	e := s.parent
	offer := func() (ready bool) {
		url := e.recordedServer(g)
		if url == "" {
			return false
		}
		ready, err := d.offerHookWithPassword(ctx, s, url)
		if err != nil {
			d.printLine("The password was not stored: " + hold.FirstLine(err))
		}
		return ready
	}
	switch name := c.Command.Name; {
	case result.Status == answer.Done && (wording.Moves(name) || name == "adopt" && c.IsSet("to")):
		if !d.offeredHook && e.recordedServer(g) != "" && plain.FindReach(ctx, g.installation).State != "" { // LoopX is installed
			offer()
		}
		e.reportHookAfterMove(ctx, g, result)
	case name == "hook" && !c.Bool("remove") && hookIsInstalled(ctx, g.installation):
		if offer() {
			result.Tables, result.Sentence = nil, "The hook is installed, and can connect."
		}
	}
}

// offerHookWithPassword offers, in one question, to install the hook and to add its password to ~/.pgpass, as
// far as they are missing. It reports whether LoopX can then connect, without exec, to the server that a Goal
// records as url.
func (d *dialog) offerHookWithPassword(ctx context.Context, s *subcommand, url string) (ready bool, err error) {
	e, hook := s.parent, s.withWords("hook")
	hook.typedGlobals = withoutFlags(s.typedGlobals, "postgres") // the hook would use it for every Goal
	files := hook.run(ctx)
	if files.Refusal != nil {
		d.printLine("The hook cannot be installed: " + files.Refusal.Sentence + ".")
		return false, nil
	}
	d.offeredHook = true
	login := e.tryHookLogin(ctx, url)
	prefix, secret := pgurl.PasswordLine(login.url)
	store := login.passwordRefused && secret != "" && canLogIn(ctx, login.url)
	if !canExecute(files) && !store {
		return login.succeeded(), nil
	}
	table, question := screen.Pairs("Let the hook connect"), "Store the password now?"
	if canExecute(files) {
		table, question = files.Tables[0], "Install the hook now?"
	}
	if store {
		table.Add("Password", "is added to ~/.pgpass, where your agents can read it, as "+prefix+"PASSWORD")
	}
	d.printNewRows(table)
	defer d.printLine("")
	if yes, err := d.prompt.confirm(ctx, question); !yes {
		return false, err
	}
	if store {
		home, _ := os.UserHomeDir() // cannot fail: tryHookLogin has used it
		if err := (plain.User{Home: home}).StorePassword(prefix, secret); err != nil {
			return false, err
		}
		d.recordChangeMade("The password was added to ~/.pgpass.")
		login, e.cache.server = e.tryHookLogin(ctx, url), nil
	}
	if canExecute(files) {
		if done := hook.executePreview(ctx, files); done.Refusal != nil {
			d.printLine(view.Sentence(done.Refusal.Sentence) + " " + done.Effect)
			return false, nil
		}
		d.recordChangeMade("The hook was installed.")
	}
	for _, note := range login.notes() {
		d.printLine(note.Label + ": " + note.Text)
	}
	return login.succeeded(), nil
}

// canLogIn reports whether this process's password is valid for the URL's role. PGPASSWORD may belong to
// another role, and agents must not get that password.
func canLogIn(ctx context.Context, url string) bool {
	_, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url})
	return err == nil
}
