package main

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/engine/localcopy"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// followServer keeps a local copy of the selected Goal in PostgreSQL current.
func (e *env) followServer(ctx context.Context, g globals, r request.Request, from, to string) (*output.Answer, error) {
	kind, _ := storename.Parse(from)
	at, err := stores.Parse(to)
	isFromServer := kind == authority.KindPostgreSQL || pgurl.Is(from)
	if !isFromServer || err != nil || at.Kind != authority.KindSQLite || at.Own() {
		return nil, usageError("flag_without_effect", "with --from, --follow needs --from postgres --to sqlite:FILE")
	}
	if r.Through != 0 {
		return nil, usageError("flag_without_effect", "a copy that follows the server has no --through")
	}
	if _, err := stores.Parse(from); err != nil && pgurl.Is(from) {
		return nil, err
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	if filepath.Ext(at.Path) == "" && !pathname.Exists(at.Path) { // as a file, it would be below the mount point
		at.Path += "/"
	}
	file, err := at.Ref(flow.Place.GoalID(), nil)
	if err != nil {
		return nil, err
	}
	if pgurl.Is(from) {
		flow.Server = from
	} else if g.postgres == "" { // as for a backup, so that a service needs no operator's password
		flow.Stores = hook.CurrentUser().WithFallback(flow.Stores, login.Read)
	}
	r.To = request.Target{Kind: file.Kind, Path: file.Path}
	result, err := localcopy.Run(ctx, flow, r, func(p localcopy.Progress) {
		e.progress.Watch(render.Following(follow.Stand{Proved: p.Copied, Source: p.Server, Waits: p.Waits}))
	})
	a := e.resultAnswer(r, result)
	if len(result.Next) > 0 && result.Next[0].Do.Follow {
		a.InsertFlags(cmdline.Spell(cmdline.Each("from", from)))
	}
	return a, err
}

// warnIfMeantAsLocalCopy warns in the preview of a migration that differs from a local copy only by --from.
func (e *env) warnIfMeantAsLocalCopy(a *output.Answer, to string) {
	at, err := stores.Parse(to)
	isToFile := err == nil && at.Kind == authority.KindSQLite && !at.Own()
	if isToFile && e.outcome.Plan().Source.Kind == authority.KindPostgreSQL {
		const text = "this begins a migration out of PostgreSQL, which blocks rollback until abort; " +
			"to keep a local copy instead, add `--from postgres`"
		e.showNotes(a, "LOCAL COPY", []cutover.Note{{Label: human.WarningLabel, Text: text}})
	}
}
