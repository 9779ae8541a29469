package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

func (e *env) upgradeHeadCommand() *cli.Command {
	return &cli.Command{
		Name: "upgrade-head", Usage: "take a coordination head from schema v0 to v1",
		Description: "The history of claims is rebuilt from the receipts and must agree with the live claims.\n" +
			"--store-identity is the store you verified; the head is bound to it.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "store-identity", Usage: "the `IDENTITY` of the authority, as inspect shows it"},
		}, executeFlags()...),
		Action: e.newMutatingAction(e.runUpgradeHeadOrRebind),
	}
}

func (e *env) rebindCommand() *cli.Command {
	return &cli.Command{
		Name: "rebind", Usage: "bind a coordination head to the store it was migrated to",
		Description: "The receipt names the migration and the digest of its manifest. Until then every\n" +
			"command on the head answers store_lineage_mismatch.",
		Flags: executeFlags(), Action: e.newMutatingAction(e.runUpgradeHeadOrRebind),
	}
}

func (e *env) runUpgradeHeadOrRebind(ctx context.Context, _ *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	if r.Command == cutover.CommandUpgradeHead {
		if !isValidIdentity(r.Store) {
			return nil, usageError("store_identity_required", "%q is no store's identity: give --store-identity KIND:32-DIGITS of the store you verified (inspect shows it)", r.Store)
		}
	}
	a, err := e.runRequest(ctx, g, r)
	if a != nil && a.Status == answer.Done {
		a.Sentence = "The transaction is committed and its receipt was read back."
	}
	return a, err
}

func isValidIdentity(identity authority.Identity) bool {
	kinds := []authority.Kind{authority.KindFile, authority.KindSQLite, authority.KindPostgreSQL}
	return slices.ContainsFunc(kinds, identity.Valid)
}

func (e *env) projectCommand() *cli.Command {
	return &cli.Command{
		Name:  "project",
		Usage: "write a promoted Goal's Todos into its state file",
		Description: "Prose keeps every byte. What is shown is never read for a decision. The preview says\n" +
			"whether the display is missing, stale or edited, and which Todos would vanish from it.\n" +
			"The file that is replaced is kept beside what the migration kept.\n" +
			"On a shared Goal it shows the validation commands that other hosts offer, and\n" +
			"installs those that you accept.",
		Flags:  append(executeFlags(), holdFlags()...),
		Action: e.newMutatingAction(e.runProjectCommand),
	}
}

func (e *env) runProjectCommand(ctx context.Context, _ *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	a, err := e.runRequest(ctx, g, r)
	if a == nil {
		return nil, err
	}
	switch a.Status {
	case answer.Done:
		a.Sentence = "The state file is up to date, and was read back."
		if facts := e.outcome.Result.Facts; facts["validation_installed"] != "" {
			if facts["display"] != "current" {
				a.Sentence = "The state file is not updated yet; " + screen.GoalCommand(ctx, e.globals.GoalID, "project") + " says why."
			}
			a.Sentence = "The accepted commands are installed. " + a.Sentence
		} else if facts["display"] == "stale" {
			a.Sentence = "The state file is repaired, and shows cursor " + facts["cursor"] + "; it cannot show later commits."
		}
	case "nothing_to_do", "replayed":
		a.Sentence = "The state file is already up to date. Nothing was changed."
		if facts := e.outcome.Result.Facts; facts["validation_installed"] != "" {
			a.Sentence = "The accepted commands are installed already. Nothing was changed."
		}
	}
	return a, err
}
