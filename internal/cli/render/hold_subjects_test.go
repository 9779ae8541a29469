package render

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestHoldOnALineIsNamedByItsPathAlone(t *testing.T) {
	found := hold.OfFinding(markdown.Finding{Code: markdown.CodeStateUnreadable, Line: 21}, "shop")
	found.Local = "shop/STATE.md:21"

	subjects := HoldSubjects(hold.ByKind([]hold.Hold{found})[0])

	assert.Equal(t, "line 21", found.Record)
	assert.Equal(t, []string{"shop/STATE.md:21"}, subjects)
}

func TestHoldOnATodoNamesItBeforeItsPath(t *testing.T) {
	found := hold.OfFinding(markdown.Finding{Code: markdown.CodeTodoIDTwice, TodoID: "todo_a", Line: 21}, "shop")
	found.Local = "shop/STATE.md:21"

	subjects := HoldSubjects(hold.ByKind([]hold.Hold{found})[0])

	assert.Equal(t, []string{"affected: todo_a", "shop/STATE.md:21"}, subjects)
}
