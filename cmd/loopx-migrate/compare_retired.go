package main

import (
	"context"
	"errors"
	"io/fs"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// compareUnlessRetired runs compare, and explains its failure if one of the two stores is no longer in use.
func (e *env) compareUnlessRetired(ctx context.Context, c *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	a, err := e.compare(ctx, c, g, r)
	if err == nil || !e.comparesRetiredStore(err) {
		return a, err
	}
	if a == nil {
		a = &answer.Answer{}
	}
	a.Follow(answer.Way{Argv: []string{"manifest", "verify"}})
	return a, hold.Refuse(hold.KindRefused, "wrong_phase",
		"its last move is over, and only one of the two stores is still in use")
}

// comparesRetiredStore reports whether compare failed because a promotion or rollback has retired one of the Goal's
// two stores.
func (e *env) comparesRetiredStore(err error) bool {
	if e.goal == nil {
		return false
	}
	flow := e.goal.Flow
	snapshot, unread := flow.Folder.Load()
	if unread != nil {
		return false
	}
	var retired authority.Kind
	switch snapshot.Phase() {
	case manifest.PhasePromoted:
		retired = snapshot.Manifest.Source.Kind
	case manifest.PhaseRolledBack:
		retired = snapshot.Manifest.Target.Kind
	default:
		return false
	}
	if missing, is := errors.AsType[*fs.PathError](err); is && errors.Is(missing, fs.ErrNotExist) {
		return retired == authority.KindFile && missing.Path == flow.Place.Journal() ||
			retired == authority.KindSQLite && missing.Path == flow.Place.Database()
	}
	return hold.AsRefusal(err).Reason == "wrong_phase"
}
