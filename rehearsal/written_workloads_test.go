package rehearsal_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestWrittenWorkloadsPass(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("testdata/workloads/*.jsonl")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			s := newTestSetup(t, authority.KindSQLite)
			s.onMarkdownInMode("soft_claim")
			s.requireWorkloadPasses(string(text))
		})
	}
}

func TestWorkloadOfTheManualPasses(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "rehearsal-reference.md"))
	require.NoError(t, err)
	example := regexp.MustCompile("(?s)```json\n(.*?)```").FindSubmatch(manual)
	require.NotNil(t, example, "the manual has no workload")
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")
	s.requireWorkloadPasses(string(example[1]))
}

func createLine(todo, members string) string {
	return `{"operation_id":"w-1","op":"create_todo","agent":"owner","todo_id":"` + todo +
		`","with":{"set":{"role":"agent",` + members + `}}}`
}

func TestWhatMarkdownCannotHoldIsRefusedBeforeAnyArmIsMade(t *testing.T) {
	t.Parallel()
	for want, line := range map[string]string{
		`"Not valid!" as the action_kind of todo_w_1`: createLine("todo_w_1", `"text":"Paint","action_kind":"Not valid!"`),
		`" " as the text`:        createLine("todo_w_1", `"text":" "`),
		`"P2" as the priority`:   createLine("todo_w_1", `"text":"[P1] Paint","priority":"P2"`),
		`"soon" as the priority`: createLine("todo_w_1", `"text":"Paint","priority":"soon"`),
		`"Other" as the title`:   createLine("todo_w_1", `"text":"[P1] Paint","title":"Other"`),
		`T1 field todo_id`:       createLine("T1", `"text":"Paint"`),
		"the handoff mode legacy": `{"operation_id":"w-1","op":"set_handoff_mode","agent":"bob",` +
			`"with":{"handoff_mode":"legacy"}}`,
		"does not exist yet": `{"operation_id":"w-1","op":"commit_again","cursor":2}`,
	} {
		t.Run(want, func(t *testing.T) {
			s := newTestSetup(t, authority.KindSQLite)
			s.onMarkdownInMode("soft_claim")
			s.useWorkload("", `{"operation_id":"w-0","op":"lag","rows":1,"page":1}`, line)
			s.config.Watch = func(p progress.Report) { assert.NotEqual(t, "copy_arms", p.Act, "an arm was made") }

			_, err := s.run(t.Context())

			requireReason(t, err, "workload_invalid")
			assert.ErrorContains(t, err, "line 4: ")
			assert.ErrorContains(t, err, want)
		})
	}
}

func TestCommitBeyondTheHeadOfAJournalIsRefused(t *testing.T) {
	t.Parallel()
	for cursor, armsAreMade := range map[string]bool{"9": true, "10": false} { // the journal has 8 commits
		s := newTestSetup(t, authority.KindSQLite)
		s.useWorkload(`{"operation_id":"w-0","op":"lag","rows":1,"page":1}`,
			`{"operation_id":"w-1","op":"commit_again","cursor":`+cursor+`}`)
		made := false
		s.config.Watch = func(p progress.Report) { made = made || p.Act == "copy_arms" }

		_, err := s.run(t.Context())

		requireReason(t, err, "workload_invalid")
		assert.ErrorContains(t, err, "line 3: ")
		assert.Equal(t, armsAreMade, made, "whether arms were made for cursor %s", cursor)
	}
}

// rewordingStores opens stores of some kinds that alter a Todo's note whenever they commit it.
type rewordingStores struct {
	driver.Drivers
	kinds []authority.Kind
}

func (s rewordingStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	opened, err := s.Drivers.Open(ctx, ref)
	if err != nil || !slices.Contains(s.kinds, ref.Kind) || ref.Access != driver.AccessWrite {
		return opened, err
	}
	if fencer, is := opened.(driver.Fencer); is {
		return struct {
			rewordingStore
			driver.Fencer
		}{rewordingStore{opened}, fencer}, nil
	}
	return rewordingStore{opened}, nil
}

type rewordingStore struct{ authority.History }

func (s rewordingStore) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	state := head.Of(r.Projection)
	if todo := state.Todos.Text("todo_rope"); canonical.Member(todo, "note") != nil {
		state.Todos.Put("todo_rope", bytes.Replace(todo, []byte("frayed"), []byte("sound"), 1))
		r.Projection = state.Spell()
	}
	return s.History.Commit(ctx, r)
}

func TestFailureNamesTheOperationTheTodoTheFieldAndBothValues(t *testing.T) {
	t.Parallel()
	for culprit, kinds := range map[string][]authority.Kind{
		"the store of arm sqlite":        {authority.KindSQLite},
		"Markdown files differ from all": {authority.KindFile, authority.KindSQLite},
	} {
		s := newTestSetup(t, authority.KindFile, authority.KindSQLite)
		s.onMarkdownInMode("soft_claim")
		s.config.Stores = rewordingStores{s.config.Stores, kinds}
		s.useWorkload(createLine("todo_w_1", `"text":"Paint"`),
			`{"operation_id":"w-2","op":"update_todo","agent":"bob","todo_id":"todo_rope","with":{"set":{"note":"frayed"}}}`,
			`{"operation_id":"w-3","op":"claim_work","agent":"bob","todo_id":"todo_rope","with":{"lease_ttl_seconds":9}}`)

		report, err := s.run(t.Context())

		require.NoError(t, err)
		requireResult(t, report, evidence.Failed)
		var screen strings.Builder
		for _, line := range findings.Causes(report)[0].Lines {
			screen.WriteString(line[0] + ": " + line[1] + "\n")
		}
		for _, want := range []string{"commit: 3, operation w-2 (update_todo, line 3 of the workload)", "Todo: todo_rope",
			"todos[todo_rope].note", `: "frayed"`, `: "sound"`, culprit} {
			assert.Contains(t, screen.String(), want)
		}
		assert.Regexp(t, `(?m)^[-+] +"note": "sound"`, findings.Diff(report))
		stored, err := report.Encode()
		require.NoError(t, err)
		assert.NotContains(t, string(stored), "frayed", "the result has a Todo's text")
	}
}

func TestProgressCountsTheSteps(t *testing.T) {
	t.Parallel()
	s := newTestSetup(t, authority.KindSQLite)
	var mu sync.Mutex
	stepOf := map[string][2]int{}
	s.config.Watch = func(p progress.Report) {
		mu.Lock()
		defer mu.Unlock()
		stepOf[p.Act] = [2]int{p.Step, p.Steps}
	}

	_, err := s.run(t.Context())

	require.NoError(t, err)
	assert.Equal(t, [2]int{1, 6}, stepOf["copy_arms"])
	assert.Equal(t, [2]int{3, 6}, stepOf["work"])
	assert.Equal(t, [2]int{6, 6}, stepOf["roll_back"])
}
