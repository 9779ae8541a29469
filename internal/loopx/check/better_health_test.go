package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestWhichSectionsAreUnsound(t *testing.T) {
	const row = "\n\n- [x] Bake\n  <!-- loopx:todo todo_id=todo_bake role=agent status=done excluded_agents=ben -->\n"
	for state, want := range map[string]bool{
		"## Agent Todo" + row:                              false,
		"## Agent Todo\n\n## Completed Work Archive" + row: false,
		"## Codex Todo\n\n- [ ] Bake\n":                    false,
		"## Codex Todo" + row:                              true,
		"## Agent Todo\n\n## Completed Work" + row:         true,
		"## Agent Todo\n\n## Agent Todo\n":                 true,
	} {
		goal := markdown.Inspect(markdown.Files{Goal: "shop", State: []byte(state)}, time.Time{})
		if got := MayBeHealedByMove(goal); got != want {
			t.Errorf("got %t for\n%s", got, state)
		}
	}
}

func TestRepeatedSectionExcusesOnlyBetterHealth(t *testing.T) {
	const (
		ill     = `{"ok":false,"should_run":false,"s":{"total_count":2}}`
		healthy = `{"ok":true,"should_run":true,"s":{"total_count":2}}`
		failed  = `{"ok":false,"error_code":"quota_unexpected_collection_error"}`
	)
	for name, c := range map[string]struct {
		reader               Reader
		across               Across
		isRepeated           bool
		want, got, remaining string
	}{
		"better health and its turn":       {Quota, FromMarkdown, true, ill, healthy, ""},
		"an error that ends":               {Quota, FromMarkdown, true, failed, healthy, ""},
		"an error that ends with the file": {Quota, WithoutStateFile, true, failed, ill, ""},
		"no repeated section":              {Quota, FromMarkdown, false, ill, healthy, "ok should_run"},
		"worse health":                     {Quota, FromMarkdown, true, healthy, ill, "ok should_run"},
		"two stores":                       {Quota, BetweenStores, true, ill, healthy, "ok should_run"},
		"another turn with equal health":   {Quota, FromMarkdown, true, healthy, `{"ok":true,"should_run":false,"s":{"total_count":2}}`, "should_run"},
		"a lost Todo":                      {Quota, FromMarkdown, true, ill, `{"ok":true,"s":{"total_count":1}}`, "s.total_count"},
		"readiness":                        {TodoList, FromMarkdown, true, `{"ok":false,"todo":{"resume_ready":true}}`, `{"ok":true,"todo":{"resume_ready":false}}`, "ok todo.resume_ready"},
	} {
		t.Run(name, func(t *testing.T) {
			answers := []answer{mustDecodeAnswer(t, c.want), mustDecodeAnswer(t, c.got)}
			pair := Pair{Got: 1, Across: c.across, MayBeHealedByMove: c.isRepeated, HasRepeatedSection: c.isRepeated}
			found := comparePairs(c.reader, answers, []Pair{pair})
			if got := differingFields(found[0]); got != c.remaining {
				t.Errorf("differs in %q, want %q", got, c.remaining)
			}
		})
	}
}

func TestOnlyMetadataThatLoopXChecksMayBeHealed(t *testing.T) {
	for token, want := range map[string]bool{
		"status=in_review": true, "excluded_agents=!": true, "excluded_agents=ben,!": true,
		"status=open": false, "task_class=chore": false, "colour=red": false,
	} {
		state := "## Agent Todo\n\n- [ ] Bake\n  <!-- loopx:todo todo_id=todo_bake " + token + " -->\n"
		goal := markdown.Inspect(markdown.Files{Goal: "shop", State: []byte(state)}, time.Time{})
		assert.Equal(t, want, MayBeHealedByMove(goal), token)
	}
}
