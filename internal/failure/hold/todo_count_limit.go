package hold

import (
	"unicode/utf16"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// RequestLimit is the code of the hold for a Goal with too many Todos. Once a Goal is in a store, LoopX sends
// its Todos in one request to plan a turn, and that request has a size limit.
const RequestLimit = "loopx_request_limit"

// maxLoopXRequestBytes is the largest request that LoopX 2.1.1 sends to its own runtime, in bytes. For
// `quota should-run` and `ready-score`, one request contains all unarchived Todos of a role.
const maxLoopXRequestBytes = 2 << 20

// These constants estimate the bytes that LoopX's request needs in addition to the Todo records. The
// overheads were measured. The request contains each open Todo twice.
const (
	requestOverhead                    = 10_000 // includes a third copy of the first few open Todos
	openTodoOverhead, doneTodoOverhead = 790, 407
	maxNoteBytes                       = 280 // how much of an open Todo's note is sent
)

// PlanningLimit returns a hold if a head has so many Todos that LoopX's planning request would
// exceed its size limit.
func PlanningLimit(projection authority.Canonical, goal string) []Hold {
	sizes := map[string]int{}
	for _, todo := range head.Of(projection).Todos {
		m := canonical.MapOf(todo.Text)
		sizes[m.Text("role")] += todoSizeInLoopXRequest(todo.Text, m)
	}
	if requestOverhead+max(sizes["agent"], sizes["user"]) <= maxLoopXRequestBytes {
		return nil
	}
	return []Hold{{Code: RequestLimit, Record: goal, Acceptable: true,
		Detail: "in a store, LoopX 2.1.1 refuses `quota should-run` and `ready-score` with this many Todos: " +
			"its request would exceed 2 MiB; complete and archive some Todos"}}
}

func todoSizeInLoopXRequest(record authority.Canonical, m canonical.Map) int {
	if m.Text("archive_state") == "archive" {
		return 0
	}
	note := escapedJSONLength(m["note"])
	size := escapedJSONLength(record) - escapedJSONLength(m["evidence"]) - note
	if m.Text("status") == "done" {
		return size + doneTodoOverhead
	}
	return 2*size + min(note, maxNoteBytes) + openTodoOverhead
}

// escapedJSONLength returns the length of JSON text after non-ASCII characters are escaped, as
// LoopX sends it.
func escapedJSONLength(text []byte) (size int) {
	for _, r := range string(text) {
		if r < utf8.RuneSelf {
			size++
		} else {
			size += len(`\u0000`) * utf16.RuneLen(r)
		}
	}
	return size
}
