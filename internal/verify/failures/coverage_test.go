package failures

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/evidence"
)

const everyCommand = `todo add, todo claim, todo update, todo update --status blocked, todo complete,
	todo complete --next-agent-todo, todo supersede, task-lease acquire, task-lease renew, task-lease transfer,
	task-lease transfer --transfer-claim, task-lease release,
	todo archive-completed --role agent, todo archive-completed --role user`

// rehearsalWithout returns a rehearsal on SQLite in which LoopX ran every command but one.
func rehearsalWithout(omitted string, entries ...evidence.NotChecked) *evidence.Rehearsal {
	v := evidence.CheckVerdict{By: "loopx", Check: "loopx_works", Arms: []string{"sqlite"}}
	for command := range strings.SplitSeq(everyCommand, ",") {
		if command = strings.TrimSpace(command); command != omitted {
			v.Commands = append(v.Commands, command)
		}
	}
	return &evidence.Rehearsal{
		Arms:        []evidence.RehearsedArm{{Name: "sqlite", Kind: "sqlite"}},
		Verdicts:    []evidence.CheckVerdict{v},
		NotChecked:  entries,
		Environment: evidence.Environment{LoopX: "2.1.1"},
	}
}

func TestGapsOfAStrictRehearsal(t *testing.T) {
	const renew = "task-lease renew"
	type entry = evidence.NotChecked
	for name, c := range map[string]struct {
		omitted string
		entry   entry
		isGap   bool
	}{
		"sampled receipts":      {"", entry{Kind: "store_code", Arm: "sqlite"}, false},
		"commands never run":    {"", entry{What: "LoopX's other commands that commit"}, false},
		"a moved module":        {"", entry{Kind: "store_code", Arm: "sqlite", Required: true}, true},
		"the schema":            {"", entry{Kind: "schema", Required: true}, true},
		"no LoopX":              {"", entry{Kind: "loopx", Required: true}, true},
		"an excused command":    {renew, entry{Kind: "command", Arm: "sqlite", Command: renew}, false},
		"excused elsewhere":     {renew, entry{Kind: "command", Arm: "file", Command: renew}, true},
		"a shared refusal":      {renew, entry{Kind: "command", Arm: "sqlite", Command: renew, Required: true}, true},
		"refused only once":     {"", entry{Kind: "command", Arm: "sqlite", Command: renew, Required: true}, true},
		"omitted silently":      {renew, entry{Kind: "store_code", Arm: "sqlite"}, true},
		"an arm without LoopX":  {renew, entry{Kind: "work", Arm: "sqlite", Required: true}, true},
		"an arm with an excuse": {renew, entry{Kind: "work", Arm: "sqlite"}, false},
	} {
		gaps := Gaps(rehearsalWithout(c.omitted, c.entry))
		assert.Equal(t, c.isGap, len(gaps) > 0, "%s: %v", name, gaps)
	}
}

func TestCoverageNamesTheCommandThatDidNotRun(t *testing.T) {
	assert.Empty(t, Coverage(rehearsalWithout("")), "a result of an earlier release has no coverage")

	rows := Coverage(rehearsalWithout("todo complete", evidence.NotChecked{What: "LoopX's other commands that commit"}))

	unchecked := slices.DeleteFunc(rows, func(row CommandCoverage) bool { return row.States[0] == "checked" })
	assert.Equal(t, []CommandCoverage{{"todo complete", []string{"not checked"}}}, unchecked)
}
