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
			v.Notes = append(v.Notes, "ran loopx "+command)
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
	const renew, entry = "task-lease renew", "command loopx task-lease renew on arm sqlite"
	for name, c := range map[string]struct {
		omitted, what, why string
		isGap              bool
	}{
		"sampled receipts":      {"", "LoopX's store code on arm sqlite: 5 of 9 receipts", "sampled", false},
		"commands never run":    {"", "LoopX's other commands that commit", "handoff", false},
		"a moved module":        {"", "LoopX's store code on arm sqlite", "it cannot be loaded", true},
		"the selector":          {"", "LoopX's store code on arm sqlite: the selector", "unknown", true},
		"the schema":            {"", "LoopX's PostgreSQL schema", "a given server", true},
		"no LoopX":              {"", "LoopX's commands and store code", "none was found", true},
		"a rule of the Goal":    {renew, entry, "the Goal's rules: soft claims", false},
		"a release's lack":      {renew, entry, "this release: it has none", false},
		"a shared refusal":      {renew, entry, "it answers lease_not_active", true},
		"refused only once":     {"", entry, "it answers lease_not_active", true},
		"omitted silently":      {renew, "something else", "", true},
		"an arm without LoopX":  {renew, "work of LoopX on arm sqlite", "it cannot open this store", true},
		"an arm with an excuse": {renew, "work of LoopX on arm sqlite", "this release: it was added", false},
	} {
		gaps := Gaps(rehearsalWithout(c.omitted, evidence.NotChecked{What: c.what, Why: c.why}))
		assert.Equal(t, c.isGap, len(gaps) > 0, "%s: %v", name, gaps)
	}
}

func TestCoverageNamesTheCommandThatDidNotRun(t *testing.T) {
	assert.Empty(t, Coverage(rehearsalWithout("")), "a result of an earlier release has no coverage")

	rows := Coverage(rehearsalWithout("todo complete", evidence.NotChecked{What: "LoopX's other commands that commit"}))

	unchecked := slices.DeleteFunc(rows, func(row CommandCoverage) bool { return row.States[0] == "checked" })
	assert.Equal(t, []CommandCoverage{{"todo complete", []string{"not checked"}}}, unchecked)
}
