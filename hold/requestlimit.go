package hold

import (
	"unicode/utf16"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// RequestLimit names a Goal with more work than LoopX can plan with once a store has it.
const RequestLimit = "loopx_request_limit"

// requestLimit is the largest request that LoopX 2.1.1 sends to its own runtime, in bytes. For
// `quota should-run` and `ready-score` all Todos of one role that are not archived go in one.
const requestLimit = 2 << 20

// What that request takes beside the records, as measured, in bytes. An open Todo is in it twice.
const (
	requestOverhead                    = 10_000 // the first few open Todos go once more
	openTodoOverhead, doneTodoOverhead = 790, 407
	maxNoteBytes                       = 280 // of a note, with an open Todo
)

// PlanningLimit is what stands in the way of LoopX's planning over a head in a store.
func PlanningLimit(projection authority.Canonical, goal string) []Hold {
	sizes := map[string]int{}
	for _, todo := range head.Of(projection).Todos {
		m := canonical.MapOf(todo.Text)
		sizes[m.Text("role")] += bytesInRequest(todo.Text, m)
	}
	if requestOverhead+max(sizes["agent"], sizes["user"]) <= requestLimit {
		return nil
	}
	return []Hold{{Code: RequestLimit, Record: goal, Acceptable: true,
		Detail: "in a store, LoopX 2.1.1 refuses `quota should-run` and `ready-score` for so many Todos: " +
			"they need a request of more than 2 MiB; complete and archive some"}}
}

func bytesInRequest(record authority.Canonical, m canonical.Map) int {
	if m.Text("archive_state") == "archive" {
		return 0
	}
	note := escapedLength(m["note"])
	size := escapedLength(record) - escapedLength(m["evidence"]) - note
	if m.Text("status") == "done" {
		return size + doneTodoOverhead
	}
	return 2*size + min(note, maxNoteBytes) + openTodoOverhead
}

// escapedLength is the length of JSON text in which all but ASCII is escaped, as LoopX sends it.
func escapedLength(text []byte) (size int) {
	for _, r := range string(text) {
		if r < utf8.RuneSelf {
			size++
		} else {
			size += len(`\u0000`) * utf16.RuneLen(r)
		}
	}
	return size
}
