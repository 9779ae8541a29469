package witness

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// This package keeps its own list of fields. If it differed, the comparison of a Goal would fail, or skip a field.
func TestSameFieldsAreInMarkdown(t *testing.T) {
	for _, field := range append(head.LegacyContract().Fields, "mood", "validation_command") {
		assert.Equal(t, canMarkdownHold(field), isInMarkdown(field), "whether Markdown holds %s", field)
	}
}

func canMarkdownHold(field string) bool {
	todo := canonical.Map{}
	todo.SetText(field, "x")
	reduced := markdown.Compatible(head.New("g", "hard_lease", canonical.List(todo.Spell()), canonical.List()))
	return canonical.Member(head.Of(reduced).Todos[0].Text, field) != nil
}
