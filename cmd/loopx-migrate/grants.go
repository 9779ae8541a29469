package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) grantCommand() *cli.Command {
	return &cli.Command{
		Name: "grant", Usage: "let another principal run the commands that change this Goal", ArgsUsage: "PRINCIPAL",
		Description: "PRINCIPAL is os:NAME, os:#UID or role:NAME (a role of the database server).\n" +
			"The owner of the runtime root holds the first grant; whoever holds one gives others.",
		Flags: executeFlags(), Action: e.changing(e.changeGrants),
	}
}

func (e *env) revokeCommand() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "withdraw a grant, from this moment on", ArgsUsage: "PRINCIPAL",
		Description: "The principal then gets permission_denied, also for operations that had succeeded.\n" +
			"The grant of the runtime root's owner cannot be withdrawn.",
		Flags: executeFlags(), Action: e.changing(e.changeGrants),
	}
}

func (e *env) grantsCommand() *cli.Command {
	return &cli.Command{Name: "grants", Usage: "list who may change this Goal", Action: e.onGoal(e.grants)}
}

func (e *env) changeGrants(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	flow, err := e.flow(g)
	if err != nil {
		return nil, err
	}
	if r.Principal, err = principalOf(r.Command, c.Args().First(), flow); err != nil {
		return nil, err
	}
	return e.perform(ctx, g, r)
}

// principalOf reads whose grant is meant. To take one back it is enough that it stands:
// the host may have forgotten that user.
func principalOf(command, text string, flow *cutover.Flow) (string, error) {
	principal, err := manifest.ParsePrincipal(text)
	if err == nil || command != cutover.CommandRevoke || hold.AsRefusal(err).Kind == hold.KindUsage {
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

func (e *env) grants(_ context.Context, flow *cutover.Flow) (*answer.Answer, error) {
	list, err := flow.Grants()
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Sentence: "Nothing was changed."}
	a.Fact("you_are", flow.Principal, "owner", list.Owner,
		"holders", append([]manifest.GrantChange{}, list.Holders...),
		"changes", append([]manifest.GrantChange{}, list.Changes...))
	a.Show(screen.Pairs("YOU", "principal", flow.Principal), view.Grants(list.Owner, list.Holders), view.GrantChanges(list.Changes))
	return a, nil
}

// permitted asks for a grant on the Goal where the flags name one with its runtime root.
// Where they name only stores by URL, the file system and the database server decide.
func (e *env) permitted(ctx context.Context, g globals, r cutover.Request) error {
	if g.Choice = e.globals.Choice; g.GoalID == "" || g.RuntimeRoot == "" && g.Registry == "" {
		return nil
	}
	flow, err := e.flow(g)
	if err != nil {
		return err
	}
	return flow.Permitted(ctx, r)
}
