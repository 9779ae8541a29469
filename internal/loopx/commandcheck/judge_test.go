package commandcheck

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/parity"
)

const headBefore = `{"goal_id":"g","handoff_mode":"hard_lease",
	"leases":[{"todo_id":"todo_b","status":"active","version":1}],
	"todos":[{"todo_id":"todo_a","status":"open","archive_state":"active","note":"private words"},
		{"todo_id":"todo_b","status":"open","archive_state":"active"},
		{"todo_id":"todo_c","status":"done","archive_state":"active"}]}`

func parseHead(t *testing.T, edits ...string) head.Head {
	text, err := canonical.Append(nil, []byte(strings.NewReplacer(edits...).Replace(headBefore)))
	require.NoError(t, err)
	return head.Of(text)
}

func listDifferences(o Outcome) (all []string) {
	for _, d := range o.Differences {
		all = append(all, d.TodoID+d.Field)
	}
	return all
}

func TestJudgeAllowsOnlyTheIntendedChange(t *testing.T) {
	intended := []string{`"todo_a","status":"open"`, `"todo_a","status":"blocked"`}
	const lease = `{"todo_id":"todo_b","status":"active","version":1}`
	for name, c := range map[string]struct{ old, new, want string }{
		"nothing else":       {"-", "-", ""},
		"an empty list":      {`"note"`, `"excluded_agents":[],"note"`, ""},
		"an unknown field":   {`"version":1`, `"version":1,"heartbeat":2`, ""},
		"another field":      {"private words", "other words", "todo_a: note"},
		"another Todo":       {`"status":"done"`, `"status":"open"`, "todo_c: status"},
		"another lease":      {`"version":1`, `"version":2`, "todo_b: lease.version"},
		"a lost lease":       {lease, "", "todo_b: the whole lease"},
		"a new lease":        {lease, lease + `,{"todo_id":"todo_c"}`, "todo_c: the whole lease"},
		"the handoff mode":   {"hard_lease", "soft_claim", ": head.handoff_mode"},
		"no intended change": {intended[0], intended[0], "todo_a: status"},
	} {
		var o Outcome
		seen := observation{before: parseHead(t), after: parseHead(t, c.old, c.new, intended[0], intended[1])}

		judge(&o, seen, effect{todos: map[string]fields{"todo_a": {"status": "blocked"}}})

		assert.Equal(t, c.want, strings.Join(listDifferences(o), ", "), name)
		assert.Equal(t, name == "an unknown field", len(o.Notes) > 0, name)
		for _, d := range o.Differences {
			assert.NotContains(t, d.Values["expected"]+d.Values["loopx"], "words", "a stored value has the Goal's text")
		}
	}
}

func TestProseMayLoseOnlyItsWhiteSpace(t *testing.T) {
	for stored, isAccepted := range map[string]bool{
		`"One.\n\n- two"`: true,
		`"One. - two"`:    true,
		`"One.- two"`:     false,
		`"One."`:          false,
		`null`:            false,
	} {
		var o Outcome

		o.compareIntended("todo_a", "note", prose("One.\n\n- two"), []byte(stored))

		assert.Equal(t, isAccepted, len(o.Differences) == 0, stored)
	}
}

func TestOnlyLaterReleasesMayArchiveOnCompletionAndOnlyFinishedTodos(t *testing.T) {
	for _, c := range []struct {
		release    loopx.Release
		status     string
		isAccepted bool
	}{{"2.3.0", "done", true}, {"2.2.0", "done", false}, {"2.3.0", "open", false}} {
		todo := map[string]string{"done": "todo_c", "open": "todo_b"}[c.status]
		record := `"` + todo + `","status":"` + c.status + `","archive_state":`
		seen := observation{before: parseHead(t), after: parseHead(t, record+`"active"`, record+`"archive"`)}
		var o Outcome

		judge(&o, seen, (&runner{Copy: Copy{Release: c.release}}).finishEffect(seen, "todo_a", nil))

		isReported := strings.Contains(strings.Join(listDifferences(o), ","), todo+": archive_state")
		assert.Equal(t, c.isAccepted, !isReported, "%+v", c)
	}
}

