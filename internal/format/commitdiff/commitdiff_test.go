package commitdiff

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func diffOf(left, right string) string {
	return Diff{Left: "a", Right: "b", Cursor: 7, OperationID: "op", Changes: BetweenStates([]byte(left), []byte(right))}.String()
}

// The hunks are those of diff -u.
func TestDiffHasThreeLinesOfContext(t *testing.T) {
	const want = `commit 7, operation op
--- a
+++ b
@@ -1,5 +1,4 @@ n
 [
-  1,
   2,
   3,
   4,
@@ -8,7 +7,7 @@ n
   7,
   8,
   9,
-  10,
+  0,
   11,
   12,
   13,
`
	if got := diffOf(`{"n":[1,2,3,4,5,6,7,8,9,10,11,12,13,14]}`, `{"n":[2,3,4,5,6,7,8,9,0,11,12,13,14]}`); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestLongDiffCountsWhatItLeavesOut(t *testing.T) {
	got := diffOf(`{}`, `{"n":[`+strings.Repeat("1,", 96)+`1]}`) // 97 numbers, two brackets and the hunk's header
	if want := "(80 of 100 lines left out; the limit is 20)\n"; !strings.HasSuffix(got, want) {
		t.Errorf("want %q at the end of\n%s", want, got)
	}
}

func TestLongLineShowsWhereItDiffers(t *testing.T) {
	filler := strings.Repeat("é", 5000)
	got := diffOf(`{"x":{"text":"`+filler+"rye"+filler+`"}}`, `{"x":{"text":"`+filler+"oat"+filler+`"}}`)
	for _, want := range []string{`-  "text": "é`, "éryeé", "éoaté"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
	if len(got) > 1000 {
		t.Errorf("the diff has %d bytes, want its lines cut", len(got))
	}
}

func TestAddedTodoComesBeforeThoseThatItShifts(t *testing.T) {
	left := `{"handoff_mode":"x","todo_read_model":1,"todos":[{"index":1,"todo_id":"a"}]}`
	right := `{"handoff_mode":"y","todo_read_model":2,"todos":[{"index":2,"todo_id":"a"},{"index":1,"todo_id":"b"}]}`
	var paths []string
	for _, change := range BetweenStates([]byte(left), []byte(right)) {
		paths = append(paths, change.Path)
	}
	if want := []string{"todos[b]", "todos[a]", "handoff_mode"}; !slices.Equal(paths, want) {
		t.Errorf("changes in %v, want %v", paths, want)
	}
}

func TestReorderedTodosHaveADiff(t *testing.T) {
	got := diffOf(`{"todos":[{"todo_id":"a"},{"todo_id":"b"}]}`, `{"todos":[{"todo_id":"b"},{"todo_id":"a"}]}`)
	if !strings.Contains(got, "@@ todos\n") {
		t.Errorf("want a hunk of the whole list in\n%s", got)
	}
}

func TestOperationIDCannotAddALine(t *testing.T) {
	if got := (Diff{Cursor: 1, OperationID: "op\n+forged"}).String(); strings.Contains(got, "\n+forged") {
		t.Errorf("the id became a line of\n%s", got)
	}
}

func TestDiffIsLeftOutAboveItsLimits(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + `"[["` + strings.Repeat("]", depth) }
	text := func(size int) string { return `"` + strings.Repeat("x", size-2) + `"` }
	for name, test := range map[string]struct{ members, want string }{
		"32 levels":        {`"n":` + nested(32), "@@ n"},
		"33 levels":        {`"n":` + nested(33), "(no diff of n: it is nested more than 32 levels deep)"},
		"many short lists": {`"n":[` + strings.Repeat("[],", 40) + "[]]", "@@ n"},
		"1 MiB":            {`"n":` + text(1<<20), "@@ n"},
		"one byte more":    {`"n":` + text(1<<20+1), "(no diff of n: the values exceed 1 MiB)"},
		"two large values": {`"m":` + text(600_000) + `,"n":` + text(600_000), "(no diff of n:"},
	} {
		assert.Contains(t, diffOf(`{}`, "{"+test.members+"}"), test.want, name)
	}
}
