package answer

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/view"
)

// Todo shows a Todo from a copy. It is nil where none was found.
func Todo(found follow.Todo) *Answer {
	if len(found.Record) == 0 {
		return nil
	}
	a := &Answer{Status: Done, Sentence: "This is the copy, and no authority: agents work with the source. Both have the same head now."}
	a.Fact("todo", view.TodoFacts(found))
	a.Show(view.Todo(found)...)
	return a
}

// NotIntoServer refuses a copy into a database server, with the lines that bring the history there. A Goal in a server
// takes writes for the runtime root that leads it, and a copy has none. The Goal's place has room for a journal if it is
// named; v is the zero value where no Goal is known.
func NotIntoServer(from, to string, v fence.Verdict, journal string) (*Answer, error) {
	a := &Answer{}
	export := Way{Argv: []string{"export", "--from", from, "--to", "file:goal.json"}}
	move := Way{Argv: []string{cutover.CommandCutover, "--to", to}}
	switch {
	case v.Reason == "authority_missing" && journal != "":
		export.Argv[4], move.Need = "file:"+journal, "wait until the journal is there"
		a.Follow(export, move)
	case v.Kind != "" && !v.Blocked && v.Kind != authority.KindLegacy:
		a.Follow(move)
	default:
		a.Follow(export)
	}
	return a, hold.Refuse(hold.KindRefused, "pair_not_supported", "PostgreSQL cannot hold a standalone copy: cutover takes the Goal itself there, from the store that is its authority. "+
		"Copies go to sqlite:FILE, file:FILE.json and nokv:WORKBENCH")
}
