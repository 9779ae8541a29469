package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOrderAcrossARollbackIsComparedForUnfinishedTodos(t *testing.T) {
	inStore := []byte(`{"todos":[{"role":"agent","status":"deferred","todo_id":"a","updated_at":"2"},` +
		`{"role":"agent","status":"open","todo_id":"b","updated_at":"1"},{"role":"agent","status":"done","todo_id":"c"}]}`)
	inFiles := func(a, b string) []byte {
		return []byte(`{"todos":[{"index":` + a + `,"role":"agent","status":"deferred","todo_id":"a"},{"index":` + b +
			`,"role":"agent","status":"open","todo_id":"b"},{"index":3,"role":"agent","status":"done","todo_id":"c"}]}`)
	}

	assert.Empty(t, compareOrder("sqlite", inStore, inFiles("2", "1")), "only a finished Todo has moved")

	differences := compareOrder("sqlite", inStore, inFiles("1", "2"))
	require.Len(t, differences, 1)
	assert.Equal(t, "b", differences[0].TodoID, "the Todo that lost its place is not named")
}
