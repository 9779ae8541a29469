package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

func (e *env) upgradeHeadCommand() *command {
	return &command{
		Name:  "upgrade-head",
		Usage: "take a coordination head from schema v0 to v1",
		Description: "The history of claims is rebuilt from the receipts and must agree with the live claims.\n" +
			"--store-identity is the store you verified; the head is bound to it.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "store-identity", Usage: "the `IDENTITY` of the authority, as inspect shows it"},
		}, executeFlags()...),
		Action: e.newMutatingAction(e.runUpgradeHeadOrRebind),
	}
}

func (e *env) runUpgradeHeadOrRebind(ctx context.Context, _ *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	if r.Command == request.CommandUpgradeHead {
		if !isValidIdentity(r.Store) {
			return nil, usageError("store_identity_required", "%q is no store's identity: give --store-identity KIND:32-DIGITS of the store you verified (inspect shows it)", r.Store)
		}
	}
	a, err := e.runRequest(ctx, g, r)
	if a != nil && a.Status == output.Done {
		a.Sentence = "The transaction is committed and its receipt was read back."
	}
	return a, err
}

func isValidIdentity(identity authority.Identity) bool {
	kinds := []authority.Kind{authority.KindFile, authority.KindSQLite, authority.KindPostgreSQL}
	return slices.ContainsFunc(kinds, identity.Valid)
}
