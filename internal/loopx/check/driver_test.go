package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func writeTestFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := fixture.WriteExecutable(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// scriptedDriver is a driver whose LoopX is a shell script. Package interop drives the real one.
func scriptedDriver(t *testing.T, script string) Driver {
	t.Helper()
	path := writeTestFile(t, filepath.Join(t.TempDir(), "loopx"), "#!/bin/sh\n[ $1 = --version ] && echo loopx 2.4.1 && exit\n"+script)
	s, err := (&loopx.Installation{Program: path}).Isolated(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	place, err := authority.NewPlace(t.TempDir(), "g")
	if err != nil {
		t.Fatal(err)
	}
	return Driver{Session: s, Goal: loopx.Goal{Registry: "r", Place: place}, Dir: place.Root()}
}

func TestRefusalCountsUnlessTheControlSharesIt(t *testing.T) {
	work := func(refused, head string) *Work {
		w, err := scriptedDriver(t, `case "$*" in *" todo add "*blocker*) id=todo_b;; *) id=todo_a;; esac
case "$*" in `+refused+`) echo '{"ok":false,"error_code":"no","error":"not todo_a in '$4'"}'; exit 1; esac
echo '{"ok":true,"todo_id":"'$id'"}'`).Work(t.Context(), []byte(head))
		if err != nil {
			t.Fatal(err)
		}
		return &w
	}
	const leased = `{"handoff_mode":"hard_lease"}`
	free, bound := work("never", leased), work("*acquire*todo_a*", leased)
	if m := bound.Compare(bound); m != nil || bound.Todo != "todo_b" || !strings.Contains(bound.Untried(), "class blocker was claimed") {
		t.Errorf("the Goal's own policy: %v, %+v", m, bound)
	}
	for _, control := range []*Work{free, nil} {
		if m := bound.Compare(control); m == nil || m.String() != "task-lease acquire answered no: not TODO in COPY" {
			t.Errorf("a refusal of the arm alone: %v", m)
		}
	}
	if m := free.Compare(bound); m == nil || !strings.HasPrefix(m.String(), "task-lease acquire succeeded, but") {
		t.Errorf("a policy that was lost: %v", m)
	}
	if soft := work("*task-lease*", `{"handoff_mode":"soft_claim"}`); soft.Refused() != nil || soft.Todo != "todo_a" {
		t.Errorf("soft claims: %+v", soft)
	}
	if untried := work("*", leased).Untried(); !strings.HasSuffix(untried, "no write could be tried") {
		t.Error(untried)
	}
}

// Completing it could run its validation command.
func TestTodoOfTheGoalIsNotCompleted(t *testing.T) {
	w, err := scriptedDriver(t, `echo '{"ok":true,"todo_id":"todo_old"}'`).Work(t.Context(), []byte(`{"todos":[{"todo_id":"todo_old"}]}`))
	if err == nil || len(w.Steps) != 1 {
		t.Errorf("%+v, %v", w, err)
	}
}

func TestOnlyADifferenceThatIsRepeatedCounts(t *testing.T) {
	steady := scriptedDriver(t, `echo '{"ok":true,"due":true,"n":1}'`)
	late := scriptedDriver(t, `[ -e asked ] && due=true || due=false; touch asked; echo '{"ok":true,"due":'$due',"n":2}'`)
	found, err := Ask(t.Context(), Question{Status, []string{"status"}}, []Driver{steady, late}, []Pair{{Want: 0, Got: 1}}, nil)
	require.NoError(t, err)
	require.Len(t, found[0].Differences, 1)
	assert.EqualExportedValues(t, Difference{Field: "n", Want: "1", Got: "2", WantText: "1", GotText: "2"}, found[0].Differences[0])
}

// Without a pause between the rounds, the first copy would look steady.
func TestClockInWholeSecondsIsNoDifference(t *testing.T) {
	copies := []Driver{
		scriptedDriver(t, `echo '{"ok":true,"now":'$(date +%s)'}'`),
		scriptedDriver(t, `[ -e asked ] && now=2 || now=1; touch asked; echo '{"ok":true,"now":'$now'}'`),
	}
	found, err := Ask(t.Context(), Question{Status, []string{"status"}}, copies, []Pair{{Want: 0, Got: 1}}, nil)
	require.NoError(t, err)
	assert.Empty(t, found[0].Differences)
}

func TestReleaseThatExecRefusesHoldsPostgreSQL(t *testing.T) {
	prefix := t.TempDir()
	writeTestFile(t, filepath.Join(prefix, "lib/python3.11/site-packages/loopx/__init__.py"), "")
	c := Checker{Program: loopx.Program{Path: writeTestFile(t, filepath.Join(prefix, "bin/loopx"), ""), Release: "2.4.1"}, Goal: &storeops.Goal{}}
	if p, err := c.Planned(t.Context(), loopx.Layout{Kind: authority.KindPostgreSQL}, nil); err != nil || p == nil || p.Code != "loopx_hook_mismatch" {
		t.Errorf("PostgreSQL: %+v, %v", p, err)
	}
	if p, err := c.Planned(t.Context(), loopx.Layout{Kind: authority.KindFile}, nil); err != nil || p != nil {
		t.Errorf("a journal: %+v, %v", p, err)
	}
}
