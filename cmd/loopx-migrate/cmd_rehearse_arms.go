package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const upgradeLoopX = "upgrade LoopX, or name the one that agents use with `--loopx`"

// unusableArmError says that the installed LoopX could not open the store of an arm.
type unusableArmError struct {
	*hold.Refusal
	instead []authority.Kind // arms that can pass; nil if there are none
}

func (e unusableArmError) Unwrap() error { return e.Refusal }

// fitArmsToRelease handles the arms to which no move is possible with a LoopX release. It leaves them out of the
// default arms, and refuses them if they were asked for or no other target remains.
func fitArmsToRelease(
	c *cli.Context,
	arms []authority.Kind,
	source authority.Kind,
	release loopx.Release,
) ([]authority.Kind, error) {
	isUnusable := func(kind authority.Kind) bool { return kind != source && findNewStoreProblem(release, kind) != nil }
	first := slices.IndexFunc(arms, isUnusable)
	if first < 0 || source == "" { // the rehearsal says why a Goal has no authority
		return arms, nil
	}
	isNoTarget := func(kind authority.Kind) bool { return kind == source || !fence.Selects(kind) || isUnusable(kind) }
	instead := slices.DeleteFunc(slices.Clone(arms), isNoTarget)
	if len(instead) > 0 && !c.IsSet("arms") {
		return slices.DeleteFunc(arms, isUnusable), nil
	}
	if len(instead) == 0 && !isNoTarget(authority.KindSQLite) {
		instead = []authority.Kind{authority.KindSQLite}
	}
	remedy := "leave that arm out"
	if len(instead) == 0 {
		remedy = upgradeLoopX
	}
	problem := findNewStoreProblem(release, arms[first])
	refusal := hold.Refuse(hold.KindRefused, "rehearsal_incomplete", "the arm %s cannot pass", arms[first]).
		WithRemedy(remedy)
	refusal.Holds = []hold.Hold{
		{Code: problem.Code, Record: string(release), Detail: problem.Detail, Remedy: upgradeLoopX},
	}
	return nil, unusableArmError{refusal, instead}
}

// findNewStoreProblem returns why a release cannot open the local store that a move creates, or nil.
func findNewStoreProblem(release loopx.Release, kind authority.Kind) *loopx.Problem {
	switch {
	case release == "":
	case kind == authority.KindFile:
		return release.Problem(loopx.Layout{Kind: kind, Format: authority.FormatFileV1, Selected: true})
	case kind == authority.KindSQLite:
		return release.Problem(loopx.Layout{Kind: kind, Selected: true})
	}
	return nil
}

// findSourceKind returns the kind of a Goal's authority without opening a store, or "" if it has none.
func findSourceKind(ctx context.Context, place authority.Place) authority.Kind {
	asSelected := func(_ context.Context, s fence.Selection) (authority.Identity, error) {
		return s.StoreIdentity, nil
	}
	observed, err := fence.Observe(ctx, place, asSelected)
	if err != nil || observed.Authority().Blocked {
		return ""
	}
	return observed.Authority().Kind
}

// offerOtherRehearsal returns the next step for a rehearsal that cannot pass as it was typed, and otherwise nil.
func (e *env) offerOtherRehearsal(err error) *answer.Answer {
	a := &answer.Answer{}
	unusable, isUnusable := errors.AsType[unusableArmError](err)
	switch {
	case isUnusable && len(unusable.instead) > 0:
		var names []string
		for _, kind := range unusable.instead {
			names = append(names, string(kind))
		}
		argv := e.retry().Without("arms").With(cmdline.Attached("arms", strings.Join(names, ","))).Argv()
		a.Follow(answer.Way{Argv: argv, Need: unusable.Remedy})
	case isUnusable:
		a.Follow(answer.Way{Argv: e.retry().Argv(), Need: unusable.Remedy})
	case hold.AsRefusal(err).Reason == privateServerFailed:
		const need = "prepare a disposable database with `pg install`, and put its URL in place of the example"
		a.Follow(answer.Way{Argv: e.retry().With(cmdline.Attached("server", "postgres://HOST/DATABASE")).Argv(), Need: need})
	default:
		return nil
	}
	return a
}
