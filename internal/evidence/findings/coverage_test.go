package findings

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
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

func TestCoverageTellsWhatDoesNotApplyFromWhatWasNotChecked(t *testing.T) {
	const noWork, otherWrites = "work of LoopX on arm legacy", "LoopX's other writes to Markdown"
	for name, c := range map[string]struct {
		mode, command string
		entries       []string
		want          string // the states in SQLite and in Markdown
	}{
		"read-only Markdown":   {"hard_lease", "todo add", []string{noWork}, "not checked, does not apply"},
		"writable Markdown":    {"hard_lease", "todo add", []string{otherWrites}, "not checked, not checked"},
		"unsuitable Markdown":  {"hard_lease", "todo add", []string{noWork, otherWrites}, "not checked, not checked"},
		"a lease":              {"hard_lease", "task-lease renew", nil, "not checked, not checked"},
		"a lease, soft claims": {"soft_claim", "task-lease renew", nil, "does not apply, does not apply"},
		"a soft claim":         {"soft_claim", "todo claim", nil, "not checked, not checked"},
	} {
		r := rehearsalWithout(c.command, evidence.NotChecked{What: "LoopX's other commands that commit"})
		r.Arms = append(r.Arms, evidence.RehearsedArm{Name: "legacy", Kind: "legacy"})
		r.Plan.HandoffMode = c.mode
		for _, what := range c.entries {
			r.NotChecked = append(r.NotChecked, evidence.NotChecked{What: what})
		}

		rows := Coverage(r)

		i := slices.IndexFunc(rows, func(row CommandCoverage) bool { return row.Command == c.command })
		assert.Equal(t, c.want, strings.Join(rows[i].States, ", "), name)
	}
}
