package rehearsal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// boomTodo is the open Todo "Repaint the boom" of the promoted fixture.
const boomTodo = "todo_c72f5733011d"

// newPromotedSetup rehearses the journal that LoopX 1.2.0 has promoted, with a legacy arm.
func newPromotedSetup(t *testing.T) *testSetup {
	t.Helper()
	s := newTestSetup(t, authority.KindLegacy, authority.KindSQLite)
	s.root = fixture.Copy(t, "promoted-1.2.0")
	var err error
	s.config.Registration, err = fence.ReadRegistry(filepath.Join(s.root, "project", ".loopx", "registry.json"), goal)
	require.NoError(t, err)
	s.config.Place, err = authority.NewPlace(s.config.Registration.RuntimeRoot, goal)
	require.NoError(t, err)
	return s
}

// editHead commits to the source's journal, and leaves its state file behind.
func (s *testSetup) editHead(edit func(*head.Head)) {
	s.Helper()
	ref := (&storeops.Goal{Place: s.config.Place}).Ref(authority.KindFile, driver.AccessWrite)
	source, err := s.config.Stores.Open(s.Context(), ref)
	require.NoError(s, err)
	defer source.Close()
	now, err := source.Load(s.Context())
	require.NoError(s, err)
	edited := head.Of(now.Projection)
	edit(&edited)
	_, err = source.Commit(s.Context(), authority.CommitRequest{
		Expected:    now.Revision,
		OperationID: "edit",
		Events:      []byte("[]"),
		Projection:  edited.Spell(),
		Receipts:    []byte("[]"),
	})
	require.NoError(s, err)
}

func (s *testSetup) setTodoField(field, value string) {
	s.editHead(func(h *head.Head) {
		todo := h.Todos.Of(boomTodo)
		todo.SetText(field, value)
		h.Todos.Put(boomTodo, todo.Spell())
	})
}

func (s *testSetup) replaceInFile(path, from, to string) {
	s.Helper()
	text, err := os.ReadFile(path)
	require.NoError(s, err)
	require.Contains(s, string(text), from)
	require.NoError(s, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), from, to)), 0o600))
}

func TestLegacyArmOfAStoreIsRenderedFromItsHead(t *testing.T) {
	fixture.SkipIfShort(t)
	for name, prepare := range map[string]func(*testSetup){
		"as promoted":        func(*testSetup) {},
		"a stale state file": func(s *testSetup) { s.setTodoField("note", "only in the store") },
		"a Todo's creator":   func(s *testSetup) { s.setTodoField("created_by", "agent-north") },
		"a typed Todo": func(s *testSetup) {
			s.replaceInFile(s.config.Registration.StateFile, "- [ ] [P2] Repaint", "- [ ] Typed\n- [ ] [P2] Repaint")
		},
		"another handoff mode": func(s *testSetup) {
			s.editHead(func(h *head.Head) { h.Members.SetText("handoff_mode", "soft_claim") })
		},
		"a conflict before the first commit": func(s *testSetup) {
			s.useWorkload(`{"operation_id":"w-1","op":"revision_conflict"}`, updateBoom(`"set":{"note":"n"}`))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPromotedSetup(t)
			prepare(s)

			report, err := s.run(t.Context())

			require.NoError(t, err)
			requireOnlyWitnessMissing(t, report)
			assert.Equal(t, []authority.Kind{authority.KindSQLite}, report.Plan.Targets, "wrong rehearsed moves")
			comparesMarkdown := func(v evidence.CheckVerdict) bool {
				return v.Check == "head" && v.Compared > 0 && slices.Contains(v.Arms, "legacy")
			}
			assert.True(t, slices.ContainsFunc(report.Verdicts, comparesMarkdown), "the legacy arm was not compared")
		})
	}
}

func updateBoom(with string) string {
	return `{"operation_id":"w-2","op":"update_todo","agent":"owner","todo_id":"` + boomTodo + `","with":{` + with + `}}`
}

// editRenderedArm has the rehearsal's legacy arm edited after it was rendered, as a faulty renderer would leave it.
func (s *testSetup) editRenderedArm(from, to string) {
	edit := sync.OnceFunc(func() {
		paths, err := filepath.Glob(filepath.Join(s.config.Parent, "*", "legacy", "project", "*.md"))
		require.NoError(s, err)
		s.replaceInFile(paths[0], from, to)
	})
	s.config.Watch = func(p progress.Report) {
		if p.Act == "cut_over" {
			edit()
		}
	}
}

func TestRenderedArmThatDiffersFailsTheRehearsal(t *testing.T) {
	s := newPromotedSetup(t)
	s.editRenderedArm("rope%20replaced", "rope%20lost")

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireResult(t, report, evidence.Failed)
	assert.Equal(t, "legacy", report.OddArm, "the wrong arm is blamed")
}

