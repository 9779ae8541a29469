package head

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// listOf211 returns the list that LoopX 2.1.1 declares for Todos from Markdown.
func listOf211() []string {
	fields := strings.Fields("index " + writtenBefore)
	fields = insertAfter(fields, "archive_state", "source_section")
	return insertAfter(fields, "completion_recovery", added)
}

func insertAfter(fields []string, before string, names ...string) []string {
	return slices.Insert(slices.Clone(fields), slices.Index(fields, before)+1, names...)
}

func declaredFields(projection []byte) []string {
	return canonical.Texts(canonical.Member(canonical.Member(projection, "todo_read_model"), "contract_fields"))
}

// importWith returns the head of two Todos, of which the second has that field.
func importWith(field string) []byte {
	return New("g", "hard_lease", []byte(`[{"todo_id":"a"},{"`+field+`":"x","todo_id":"b"}]`), []byte("[]"))
}

func TestImportDeclaresTheFieldsOfLoopX211(t *testing.T) {
	assert.Equal(t, listOf211(), declaredFields(importWith("note")), "a new field belongs in addedFields")
}

func TestImportDeclaresALaterFieldOnlyIfATodoHasIt(t *testing.T) {
	today := addedFields
	t.Cleanup(func() { addedFields = today })
	addedFields = append(slices.Clone(today[:4]), // those of 2.1.1
		addedField{revision: 4, name: "mood", after: "note"},
		addedField{revision: 4, name: "colour", after: "title"},
		addedField{revision: 5, name: "size", after: "note"})
	fourth := insertAfter(insertAfter(listOf211(), "note", "mood"), "title", "colour")

	for field, want := range map[string][]string{
		"note":   listOf211(),
		"mood":   fourth,
		"colour": fourth,
		"size":   insertAfter(fourth, "note", "size"),
	} {
		imported := importWith(field)
		assert.Equal(t, want, declaredFields(imported), "the list of a head with %s", field)
		assert.Empty(t, Findings(imported, "g"), "a head with %s cannot move", field)
		assert.Contains(t, declaredFields(WithOldestContract(imported)), field, "the oldest list lacks a field in use")
	}
}

func TestAddedFieldsAreNewAndInOrder(t *testing.T) {
	known, revision := slices.Clone(firstFields), 0
	for _, row := range addedFields {
		assert.NotContains(t, known, row.name, "the field is listed twice")
		assert.Contains(t, known, row.after, "%s follows a field that no earlier row has", row.name)
		assert.Contains(t, []int{revision, revision + 1}, row.revision, "the revision of %s is out of order", row.name)
		known, revision = append(known, row.name), row.revision
	}
}
