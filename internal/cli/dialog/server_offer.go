package dialog

import (
	"cmp"
	"context"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

const defaultTenant = "default"

// previewWithTenant asks for the tenant if the preview of a move has failed without one, and repeats that preview.
func (d *Dialog) previewWithTenant(ctx context.Context, s *Command, preview *Outcome, server string) (*Outcome, error) {
	if !serversetup.IsNeeded(preview.Refusal) {
		return preview, nil
	}
	if err := d.Servers.Examine(ctx, server).Err; err != nil { // no reply would help
		return nil, err
	}
	if preview.Refusal.Reason != serversetup.NoTenant {
		return preview, nil
	}
	if err := d.askTenant(ctx, d.Servers.ListTenants(ctx, server)); err != nil {
		return nil, err
	}
	s.Line = s.Line.WithGlobal("tenant", d.tenant)
	return s.Run(ctx), nil
}

// askTenant suggests a tenant that is in use, so that Enter keeps the Goals together.
func (d *Dialog) askTenant(ctx context.Context, inUse []string) error {
	defer d.printLine("")
	first, suggestedTenant := "Choose a name for your Goals in this database. Tenant?", defaultTenant
	if len(inUse) > 0 {
		suggestedTenant = human.Clean(inUse[0])
		first = human.Clean("This database has Goals in " + strings.Join(inUse[:min(3, len(inUse))], ", ") + ". Tenant?")
	}
	for question := first; ; question = "That is not a usable name. Tenant?" {
		reply, typed, err := d.prompt.askText(ctx, question+" [Enter: "+suggestedTenant+"] ")
		if !typed {
			return cmp.Or(err, notConfirmedError())
		}
		if d.tenant = cmp.Or(reply, suggestedTenant); canonical.ValidID(d.tenant) && human.Clean(d.tenant) == d.tenant {
			return nil
		}
	}
}

func (d *Dialog) newInstallCommand(ctx context.Context, s *Command, server string) *Command {
	install := s.Derive(d.Servers.Examine(ctx, server).InstallLine())
	install.Line = install.Line.WithGlobal("postgres", server).With(s.Line.Select("details")...)
	return install
}

// offerSchema offers pg install in a question of its own, once for all Goals.
func (b *batch) offerSchema(ctx context.Context, s *Command) error {
	install, err := previewStep(ctx, b.newInstallCommand(ctx, s, b.Server))
	if install == nil {
		return err
	}
	b.printNewRows(install.preview.Tables...)
	b.printLine("To read the SQL first, or to choose the roles or the format, answer no and run pg install yourself.")
	if err := b.askForConfirmation(ctx, render.Question(install.preview.Command)); err != nil {
		return err
	}
	return b.installSchema(ctx, install)
}

func (d *Dialog) installSchema(ctx context.Context, install *step) error {
	if err := install.execute(ctx); err != nil {
		return err
	}
	d.reportChange("The database was prepared.")
	d.Servers.Forget()
	return nil
}
