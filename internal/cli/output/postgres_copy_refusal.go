package output

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// NotIntoServer refuses a standalone copy into PostgreSQL, and advises the commands that move the
// history there instead. A Goal in PostgreSQL takes writes for the runtime root that owns it, and a
// copy would have no owner.
//
// v says which store is the Goal's authority, and is zero if no Goal is known. journal is the
// default path of the Goal's journal, or empty if a journal cannot be created there.
func NotIntoServer(from, to string, v fence.Verdict, journal string) (*Answer, error) {
	a := &Answer{}
	export := cmdline.New("export", cmdline.Separate("from", from))
	move := NextStep{Argv: cmdline.New(request.CommandCutover, cmdline.Separate("to", to)).Argv(),
		Need: "make sure that the Goal itself is to move into PostgreSQL"}
	switch {
	case v.Reason == "authority_missing" && journal != "":
		move.Need = "wait until the export has written the journal"
		move.AfterPrevious = true
		a.SetNext(NextStep{Argv: export.With(cmdline.Separate("to", "file:"+journal)).Argv()}, move)
	case v.Kind != "" && !v.Blocked && v.Kind != authority.KindLegacy:
		a.SetNext(move)
	case v.Kind == "" && !v.Blocked:
		const archive = "history.jsonl"
		move.Need = "wait until the restore has made the Goal"
		move.Ends = string(authority.KindPostgreSQL)
		move.AfterPrevious = true
		a.SetNext(NextStep{
			Argv: export.With(cmdline.Separate("to", "archive:"+archive)).Argv(),
			Need: "make sure that this folder is to become the Goal's project",
		}, NextStep{
			Argv:          []string{"restore", archive},
			Need:          "wait until the export has written the archive",
			AfterPrevious: true,
		}, move)
		return a, failure.Refuse(failure.KindRefused, "pair_not_supported",
			"only a Goal can move into PostgreSQL, so this store must first be restored as one").
			WithRemedy(a.Ways[0].Need)
	default:
		a.SetNext(NextStep{Argv: export.With(cmdline.Separate("to", "file:goal.json")).Argv()})
	}
	return a, failure.Refuse(failure.KindRefused, "pair_not_supported", "PostgreSQL cannot hold a standalone copy: use cutover to move the Goal there from its current authority. "+
		"A copy can go to sqlite:FILE, journal:FILE.json or nokv:WORKBENCH")
}