func TestUnknownFieldMayVanishOnlyFromARecordThatTheCommandChanges(t *testing.T) {
	for before, want := range map[string]string{
		`"goal_id"`:       ": head.later",
		`"version"`:       "todo_b: lease.later",
		`"status":"done"`: "todo_c: later",
		`"note"`:          "",
	} {
		var o Outcome
		seen := observation{before: parseHead(t, before, `"later":"private words",`+before), after: parseHead(t)}

		judge(&o, seen, effect{todos: map[string]fields{"todo_a": {"status": "open"}}})

		assert.Equal(t, want, strings.Join(listDifferences(o), ", "), before)
	}
}

func TestARefusalIsExcusedOnlyIfItsCommandPassesWithoutTheGoalsRestrictions(t *testing.T) {
	unrestricted := Unrestricted{
		{Step: check.Step{Command: "passes"}},
		{Step: check.Step{Command: "fails once"}},
		{Step: check.Step{Command: "fails once"}, Unchecked: "refused"},
		{Step: check.Step{Command: "harms"}, Differences: []parity.Difference{{}}},
	}
	for _, c := range []struct {
		command, stoppedBy, code string
		want                     bool
	}{
		{"passes", "passes", "a_rule", true},
		{"passes", "passes", loopx.NotUsable, false},
		{"passes", "", "", false},
		{"passes", "fails once", "a_rule", false},
		{"fails once", "passes", "a_rule", false},
		{"harms", "harms", "a_rule", false},
		{"not run", "not run", "a_rule", false},
	} {
		refusal := check.Step{Command: c.stoppedBy, Code: c.code}
		outcomes := []Outcome{{Step: check.Step{Command: c.command}, stoppedBy: refusal}}

		unrestricted.Excuse(outcomes)

		assert.Equal(t, c.want, outcomes[0].IsExcused, "%+v", c)
	}
}

func TestSamplesLeaveTheGoalsTodosAloneWhateverTheirIDs(t *testing.T) {
	empty := head.New("g", "hard_lease", canonical.List(), canonical.List())
	once, _ := AddArchiveSamples(empty, time.Now())

	twice, _ := AddWorkSamples(once, time.Now().Add(time.Hour))

	require.NoError(t, head.Check(twice))
	for _, todo := range head.Of(once).Todos {
		assert.Equal(t, string(todo.Text), string(head.Of(twice).Todos.Text(todo.TodoID)))
	}
}

func TestNewTodoHasACreationTimeFromLoopX242(t *testing.T) {
	const created = `"created_at":"2027-01-08T10:30:35.473413+00:00",`
	at := time.Date(2027, 1, 8, 10, 30, 35, 0, time.UTC)
	for name, c := range map[string]struct {
		release      loopx.Release
		fields, want string
	}{
		"set":               {"2.4.2", created, ""},
		"missing":           {"2.4.2", "", "todo_d: created_at"},
		"another day":       {"2.4.2", strings.Replace(created, "-08", "-07", 1), "todo_d: created_at"},
		"not yet":           {"2.4.1", "", ""},
		"and a later field": {"9.0.0", created + `"mood":"fine",`, ""},
	} {
		added := `"todos":[{` + c.fields + `"todo_id":"todo_d","role":"agent","status":"open","done":false,
			"archive_state":"active","task_class":"blocker","updated_at":"2027-01-08T10:30:35Z"},`
		seen := observation{before: parseHead(t), after: parseHead(t, `"todos":[`, added), began: at, ended: at}
		r := runner{Copy: Copy{Release: c.release}}
		var o Outcome

		judge(&o, seen, effect{todos: map[string]fields{"todo_d": r.newTodo(seen, nil, "blocker")}})

		assert.Equal(t, c.want, strings.Join(listDifferences(o), ", "), name)
	}
}
