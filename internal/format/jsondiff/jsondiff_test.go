package jsondiff

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFirstDifferenceOfTwoStatesNamesATodo(t *testing.T) {
	state := func(digest, todos string) []byte {
		return []byte(`{"todo_read_model":{"records_sha256":"` + digest + `"},"todos":[` + todos + `]}`)
	}
	const a, b = `{"note":"x","todo_id":"a"}`, `{"note":"y","todo_id":"b"}`
	for path, c := range map[string]struct {
		right []byte
		todo  string
	}{
		"todos[b].note":                  {state("2", a+`,{"note":"z","todo_id":"b"}`), "b"},
		"todos[a]":                       {state("2", b), "a"},
		"todos[b]":                       {state("2", a), "b"},
		"todos[0].note":                  {state("2", b+","+a), ""},
		"todo_read_model.records_sha256": {state("2", a+","+b), ""},
	} {
		at := First(state("1", a+","+b), c.right)
		assert.Equal(t, path, at.Path)
		assert.Equal(t, c.todo, at.Todo, "the Todo at %s", path)
	}
}
