package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) pgDoctor(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if g.postgres == "" {
		g.postgres = e.recordedServer(g)
	}
	server, err := pgServer(g)
	if err != nil {
		return nil, err
	}
	options := pgstore.DoctorOptions{Runtime: c.String("runtime-role"), Operator: c.String("operator-role"), Now: e.now}
	found, err := pgstore.Doctor(ctx, server, options)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Sentence: "Every check passed. Nothing was changed."}
	a.Fact("checks", found)
	failed := slices.DeleteFunc(slices.Clone(found), func(one pgstore.Check) bool { return one.OK })
	a.Headline = fmt.Sprintf("The server passes %d of %s.", len(found)-len(failed), human.Count(len(found), "check"))
	a.Show(render.Checkup(e.selectChecksToShow(found)))
	if len(failed) == 0 {
		return a, nil
	}
	step, err := adviseInstallation(ctx, server, options, failed)
	if err != nil {
		return nil, err
	}
	if step.Argv == nil {
		step = output.NextStep{Argv: e.retry().Argv(), Need: "do what the failed checks say"}
	}
	if e.globals.postgres == "" && step.Argv[1] == "install" {
		step.Argv = cmdline.Split(step.Argv).With(cmdline.Attached("postgres", g.postgres)).Argv() // pg install does not use the Goal's recorded URL
	}
	a.SetNext(step)
	return a, failure.Refuse(failure.KindRefused, "server_unsuitable", "the server fails a check; see the first rows")
}

// selectChecksToShow leaves out the checks that have passed without advice, unless --details was given. It keeps
// the roles that can fence, since only the reader knows whether they are the right ones.
func (e *env) selectChecksToShow(found pgstore.Checkup) (shown pgstore.Checkup) {
	for _, check := range found {
		if check.Role != "" {
			check.Fix = "as " + check.Role + ": " + check.Fix
		}
		if e.details || !check.OK || check.Fix != "" || check.Name == driver.FencingRolesCheck {
			shown = append(shown, check)
		}
	}
	return shown
}

func isFailed(name string) func(pgstore.Check) bool {
	return func(c pgstore.Check) bool { return c.Name == name && !c.OK }
}

// adviseInstallation returns the pg install command that repairs failed checks, or the zero value if it repairs none.
func adviseInstallation(ctx context.Context, server pgstore.Server,
	o pgstore.DoctorOptions, failed pgstore.Checkup) (output.NextStep, error) {
	repairable := slices.IndexFunc(failed, func(c pgstore.Check) bool { return c.NeedsInstall })
	if copied := slices.IndexFunc(failed, isFailed(driver.OriginalCheck)); repairable < 0 && copied >= 0 {
		return adviseDeclaringSameDatabase(failed[copied]), nil
	}
	if repairable < 0 {
		return output.NextStep{}, nil
	}
	session, err := pgstore.SessionRole(ctx, server)
	if err != nil {
		return output.NextStep{}, err
	}
	switch { // without these flags, the checks concern the connecting role
	case o.Operator == "" && slices.ContainsFunc(failed, isFailed("operator_rights")):
		o.Operator = session
	case o.Runtime == "" && o.Operator != session && slices.ContainsFunc(failed, isFailed("runtime_rights")):
		o.Runtime = session
	}
	step := output.NextStep{
		Argv: output.InstallArguments(pgstore.InstallOptions{
			Runtime:   []string{o.Runtime},
			Operators: []string{o.Operator},
			Format:    serversetup.FormatToInstall(failed),
		}),
	}
	if owner := failed[repairable].Role; owner != "" {
		step.Need = "connect as " + owner + ", the owner of the tables"
	}
	return step, nil
}

func adviseDeclaringSameDatabase(copied pgstore.Check) output.NextStep {
	step := output.NextStep{
		Argv: output.InstallArguments(pgstore.InstallOptions{SameDatabase: true}),
		Need: "make sure that this database replaces the original, which nobody uses any more",
	}
	if copied.Role != "" {
		step.Need += ", and connect as " + copied.Role + ", the owner of the tables"
	}
	return step
}

// adviseAfterRefusedRotation leads on from a rotation that fences prevent. A copy can keep its identity instead.
func adviseAfterRefusedRotation(ctx context.Context, server pgstore.Server, err error) (*output.Answer, error) {
	refusal := failure.AsRefusal(err)
	if refusal.Reason != string(pgstore.ReasonMigrationOpen) {
		return nil, err
	}
	checks, _ := pgstore.Doctor(ctx, server, pgstore.DoctorOptions{}) // without them, the general advice follows
	a := &output.Answer{}
	if copied := slices.IndexFunc(checks, isFailed(driver.OriginalCheck)); copied >= 0 {
		step := adviseDeclaringSameDatabase(checks[copied])
		a.SetNext(step)
		return a, refusal.WithRemedy(step.Need)
	}
	a.SetNext(output.NextStep{Argv: []string{"pg", "goals"}})
	return a, refusal.WithRemedy("keep the identity, and run status on each host: this database is no copy, so moves are not refused")
}

// explainRefusedInstallation leads to the owner's role, since whoever runs pg install owns the new tables. It names
// tables that have several owners, since no single role can then run it.
func explainRefusedInstallation(ctx context.Context, server pgstore.Server, err error) error {
	if diagnosis.Of(err).Condition != diagnosis.Login {
		return err
	}
	checks, _ := pgstore.Doctor(ctx, server, pgstore.DoctorOptions{}) // without them, the server's own refusal stands
	at := slices.IndexFunc(checks, isFailed(driver.TableOwnersCheck))
	isFunctionsNote := func(c pgstore.Check) bool { return c.Name == driver.FunctionOwnersCheck }
	if i := slices.IndexFunc(checks, isFunctionsNote); at < 0 && i >= 0 {
		refusal := failure.AsRefusal(err)
		return failure.Refuse(refusal.Kind, refusal.Reason, "%s", checks[i].Detail).WithRemedy(checks[i].Fix)
	}
	if at < 0 && checks != nil { // the role can log in. The usual remedy for a missing privilege is this very command
		return failure.AsRefusal(err).WithRemedy("give the owner's URL in --postgres, with the password in PGPASSWORD. " +
			"Only if this role is to own the tables, have an administrator give it the schema loopx_control_plane, and create any role that the command names")
	}
	if at < 0 {
		return err
	}
	return failure.Refuse(failure.KindRefused, string(pgstore.ReasonNotOwner), "%s", checks[at].Detail).WithRemedy(checks[at].Fix)
}
