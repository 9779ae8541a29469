package dialog

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
)

const suggestedTenant = "default"

// prepareServer asks for the tenant and offers pg install, if the preview of a move to d.Server failed
// because either was missing. It returns the preview to continue with.
func (d *Dialog) prepareServer(ctx context.Context, s *Command, preview *Outcome) (*Outcome, error) {
	if d.prompt == nil || d.Server == "" || !serversetup.IsNeeded(preview.Refusal) {
		return preview, nil
	}
	if err := d.Servers.Examine(ctx, d.Server).Err; err != nil {
		return nil, err
	}
	d.printNewRows(preview.Tables...)
	if preview.Refusal.Reason == serversetup.NoTenant {
		if err := d.askTenant(ctx); err != nil {
			return nil, err
		}
		s.Line = s.Line.WithGlobal("tenant", d.tenant)
		if preview = s.Run(ctx); !serversetup.IsNeeded(preview.Refusal) {
			return preview, nil
		}
	}
	install := s.Derive(d.Servers.Examine(ctx, d.Server).InstallLine())
	install.Line = install.Line.WithGlobal("postgres", d.Server)
	sql := install.Run(ctx)
	if !sql.CanExecute() {
		return sql, nil
	}
	d.printNewRows(sql.Tables...)
	d.printLine("To read the SQL first, or to choose the roles or the format, answer no and run pg install yourself.")
	if err := d.askForConfirmation(ctx, wording.Question(sql.Command)); err != nil {
		return nil, err
	}
	if done := install.ExecutePreview(ctx, sql); done.Refusal != nil {
		return done, nil
	}
	d.recordChangeMade("The database was prepared.")
	d.Servers.Forget()
	return s.Run(ctx), nil
}

func (d *Dialog) askTenant(ctx context.Context) error {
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
