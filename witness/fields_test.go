package witness

import (
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// This package keeps its own lists of fields. One that they lack would fail the comparison of every Goal that uses it.
func TestEveryTodoFieldIsKnown(t *testing.T) {
	withoutKey := strings.Fields(`done text priority title archive_state
		completion_validation_required completion_validation_sha256`)
	for _, field := range head.LegacyContract().Fields {
		isRead := metadataKinds[field] != "" || slices.Contains(withoutKey, field)
		isSkipped := slices.Contains(storeOnlyFields, field)
		switch isHeld := canMarkdownHold(field); {
		case isHeld && !isRead:
			t.Errorf("Markdown can hold %s, but metadataKinds lacks it", field)
		case isHeld && isSkipped:
			t.Errorf("Markdown can hold %s, but storeOnlyFields has it", field)
		case !isHeld && !isSkipped:
			t.Errorf("Markdown cannot hold %s, but storeOnlyFields lacks it", field)
		}
	}
}

func canMarkdownHold(field string) bool {
	todo := canonical.Map{}
	todo.SetText(field, "x")
	reduced := legacy.Compatible(head.New("g", "hard_lease", canonical.List(todo.Spell()), canonical.List()))
	return canonical.Member(head.Of(reduced).Todos[0].Text, field) != nil
}
