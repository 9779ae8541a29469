package output

import (
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
)

// Todo returns the answer that shows a Todo read from a candidate, or nil if no Todo was found.
func Todo(found follow.Todo) *Answer {
	if len(found.Record) == 0 {
		return nil
	}
	a := &Answer{Status: Done, Sentence: "This Todo was read from the copy. Agents still use the source, which currently has the same head."}
	a.Fact("todo", render.TodoFacts(found))
	a.Show(render.Todo(found)...)
	return a
}
