package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestExcuseCoversOnlyItsOwnCause(t *testing.T) {
	hashed := func(digit string) string {
		return `{"todos":[{"result_hash":"sha256:` + strings.Repeat(digit, 64) + `"}]}`
	}
	for name, c := range map[string]struct {
		reader           Reader
		pair             Pair
		want, got, field string
	}{
		"a digest that an agent wrote": {
			reader: TodoList,
			want:   hashed("1"),
			got:    hashed("2"),
			field:  "todos[0].result_hash",
		},
		"health beside a decision from some Todos": {
			reader: Quota,
			pair:   Pair{Across: FromMarkdown},
			want:   `{"ok":true,"should_run":true,"s":{"work_counts":{"complete":false}}}`,
			got:    `{"ok":false,"should_run":false,"s":{"work_counts":{"complete":true}}}`,
			field:  "ok should_run",
		},
		"a rendered archived Todo, which has its role": {
			reader: TodoList,
			pair:   Pair{Across: FromRendered},
			want:   `{"not_found":true,"todo":null}`,
			got:    `{"todo":{"archive_state":"archive"}}`,
			field:  "todo",
		},
		"an error with the state file, which repeats no section": {
			reader: Status,
			pair:   Pair{Across: WithoutStateFile, MayBeHealedByMove: true},
			want:   `{"ok":false,"error_code":"x"}`,
			got:    `{"ok":false,"goal_count":1}`,
			field:  "goal_count",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.pair.Got = 1
			answers := []answer{mustDecodeAnswer(t, c.want), mustDecodeAnswer(t, c.got)}

			found := comparePairs(c.reader, answers, []Pair{c.pair})

			assert.Equal(t, c.field, differingFields(found[0]), "wrong differences")
		})
	}
}
