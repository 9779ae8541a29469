package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) pgDoctor(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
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
	a := &answer.Answer{Status: answer.Done, Sentence: "Every check passed. Nothing was changed."}
	a.Fact("checks", found)
	failed := slices.DeleteFunc(slices.Clone(found), func(one pgstore.Check) bool { return one.OK })
	a.Headline = fmt.Sprintf("The server passes %d of %s.", len(found)-len(failed), screen.Count(len(found), "check"))
	a.Show(view.Checkup(e.selectChecksToShow(found)))
	if len(failed) == 0 {
		return a, nil
	}
	step, err := adviseInstallation(ctx, server, options, failed)
	if err != nil {
		return nil, err
	}
	if step.Argv == nil {
		step = answer.NextStep{Argv: e.retry().Argv(), Need: "do what the failed checks say"}
	}
	if e.globals.postgres == "" && step.Argv[1] == "install" {
		step.Argv = cmdline.Split(step.Argv).With(cmdline.Attached("postgres", g.postgres)).Argv() // pg install does not use the Goal's recorded URL
	}
	a.SetNext(step)
	return a, hold.Refuse(hold.KindRefused, "server_unsuitable", "the server fails a check; see the first rows")
}

// selectChecksToShow leaves out the checks that have passed without advice, unless --details was given. It keeps
// the roles that can fence, since only the reader knows whether they are the right ones.
func (e *env) selectChecksToShow(found pgstore.Checkup) (shown pgstore.Checkup) {
	for _, check := range found {
		if check.Role != "" {
			check.Fix = "as " + check.Role + ": " + check.Fix
		}
		if e.details || !check.OK || check.Fix != "" || check.Name == capability.FencingRolesCheck {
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
	o pgstore.DoctorOptions, failed pgstore.Checkup) (answer.NextStep, error) {
	repairable := slices.IndexFunc(failed, func(c pgstore.Check) bool { return c.NeedsInstall })
	if copied := slices.IndexFunc(failed, isFailed(capability.OriginalCheck)); repairable < 0 && copied >= 0 {
		return adviseDeclaringSameDatabase(failed[copied]), nil
	}
	if repairable < 0 {
		return answer.NextStep{}, nil
	}
	session, err := pgstore.SessionRole(ctx, server)
	if err != nil {
		return answer.NextStep{}, err
	}
	switch { // without these flags, the checks concern the connecting role
	case o.Operator == "" && slices.ContainsFunc(failed, isFailed("operator_rights")):
		o.Operator = session
	case o.Runtime == "" && o.Operator != session && slices.ContainsFunc(failed, isFailed("runtime_rights")):
		o.Runtime = session
	}
	step := answer.NextStep{
		Argv: answer.InstallArguments(pgstore.InstallOptions{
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

func adviseDeclaringSameDatabase(copied pgstore.Check) answer.NextStep {
	step := answer.NextStep{
		Argv: answer.InstallArguments(pgstore.InstallOptions{SameDatabase: true}),
		Need: "make sure that this database replaces the original, which nobody uses any more",
	}
	if copied.Role != "" {
		step.Need += ", and connect as " + copied.Role + ", the owner of the tables"
	}
	return step
}

// adviseAfterRefusedRotation leads on from a rotation that fences prevent. A copy can keep its identity instead.
func adviseAfterRefusedRotation(ctx context.Context, server pgstore.Server, err error) (*answer.Answer, error) {
	refusal := hold.AsRefusal(err)
	if refusal.Reason != string(pgstore.ReasonMigrationOpen) {
		return nil, err
	}
	checks, _ := pgstore.Doctor(ctx, server, pgstore.DoctorOptions{}) // without them, the general advice follows
	a := &answer.Answer{}
	if copied := slices.IndexFunc(checks, isFailed(capability.OriginalCheck)); copied >= 0 {
		step := adviseDeclaringSameDatabase(checks[copied])
		a.SetNext(step)
		return a, refusal.WithRemedy(step.Need)
	}
	a.SetNext(answer.NextStep{Argv: []string{"pg", "goals"}})
	return a, refusal.WithRemedy("keep the identity, and run status on each host: this database is no copy, so moves are not refused")
}

// explainRefusedInstallation leads to the owner's role, since whoever runs pg install owns the new tables. It names
// tables that have several owners, since no single role can then run it.
func explainRefusedInstallation(ctx context.Context, server pgstore.Server, err error) error {
	if diagnosis.Of(err).Condition != diagnosis.Login {
		return err
	}
	checks, _ := pgstore.Doctor(ctx, server, pgstore.DoctorOptions{}) // without them, the server's own refusal stands
	at := slices.IndexFunc(checks, isFailed(capability.TableOwnersCheck))
	isFunctionsNote := func(c pgstore.Check) bool { return c.Name == capability.FunctionOwnersCheck }
	if i := slices.IndexFunc(checks, isFunctionsNote); at < 0 && i >= 0 {
		refusal := hold.AsRefusal(err)
		return hold.Refuse(refusal.Kind, refusal.Reason, "%s", checks[i].Detail).WithRemedy(checks[i].Fix)
	}
	if at < 0 && checks != nil { // the role can log in. The usual remedy for a missing privilege is this very command
		return hold.AsRefusal(err).WithRemedy("give the owner's URL in --postgres, with the password in PGPASSWORD. " +
			"Only if this role is to own the tables, have an administrator give it the schema loopx_control_plane, and create any role that the command names")
	}
	if at < 0 {
		return err
	}
	return hold.Refuse(hold.KindRefused, string(pgstore.ReasonNotOwner), "%s", checks[at].Detail).WithRemedy(checks[at].Fix)
}
