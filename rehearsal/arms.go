package rehearsal

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// UnusableArmError says that the installed LoopX could not open the store of an arm.
type UnusableArmError struct {
	*failure.Refusal
	Instead []authority.Kind // arms that can pass; nil if there are none
}

// Unwrap returns the refusal.
func (e UnusableArmError) Unwrap() error { return e.Refusal }

// ParseArm returns the kind of store that an arm's name means.
func ParseArm(ctx context.Context, name string) (authority.Kind, error) {
	if kind, known := storename.ParseKind(name); known {
		return kind, nil
	}
	return "", failure.Refuse(failure.KindUsage, "flag_value",
		"there is no arm %q; %s takes markdown, journal, sqlite, postgresql and nokv:WORKBENCH",
		name, reason.Options(ctx).Arms)
}

// chooseArms returns the arms for a source: the named ones, or else a journal and SQLite. A source in PostgreSQL is
// always among them, so that a server is provided for its copies.
func chooseArms(ctx context.Context, source *cutover.Flow, named []authority.Kind) (arms []authority.Kind, err error) {
	for _, kind := range named {
		if kind != authority.KindNoKV {
			if kind, err = ParseArm(ctx, string(kind)); err != nil {
				return nil, err
			}
		}
		arms = append(arms, kind)
	}
	if len(named) == 0 {
		arms = []authority.Kind{authority.KindFile, authority.KindSQLite}
	}
	if s := fence.ReadSelector(source.Place).Selection; s != nil && s.Provider == authority.KindPostgreSQL {
		arms = slices.DeleteFunc(arms, func(kind authority.Kind) bool { return kind == s.Provider })
		if !slices.ContainsFunc(arms, func(kind authority.Kind) bool { return kind != authority.KindLegacy }) {
			arms = append(arms, authority.KindSQLite) // at least one store must differ from the source
		}
		arms = append(arms, s.Provider)
	}
	// The arms' migrations consult the release even with --no-loopx-check, and report a LoopX that cannot be run.
	found, _ := source.LoopX.Find(ctx)
	fit := releaseFit{release: found.Release, source: findSourceKind(ctx, source.Place)}
	if len(named) == 0 && slices.ContainsFunc(arms, fit.isTarget) {
		arms = slices.DeleteFunc(arms, fit.isUnusable)
	}
	return arms, fit.checkArms(arms, reason.Options(ctx))
}

// releaseFit judges to which stores a source can move with a LoopX release.
type releaseFit struct {
	release loopx.Release
	source  authority.Kind // "" if the Goal has no authority, which the rehearsal explains
}

func (f releaseFit) isUnusable(kind authority.Kind) bool {
	return f.source != "" && kind != f.source && findNewStoreProblem(f.release, kind) != nil
}

func (f releaseFit) isTarget(kind authority.Kind) bool {
	return kind != f.source && fence.Selects(kind) && !f.isUnusable(kind)
}

// checkArms refuses the first arm to which no move is possible.
func (f releaseFit) checkArms(arms []authority.Kind, names reason.OptionNames) error {
	first := slices.IndexFunc(arms, f.isUnusable)
	if first < 0 {
		return nil
	}
	instead := slices.DeleteFunc(slices.Clone(arms), func(kind authority.Kind) bool { return !f.isTarget(kind) })
	if len(instead) == 0 && f.isTarget(authority.KindSQLite) {
		instead = []authority.Kind{authority.KindSQLite}
	}
	remedy := "leave that arm out"
	if len(instead) == 0 {
		remedy = names.UpgradeLoopX()
	}
	problem := findNewStoreProblem(f.release, arms[first])
	refusal := failure.Refuse(failure.KindRefused, "rehearsal_incomplete", "the arm %s cannot pass", arms[first]).
		WithRemedy(remedy)
	refusal.Holds = []hold.Hold{
		{Code: problem.Code, Record: string(f.release), Detail: problem.Detail, Remedy: names.UpgradeLoopX()},
	}
	return UnusableArmError{refusal, instead}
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

// chooseLoopX returns the LoopX to run on the copies, or nil for none. One that was named is returned even if it was
// not found, so that the rehearsal fails.
func chooseLoopX(ctx context.Context, source *cutover.Flow) (*loopXProgram, error) {
	installed := source.LoopX
	if installed.SkipCheck || installed.Program == loopx.None || source.Registration.Path == "" {
		return nil, nil
	}
	if found, err := installed.Find(ctx); found.Release == "" && installed.Program == "" {
		return nil, err
	}
	path := cmp.Or(installed.Program, "loopx")
	return &loopXProgram{Path: path, Search: installed.Search, Patience: installed.Timeout}, nil
}