// makeUntidy gives the open Todo a note and a scope that no row can hold.
func (s *testSetup) makeUntidy() {
	s.editHead(func(h *head.Head) {
		todo := h.Todos.Of(boomTodo)
		todo.SetText("note", "Sand first.\nThen paint.")
		todo.SetText("target_key", "boom")
		todo["required_write_scopes"] = []byte(`["src/*.{ts,tsx}"]`)
		h.Todos.Put(boomTodo, todo.Spell())
	})
}

func listFittedValues(report *evidence.Rehearsal) map[string]string {
	fitted := map[string]string{}
	for _, n := range report.NotChecked {
		if value, is := notchecked.CutFittedValue(n.What); is {
			fitted[value] = n.Why
		}
	}
	return fitted
}

func TestWhatMarkdownCannotHoldIsFittedOnTheLegacyArmAndListed(t *testing.T) {
	fixture.SkipIfShort(t)
	for name, c := range map[string]struct {
		prepare func(*testSetup)
		want    map[string]string // a part of the reason, by value
	}{
		"a missing state file": {
			prepare: func(s *testSetup) { require.NoError(s, os.Remove(s.config.Registration.StateFile)) },
			want:    map[string]string{"prose": "missing"},
		},
		"a heading that Markdown takes for a second archive": {
			prepare: func(s *testSetup) {
				text, err := os.ReadFile(s.config.Registration.StateFile)
				require.NoError(s, err)
				text = append(text, "\n## Completed Work Archive\n\n## Completed Work\n"...)
				require.NoError(s, os.WriteFile(s.config.Registration.StateFile, text, 0o600))
			},
			want: map[string]string{"prose": "cost agents their turns"},
		},
		"a note and a scope": {
			prepare: func(s *testSetup) {
				s.makeUntidy()
				s.config.Workload = rehearsal.FromHead(72, nil) // enough to lease each free Todo
			},
			want: map[string]string{
				boomTodo + ".note":                  "collapsed",
				boomTodo + ".required_write_scopes": "an export would be refused",
			},
		},
		"a note that a workload replaces": {
			prepare: func(s *testSetup) {
				s.setTodoField("note", "two\nlines")
				s.useWorkload(updateBoom(`"set":{"note":"n"}`))
			},
			want: map[string]string{boomTodo + ".note": "collapsed"},
		},
		"a priority that contradicts the text": {
			prepare: func(s *testSetup) { s.setTodoField("priority", "P0") },
			want:    map[string]string{boomTodo + ".priority": "that arm lacks it"},
		},
		"an acceptance contract": {
			prepare: func(s *testSetup) {
				s.editHead(func(h *head.Head) { h.Members["goal_acceptance"] = []byte(`{"enabled":true}`) })
			},
			want: map[string]string{"goal_acceptance": "no place"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPromotedSetup(t)
			s.config.Witness = independentReaders
			c.prepare(s)

			report, err := s.run(t.Context())

			require.NoError(t, err)
			requireResult(t, report, evidence.Passed)
			fitted := listFittedValues(report)
			assert.Len(t, fitted, len(c.want), "wrong values are listed")
			for value, why := range c.want {
				assert.Contains(t, fitted[value], why, "wrong reason for %s", value)
			}
		})
	}
}

func TestDifferenceBesideAFittedValueFailsTheRehearsal(t *testing.T) {
	fixture.SkipIfShort(t)
	for field, edit := range map[string][2]string{
		"note":                  {"Then%20paint", "Then%20rest"},
		"target_key":            {"target_key=boom", "target_key=jib"},
		"required_write_scopes": {"target_key=boom", "target_key=boom required_write_scopes=src"},
	} {
		t.Run(field, func(t *testing.T) {
			s := newPromotedSetup(t)
			s.makeUntidy()
			s.editRenderedArm(edit[0], edit[1])

			report, err := s.run(t.Context())

			require.NoError(t, err)
			requireResult(t, report, evidence.Failed)
			assert.Equal(t, "legacy", report.OddArm, "the wrong arm is blamed")
			shown := fmt.Sprint(findings.Causes(report)[0].Lines)
			assert.Contains(t, shown, boomTodo, "the screen omits the Todo")
			assert.Contains(t, shown, field, "the screen omits the field")
		})
	}
}

func TestLegacyArmIsRefusedBeforeAnyArmIsMigrated(t *testing.T) {
	for cause, prepare := range map[string]func(*testSetup){
		boomTodo + ", whose required_write_scopes": func(s *testSetup) {
			s.makeUntidy()
			s.useWorkload(updateBoom(`"set":{"note":"n"}`))
		},
		"recorded-14 of the workload": func(s *testSetup) { s.config.Workload = rehearsal.FromHistory(1, nil) },
		"w-2 of the workload": func(s *testSetup) {
			s.useWorkload(updateBoom(`"expected_todo_revision":1,"set":{"note":"n"}`))
		},
	} {
		t.Run(cause, func(t *testing.T) {
			s := newPromotedSetup(t)
			prepare(s)
			s.config.Watch = func(p progress.Report) { assert.NotEqual(t, "cut_over", p.Act) }

			_, err := s.run(t.Context())

			requireReason(t, err, "arm_not_possible")
			assert.ErrorContains(t, err, cause)
		})
	}
}
