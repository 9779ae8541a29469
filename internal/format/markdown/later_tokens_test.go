package markdown

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// readCafe returns the state file and the head that LoopX 2.4.10 wrote.
func readCafe(t *testing.T) ([]byte, authority.Head) {
	const goal = "goal-2.4.10-journal"
	text := fixture.Read(t, goal, "runtime", "authority", "file-v0", fixture.JournalName("cafe"))
	journal, err := canonical.Append(nil, text)
	require.NoError(t, err)
	stored := canonical.MapOf(journal)
	return fixture.Read(t, goal, "project", ".loopx", "goals", "cafe", "ACTIVE_GOAL_STATE.md"),
		authority.Head{Projection: stored["head"], Revision: authority.Revision(stored.Text("provider_revision"))}
}

func listCafeAsLoopX(t *testing.T) (texts []string) {
	var listing struct{ Todos []struct{ Text string } }
	require.NoError(t, json.Unmarshal(fixture.Read(t, "goal-2.4.10-journal", "todo-list.json"), &listing))
	for _, todo := range listing.Todos {
		texts = append(texts, todo.Text)
	}
	return texts
}

func listRowTexts(t *testing.T, state []byte) (texts []string) {
	for _, row := range mustRead(t, state, Later).Rows {
		texts = append(texts, row.Text)
	}
	return texts
}

func requireCurrent(t *testing.T, state []byte, at authority.Head) {
	t.Helper()
	_, isCurrent, err := Shows(state, at.Projection)
	require.NoError(t, err)
	assert.True(t, isCurrent, "the file is called stale")
	found, err := CheckDisplay(state, at)
	require.NoError(t, err)
	assert.Zero(t, found.Edited, "the file is called edited")
	shown, err := Display(state, at.Projection, at.Revision, nil)
	require.NoError(t, err)
	assert.Equal(t, string(state), string(shown.State), "the file is rendered differently")
}

func TestDisplayOfLoopX2410IsCurrent(t *testing.T) {
	state, at := readCafe(t)
	requireCurrent(t, state, at)
}

func TestTodosWithoutAnIndexKeepTheOrderOfTheirCreation(t *testing.T) {
	state, at := readCafe(t)
	steps := regexp.MustCompile(`(?s)(- \[ \] \[P1\] Step 1\n.*?\n)(- \[ \] \[P1\] Step 2\n.*?\n)`)
	for name, start := range map[string][]byte{
		"LoopX's file":   state,
		"swapped rows":   steps.ReplaceAll(state, []byte("$2$1")),
		"no rows at all": filesWith("## Agent Todo\n").State,
	} {
		shown, err := Display(start, at.Projection, at.Revision, nil)
		require.NoError(t, err, name)
		assert.Equal(t, listCafeAsLoopX(t), listRowTexts(t, shown.State), "displayed from %s", name)

		files := Files{Goal: "cafe", State: FromDisplay(start, at.Projection)}
		back, err := RollBack(files, at.Projection, nil, caseClock)
		require.NoError(t, err, name)
		assert.Equal(t, listCafeAsLoopX(t), listRowTexts(t, back.State), "exported from %s", name)
	}
}

func TestCreationTimesCompareAsInstants(t *testing.T) {
	kept := filesWith("## Agent Todo\n")
	projection := importAndAdd(t, kept,
		newTodo("todo_aaa", record{"text": "4", "updated_at": "2027-01-01"}),
		newTodo("todo_bbb", record{"text": "3", "updated_at": "2027-01-02", "created_at": "2027-01-08T10:00:01"}),
		newTodo("todo_ccc", record{"text": "2", "updated_at": "2027-01-03", "created_at": "2027-01-08T10:00:00.5Z"}),
		newTodo("todo_ddd", record{"text": "1", "updated_at": "2027-01-04", "created_at": "2027-01-08T18:00:00+08:00"}))

	shown, err := Display(kept.State, projection, "sqlite:1", nil)
	require.NoError(t, err)
	back, err := RollBack(kept, projection, nil, caseClock)
	require.NoError(t, err)

	assert.Equal(t, []string{"1", "2", "3", "4"}, listRowTexts(t, shown.State), "the display")
	assert.Equal(t, []string{"4", "3", "2", "1"}, listRowTexts(t, back.State), "LoopX lists these by their last change")
}

