package parity

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

// historyThatAddsTodo returns nine common commits, and a tenth that adds a Todo.
func historyThatAddsTodo(operation, todo string) *fake {
	f := history(authority.KindFile, 10)
	f.rows[9].OperationID = operation
	f.rows[9].Projection = f.rows[8].Projection
	f.rebuild(10, "todos", func(todos [][]byte) [][]byte {
		return append(todos, []byte(`{"a":[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18],"todo_id":"`+todo+`"}`))
	})
	f.computeLineage()
	return f
}

func TestDiffOfDivergedHistoriesShowsBothOperations(t *testing.T) {
	report := compare(t, Options{}, historyThatAddsTodo("on-laptop", "todo_y"), historyThatAddsTodo("on-server", "todo_z"))

	for _, want := range []string{
		"commit 10, where the histories diverge\n",
		"--- a: operation on-laptop, Todo todo_y\n",
		"+++ b: operation on-server, Todo todo_z\n",
		"@@ todos[todo_y]\n-{",
		"@@ todos[todo_z]\n+{",
	} {
		assert.Contains(t, report.Readable, want)
	}
}

func TestDiffOfOneOperationNamesItOnce(t *testing.T) {
	report := compare(t, Options{}, historyThatAddsTodo("add", "todo_y"), historyThatAddsTodo("add", "todo_z"))

	assert.Contains(t, report.Readable, "commit 10, operation add, Todo todo_y\n--- a\n+++ b\n")
}

func TestValueThatAnArmLacksIsReportedAsAbsent(t *testing.T) {
	report := compare(t, Options{}, historyThatAddsTodo("add", "todo_y"), historyThatAddsTodo("add", "todo_z"))

	found := report.Check(CheckHead).Differences
	require.NotEmpty(t, found)
	assert.Equal(t, "absent", found[0].Values["b"])
	assert.Regexp(t, "^[0-9a-f]{64}$", found[0].Values["a"], "the Todo is not reported by its digest")
}
