package main

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// leadWith makes a sentence the answer's own, and the first line of its screen.
func leadWith(a *output.Answer, sentence string) {
	a.Sentence = sentence
	a.Headline = sentence
}

func withoutDetails(t screen.Table) screen.Table {
	t.Rows = slices.DeleteFunc(t.Rows, func(row screen.Row) bool { return row.IsDetail })
	return t
}

// technicalFacts are the facts of a result that only JSON and --details have.
var technicalFacts = []string{
	"access", "adopted_identity", "authority", "backup_sha256", "bytes", "change", "copied_through", "cursor",
	"display", "former_identity", "grant", "grants_digest", "logical_digest", "principal", "prose_sha256",
	"provider_revision", "store", "store_identity", "this_runtime_root", "todos",
}

// abridge shortens the result of a command that is no stage of a move, unless --details was given.
func (e *env) abridge(a *output.Answer) {
	if a != nil && e.outcome.Result.Plan == nil && !e.details {
		omitRows(a, technicalFacts...)
	}
}

// omitRows removes the rows with these names from the first table of an answer, and the table if nothing is left.
func omitRows(a *output.Answer, names ...string) {
	if len(a.Tables) == 0 {
		return
	}
	t := &a.Tables[0]
	for _, name := range names {
		t.Rows = slices.DeleteFunc(t.Rows, func(row screen.Row) bool { return row.Cells[0] == human.Label(name) })
	}
	if len(t.Rows) == 0 && t.Title == "" {
		a.Tables = a.Tables[1:]
	}
}
