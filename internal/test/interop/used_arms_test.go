//go:build interop && linux

package interop

import (
	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// rehearseThreeArms compares the Goal's store with Markdown and a journal, while it has the agents' untidy values.
func (j *journey) rehearseThreeArms() {
	if j.server != nil && !fixture.Long() {
		return
	}
	j.keepHome("worked")
	a, result := j.runRehearsal("three-arms", "--arms", "legacy,file", "--operations", "24")
	if a.Exit != 0 {
		j.T.Errorf("the rehearsal with a legacy arm ended with %d\n%s", a.Exit, a)
		return
	}
	if j.judgeRelease == packaged { // later releases cannot read Markdown
		assert.Contains(j.T, checked(result, "loopx_todo_list"), "legacy", "LoopX has not read the legacy arm")
	}
	var fitted []string
	for _, n := range result.NotChecked {
		if value, is := notchecked.CutFittedValue(n.What); is {
			fitted = append(fitted, value)
		}
	}
	j.T.Logf("the legacy arm has %d values fitted or left out: %v", len(fitted), fitted)
}
