package main

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/sharing"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) grantCommand() *command {
	return &command{
		Name:      "grant",
		Usage:     "let another principal run the commands that change this Goal",
		ArgsUsage: "PRINCIPAL",
		Description: "PRINCIPAL is os:NAME, os:#UID or role:NAME (a role of the database server).\n" +
			"The owner of the runtime root holds the first grant; whoever holds one gives others.",
		Flags:  executeFlags(),
		Action: e.newMutatingAction(e.changeGrants),

		ChangesAccess: true,
	}
}

func (e *env) changeGrants(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	if name := c.Args().First(); r.Command == request.CommandRevoke && !strings.Contains(name, ":") {
		if hosts, err := gateway.LoadHosts(flow.Place); err != nil || len(hosts.Hosts) > 0 {
			r.Principal = name
			result, err := sharing.Revoke(ctx, flow, r)
			return e.describeGrantChange(e.resultAnswer(r, result), r), err
		}
		retry := e.retry()
		retry.Arguments = []string{"os:" + name}
		return &output.Answer{Next: retry.Argv()},
			usageError("argument_invalid", "no host was invited to this Goal; os:%s is a user of this machine, and role:%[1]s a role of the database", name)
	}
	if r.Principal, err = resolveGrantPrincipal(r.Command, c.Args().First(), flow); err != nil {
		return nil, err
	}
	a, err := e.runRequest(ctx, g, r)
	return e.describeGrantChange(a, r), err
}

// describeGrantChange completes the answer of grant or revoke, which may be nil.
func (e *env) describeGrantChange(a *output.Answer, r request.Request) *output.Answer {
	if a == nil {
		return nil
	}
	if a.Status == output.Done {
		a.Sentence = "Granted " + r.Principal + " access to " + e.globals.GoalID + "."
		if r.Command == request.CommandRevoke {
			a.Sentence = "Revoked the access of " + r.Principal + " to " + e.globals.GoalID + "."
		}
		a.Idle = true
	}
	omitRows(a, "Principal") // the steps name it
	e.abridge(a)
	return a
}

// resolveGrantPrincipal parses the argument of grant or revoke. revoke also accepts any principal that
// currently holds a grant, because that user may no longer exist on the host.
func resolveGrantPrincipal(command, text string, flow *cutover.Flow) (string, error) {
	principal, err := manifest.ParsePrincipal(text)
	if err == nil || command != request.CommandRevoke || failure.AsRefusal(err).Kind == failure.KindUsage {
		return principal, err
	}
	list, failed := flow.Grants()
	if failed != nil {
		return "", failed
	}
	for _, holder := range list.Holders {
		if holder.Principal == text {
			return text, nil
		}
	}
	return "", err
}

// checkGrant requires a grant on the Goal if the flags name a Goal together with its registry or runtime
// root. If they name only stores by URL, the permissions of the file system and the database server apply
// instead.
func (e *env) checkGrant(ctx context.Context, g globals, r request.Request) error {
	g.Choice = e.globals.Choice
	if g.GoalID == "" || (g.RuntimeRoot == "" && g.Registry == "") {
		return nil
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return err
	}
	return flow.Permitted(ctx, r)
}
