package markdown

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func filesWith(sections string) Files {
	return Files{Goal: "shop", State: []byte("---\nhandoff_mode: soft_claim\n---\n\n" + sections)}
}

// newTodo returns a Todo as LoopX adds it in a store: without an index.
func newTodo(id string, more record) record {
	todo := record{"schema_version": head.ItemLegacy, "todo_id": id, "role": "agent", "status": "open", "text": "Bake",
		"archive_state": "active", "source_section": HeadingAgent, "task_class": "advancement_task"}
	maps.Copy(todo, more)
	todo["done"] = todo["status"] == "done" || todo["status"] == "deferred"
	return todo
}

// importAndAdd returns the head of some files with more Todos.
func importAndAdd(t *testing.T, files Files, todos ...record) authority.Canonical {
	t.Helper()
	imported, err := Inspect(files, caseClock).Projection()
	require.NoError(t, err)
	h := head.Of(imported)
	for _, todo := range todos {
		h.Todos.Put(todo["todo_id"].(string), fixture.Canonical(todo))
	}
	return h.Spell()
}

var awkwardPieces = []string{"oven", "todo_abc", "Ana", "src/**", " ", "  ", "\n", "\r\n", "\t", "\u3000", "\u00a0",
	"\u2028", "\u0085", "\x1f", "\x00", ",", ";", "|", "{a,b}", "%20", "%", "=", "-->", "<!--", "```", "- [ ] ", "## ",
	"[P1] ", "烤箱", "😀", `"`, `\`, "../../../", "<!-- loopx:todo status=done -->"}

func awkwardText(random *rand.Rand) (text string) {
	for range 1 + random.IntN(4) {
		text += awkwardPieces[random.IntN(len(awkwardPieces))]
	}
	return text
}

// wordsOf splits a text as Python does.
func wordsOf(value any) []string {
	text, _ := value.(string)
	return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || '\x1c' <= r && r <= '\x1f' })
}

func TestEveryValueReturnsExactlyOrIsNamed(t *testing.T) {
	lists := strings.Fields(`required_write_scopes required_capabilities target_capabilities explore_result_node_refs
		excluded_agents successor_todo_ids required_decision_scopes decision_scope_outcomes`)
	structural := strings.Fields(`index done schema_version todo_id role status archive_state source_section
		resume_condition resume_ready`)
	kept := filesWith("## Agent Todo\n\n## Next Action\n")
	random := rand.New(rand.NewPCG(1, 0))
	outcomes := map[string]int{}
	for _, field := range head.LegacyContract().Fields {
		if slices.Contains(structural, field) || strings.HasPrefix(field, "completion_validation") {
			continue
		}
		rounds := 40
		if field == "text" { // it alone is written without escapes
			rounds = 1000
		}
		for range rounds {
			var value any = awkwardText(random)
			if slices.Contains(lists, field) {
				value = []any{awkwardText(random), "todo_abc"}
			}
			status := []string{"open", "done", "deferred", "blocked"}[random.IntN(4)]
			todo := newTodo("todo_new", record{"status": status, field: value})
			outcomes[checkReturnedValue(t, kept, todo, field)]++
		}
	}
	for _, outcome := range []string{"exact", "collapsed", "omitted", "refused"} {
		assert.Greater(t, outcomes[outcome], 50, "too few values were %s", outcome)
	}
}

func checkReturnedValue(t *testing.T, kept Files, todo record, field string) (outcome string) {
	t.Helper()
	about := fmt.Sprintf("%s=%q of a Todo that is %s", field, todo[field], todo["status"])
	back, err := RollBack(kept, importAndAdd(t, kept, todo, newTodo("todo_other", nil)), nil, caseClock)
	require.NoError(t, err, about)
	rows := mustRead(t, back.State, Later).Rows
	require.Len(t, rows, 2, about)
	row := rows[slices.IndexFunc(rows, func(r *Row) bool { return r.TodoID == "todo_new" })]
	got := asRecord(t, row.Record())[field]
	if len(back.Findings) == 0 {
		require.Equal(t, todo[field], got, "changed without a hold: %s", about)
		return "exact"
	}
	found := back.Findings[0]
	require.Equal(t, "todo_new."+field, found.TodoID+"."+found.Key, about)
	require.NotEqual(t, todo[field], got, "held without a change: %s", about)
	isProse := slices.Contains([]string{"note", "evidence", "reason"}, field)
	switch isBlank := len(wordsOf(todo[field])) == 0; {
	case isProse, field == "text" && !isBlank, field == "title" && isBlank:
		require.Equal(t, Acceptable, found.Weight, about)
		require.Equal(t, wordsOf(todo[field]), wordsOf(got), "lost a word: %s", about)
		return "collapsed"
	case todo["status"] != "done" && found.Code != CodeFieldNotHeld:
		require.Equal(t, Blocking, found.Weight, about)
		return "refused"
	}
	require.Equal(t, Acceptable, found.Weight, about)
	if everyRowHasOne := field == "text" || field == "task_class"; !everyRowHasOne {
		require.Nil(t, got, "altered: %s", about)
	}
	return "omitted"
}

func TestValidationCommandIsNeverAltered(t *testing.T) {
	kept := filesWith("## Agent Todo\n")
	random := rand.New(rand.NewPCG(2, 0))
	for range 500 {
		want := Validation{Command: "test " + awkwardText(random) + ".", Label: awkwardText(random)}
		if random.IntN(2) == 0 {
			argv, err := json.Marshal([]string{"sh", "-c", want.Command})
			require.NoError(t, err)
			want.Command, want.Argv = "", string(argv)
		}
		status := []string{"done", "deferred"}[random.IntN(2)]
		todo := newTodo("todo_new", record{"status": status,
			"completion_validation_required": true, "completion_validation_sha256": want.Digest()})
		known := []Validation{want}[:min(1, random.IntN(5))]

		back, err := RollBack(kept, importAndAdd(t, kept, todo), known, caseClock)

		require.NoError(t, err, "%q", want)
		got := mustRead(t, back.State, Later).Rows[0].Validation()
		require.Equal(t, got != want, len(back.Findings) == 1, "%q returned as %q with %v", want, got, back.Findings)
		if got == (Validation{}) {
			require.Equal(t, status == "done", back.Findings[0].Weight == Acceptable, "%q of a %s Todo", want, status)
			require.Equal(t, len(known) == 0, back.Findings[0].Code == "validation_missing", "%q", want)
			continue
		}
		require.Equal(t, want.Command+want.Argv, got.Command+got.Argv, "the command was altered")
		require.Equal(t, wordsOf(want.Label), wordsOf(got.Label), "the label lost a word")
	}
}

func rowOf(id, metadata string) string {
	return "- [ ] Bake\n  <!-- loopx:todo todo_id=" + id + " task_class=advancement_task " + metadata + " -->\n"
}

func TestRowsReturnInTheOrderOfTheListing(t *testing.T) {
	first, second := rowOf("todo_old_z", "status=open"), rowOf("todo_old_a", "status=open")
	late := rowOf("todo_new_a", "status=open updated_at=2026-03")
	stored := importAndAdd(t, filesWith("## Agent Todo\n"+first+second),
		newTodo("todo_new_a", record{"updated_at": "2026-03"}),
		newTodo("todo_new_b", record{"updated_at": "2026-02"}),
		newTodo("todo_new_c", record{"updated_at": "2026-02"}),
		newTodo("todo_new_d", record{"updated_at": "2026-04", "completed_at": "2026-01", "status": "done"}))
	for name, rows := range map[string]string{
		"as imported": first + second, "exchanged": second + first, "first missing": second, "shown": first + second + late,
	} {
		back, err := RollBack(filesWith("## Agent Todo\n"+rows), stored, nil, caseClock)

		require.NoError(t, err, name)
		var ids []string
		for _, row := range mustRead(t, back.State, Later).Rows {
			ids = append(ids, strings.TrimPrefix(row.TodoID, "todo_"))
		}
		assert.Equal(t, "old_z old_a new_d new_b new_c new_a", strings.Join(ids, " "), name)
		assert.Equal(t, name == "as imported", len(back.Moved) == 0, "%s: moved %v", name, back.Moved)
	}
}

func TestRollbackMendsOnlyWhatStopsTurns(t *testing.T) {
	excluding := rowOf("todo_abc", "excluded_agents=ana")
	archived := strings.Replace(excluding, "[ ]", "[x]", 1)
	for name, c := range map[string]struct {
		sections, gone, stays string
		isHeld                bool
	}{
		"other heading":      {sections: "## Codex Todo\n- [ ] Typed\n" + excluding, gone: "Codex", stays: "## Agent Todo"},
		"without exclusions": {sections: "## Codex Todo\n- [ ] Typed\n", gone: "todo_id", stays: "## Codex Todo"},
		"other archive":      {sections: "## Agent Todo\n## Completed Work\n" + archived, gone: "Work\n", stays: "Archive"},
		"own words":          {sections: "## Codex Todo, May\n" + excluding, gone: "Agent", stays: "May", isHeld: true},
		"invalid status": {sections: "## Agent Todo\n" + rowOf("todo_abc", "status=wip owner=dana"),
			gone: "wip", stays: "owner=dana"},
		"invalid exclusion": {sections: "## Agent Todo\n" + rowOf("todo_abc", "excluded_agents=ana,ben!"),
			gone: "ben", stays: "excluded_agents=ana"},
		"harmless value": {sections: "## Agent Todo\n" + rowOf("todo_abc", "claimed_by=Dana!"),
			gone: "status", stays: "Dana!"},
	} {
		kept := filesWith(c.sections)

		back, err := RollBack(kept, importAndAdd(t, kept), nil, caseClock)

		require.NoError(t, err, name)
		assert.NotContains(t, string(back.State), c.gone, name)
		assert.Contains(t, string(back.State), c.stays, name)
		assert.Equal(t, c.isHeld, len(back.Findings) > 0, "%s: %v", name, back.Findings)
	}
}
