package check

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhichDifferencesCount(t *testing.T) {
	const open, other = `{"todo_id":"a","status":"open"}`, `{"todo_id":"b","status":"open"}`
	const done, doneLater = `{"todo_id":"c","status":"done"}`, `{"todo_id":"d","status":"done"}`
	todos := func(items ...string) string { return `{"todos":[` + strings.Join(items, ",") + `]}` }
	indexed := func(state, index string) string {
		return `{"todo":{"archive_state":"` + state + `","index":` + index + `}}`
	}
	sum := func(digit string) string { return `{"basis":"sha256:` + strings.Repeat(digit, 64) + `"}` }
	selected := func(id, complete string) string {
		return `{"selected_todo":{"todo_id":"` + id + `"},"agent_todo_summary":{"work_counts":{"complete":` + complete + `}}}`
	}
	for name, c := range map[string]struct {
		reader          Reader
		across          Across
		want, got, diff string
	}{
		"order":                        {TodoList, FromMarkdown, todos(open, other), todos(other, open), "todos[0].todo_id todos[1].todo_id"},
		"order of done, in stores":     {TodoList, BetweenStores, todos(done, doneLater), todos(doneLater, done), "todos[0].todo_id todos[1].todo_id"},
		"order of done, Markdown":      {TodoList, FromMarkdown, todos(open, done, doneLater), todos(open, doneLater, done), ""},
		"done before open":             {TodoList, FromMarkdown, todos(open, done), todos(done, open), "todos[0].todo_id todos[1].todo_id"},
		"a lost Todo":                  {TodoList, FromMarkdown, todos(open, other), todos(open), "todos"},
		"an exclusion":                 {TodoList, FromMarkdown, todos(`{"excluded_agents":["x"]}`), todos(`{}`), "todos[0].excluded_agents"},
		"an archived index":            {TodoList, FromMarkdown, indexed("archive", "1"), indexed("archive", "2"), ""},
		"the same, in stores":          {TodoList, BetweenStores, indexed("archive", "1"), indexed("archive", "2"), "todo.index"},
		"an active index":              {TodoList, FromMarkdown, indexed("active", "1"), indexed("active", "2"), "todo.index"},
		"a section's name":             {TodoList, FromMarkdown, todos(`{"source_section":"Codex Todo"}`), todos(`{"source_section":"Agent Todo"}`), ""},
		"a section's name, in stores":  {TodoList, BetweenStores, todos(`{"source_section":"Codex Todo"}`), todos(`{"source_section":"Agent Todo"}`), "todos[0].source_section"},
		"an awaited Todo's section":    {TodoList, FromMarkdown, todos(`{"resume_condition":{"target_source_section":"a"}}`), todos(`{"resume_condition":{"target_source_section":"b"}}`), ""},
		"a role":                       {TodoList, FromMarkdown, todos(`{"role":"user","source_section":"a"}`), todos(`{"role":"agent","source_section":"b"}`), "todos[0].role"},
		"a lease without a schema":     {Leases, FromMarkdown, `{"lease":{}}`, `{"lease":{"schema_version":"v0"}}`, ""},
		"a lease of another schema":    {Leases, FromMarkdown, `{"lease":{"schema_version":"v1"}}`, `{"lease":{"schema_version":"v0"}}`, "lease.schema_version"},
		"a lease's schema, in stores":  {Leases, BetweenStores, `{"lease":{}}`, `{"lease":{"schema_version":"v0"}}`, "lease.schema_version"},
		"lost from the archive":        {TodoList, FromMarkdown, `{"todo":{"archive_state":"archive"}}`, `{"not_found":true,"todo":null}`, "todo"},
		"any member of a listing":      {TodoList, WithoutStateFile, `{"hint":1}`, `{"hint":2}`, "hint"},
		"an epoch":                     {Leases, FromMarkdown, `{"lease":{"lease_epoch":1}}`, `{"lease":{"lease_epoch":2}}`, "lease.lease_epoch"},
		"the store":                    {Leases, BetweenStores, `{"source_authority":"file_v0"}`, `{"source_authority":"sqlite_v0"}`, ""},
		"the store of a selected Todo": {Quota, BetweenStores, `{"content":{"source":"file_v0"}}`, `{"content":{"source":"sqlite_v0"}}`, ""},
		"a digest":                     {Status, BetweenStores, sum("1"), sum("2"), ""},
		"a digest that is gone":        {Status, BetweenStores, sum("1"), `{}`, "basis"},
		"a member of a later release":  {Status, BetweenStores, `{"new":{"n":1}}`, `{"new":{"n":2}}`, "new.n"},
		"health without the file":      {Quota, WithoutStateFile, `{"ok":true}`, `{"ok":false}`, ""},
		"no turn without the file":     {Quota, WithoutStateFile, `{"s":{"total_count":1}}`, noDecision, ""},
		"no turn in another store":     {Quota, BetweenStores, `{"status":"active"}`, noDecision, "status"},
		"no summary without the file":  {Quota, WithoutStateFile, `{"s":{"total_count":1}}`, `{}`, "s"},
		"counts without the file":      {Quota, WithoutStateFile, `{"s":{"open_count":1}}`, `{"s":{"open_count":0}}`, "s.open_count"},
		"an empty section":             {Quota, FromMarkdown, `{}`, `{"user_todo_summary":{"total_count":0}}`, ""},
		"a section that appears":       {Quota, FromMarkdown, `{}`, `{"agent_todo_summary":{"total_count":1}}`, "agent_todo_summary"},
		"a decision":                   {Quota, FromMarkdown, selected("a", "true"), selected("b", "true"), "selected_todo.todo_id"},
		"a decision from a part":       {Quota, FromMarkdown, selected("a", "false"), selected("b", "true"), ""},
	} {
		var answers [2]answer
		for i, text := range []string{c.want, c.got} {
			var err error
			if answers[i], err = decodeAnswer([]byte(text), strings.Clone); err != nil {
				t.Fatal(name, err)
			}
		}
		found := compareAnswers(c.reader, c.across, answers[0], answers[1])
		var fields []string
		for _, d := range found.Differences {
			fields = append(fields, d.Field)
		}
		if got := strings.Join(fields, " "); got != c.diff || got == "" && len(found.Excepted) == 0 {
			t.Errorf("%s: differs in %q, want %q; excepted %v", name, got, c.diff, found.Excepted)
		}
	}
}

func TestDifferencesHoldNoText(t *testing.T) {
	found := compareAnswers(Status, BetweenStores, answer{value: map[string]any{"Secret plan": "secret"}}, answer{value: map[string]any{"Secret plan": []any{"secret"}}})
	if d := found.Differences; len(d) != 1 || strings.Contains(d[0].Field+d[0].Want+d[0].Got, "ecret") {
		t.Errorf("%+v", d)
	}
}

func TestNoQuestionIsAboutTheLeaseOfAnArchivedTodo(t *testing.T) {
	questions, _ := Questions([]byte(`{"leases":[],"todos":[{"archive_state":"archive","todo_id":"a"},{"status":"open","todo_id":"b"}]}`), nil)
	if asked := fmt.Sprint(questions); strings.Contains(asked, "inspect --todo-id=a") || !strings.Contains(asked, "inspect --todo-id=b") {
		t.Errorf("want only the lease of b among %s", asked)
	}
}

const noDecision = `{"status":"quota_collection_failed"}`