// displayOfLaterLoopX returns a head that declares the field mood, and a display in an order that we do not know. The
// second row has more fields, and their tokens.
func displayOfLaterLoopX(t *testing.T, more record, tokens string) ([]byte, authority.Head) {
	first, second := newTodo("todo_bbb", record{"mood": []any{"calm"}}), newTodo("todo_aaa", more)
	projection := bytes.Replace(importAndAdd(t, filesWith("## Agent Todo\n"), first, second),
		[]byte(`"note",`), []byte(`"note","mood",`), 1)
	section := func(heading, role, rows string, todos ...any) string {
		return "## " + heading + "\n<!-- loopx:todo-region-v0 role=" + role + " begin -->\n" +
			"<!-- loopx:todo-section-projection-v0 role=" + role + " provider_revision=file:2:a records_sha256=" +
			fixture.SHA256(fixture.Canonical(append([]any{}, todos...))) + " -->\n\n" +
			rows + "<!-- loopx:todo-region-v0 role=" + role + " end -->\n"
	}
	rows := rowOf("todo_bbb", "mood=calm status=open") + rowOf("todo_aaa", "status=open "+tokens)
	state := filesWith(section(HeadingUser, "user", "") + section(HeadingAgent, "agent", rows, first, second)).State
	return state, authority.Head{Projection: projection, Revision: "file:2:a"}
}

func TestTokensAndOrderOfALaterLoopXAreNoEdit(t *testing.T) {
	script := Validation{Command: "make\nmake  test"}
	for tokens, more := range map[string]record{
		"mood=tense":                         {"mood": "tense"},
		"continuation_policy=relay":          {"continuation_policy": "relay"},
		"resume_when=todo_done:todo_bbb%2F1": {"resume_when": "todo_done:todo_bbb/1"},
		"validation_command=make%0Amake%20%20test": {
			"completion_validation_required": true,
			"completion_validation_sha256":   script.Digest(),
		},
	} {
		t.Run(tokens, func(t *testing.T) {
			state, at := displayOfLaterLoopX(t, more, tokens)
			requireCurrent(t, state, at)
		})
	}
}

func TestEditBesideALaterTokenIsFoundAndUndone(t *testing.T) {
	const condition = "resume_when=todo_done:todo_bbb%2F1"
	state, at := displayOfLaterLoopX(t, record{"resume_when": "todo_done:todo_bbb/1"}, condition)
	for old, typed := range map[string]string{
		"mood=calm status=open": "mood=calm status=blocked",
		"mood=calm":             "mood=calm colour=red",
		condition:               condition + "2",
	} {
		edited := bytes.Replace(state, []byte(old), []byte(typed), 1)

		found, err := CheckDisplay(edited, at)
		require.NoError(t, err)
		shown, err := Display(edited, at.Projection, at.Revision, nil)
		require.NoError(t, err)

		assert.NotZero(t, found.Edited, "%s is not found", typed)
		assert.NotContains(t, string(shown.State), typed, "the edit stays")
		assert.Contains(t, string(shown.State), condition+" ", "the condition is not shown")
	}
}

func TestLaterFieldLeavesItsRowOnlyUnderAHold(t *testing.T) {
	state, at := displayOfLaterLoopX(t, record{"created_at": "2027-01-08"}, "created_at=2027-01-08")
	projection := bytes.Replace(at.Projection, []byte(`"reason",`), []byte(`"reason","created_at",`), 1)
	for name, start := range map[string][]byte{"rollback": state, "export": FromDisplay(state, projection)} {
		back, err := RollBack(Files{Goal: "shop", State: start}, projection, nil, caseClock)
		require.NoError(t, err, name)

		var held []string
		for _, f := range back.Findings {
			held = append(held, f.Weight.String()+" "+f.Code+" "+f.TodoID+"."+f.Key)
		}
		assert.ElementsMatch(t, []string{
			"acceptable field_not_in_markdown todo_aaa.created_at",
			"acceptable field_not_in_markdown todo_bbb.mood",
		}, held, name)
		assert.Empty(t, Inspect(Files{Goal: "shop", State: back.State}, caseClock).Holds(), "import after the %s", name)
	}
}

func TestTokenThatTheOwnerTypedBeforeTheImportStays(t *testing.T) {
	kept := filesWith("## Agent Todo\n\n" + rowOf("todo_aaa", "status=open created_by=ana"))
	projection := importAndAdd(t, kept)
	require.Contains(t, head.DeclaredFields(projection), "created_by")

	back, err := RollBack(kept, projection, nil, caseClock)

	require.NoError(t, err)
	assert.True(t, strings.HasSuffix(string(back.State), "created_by=ana -->\n"), "the row changed:\n%s", back.State)
}
