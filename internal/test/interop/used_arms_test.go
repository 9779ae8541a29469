//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
)

// rehearseThreeArms compares the Goal's store with Markdown and a journal, while it has the agents' untidy values.
func (j *journey) rehearseThreeArms() {
	if j.server != nil && !fixture.Long() {
		return
	}
	j.keepHome("worked")
	out := filepath.Join(j.T.ArtifactDir(), "three-arms.json")
	a := j.migrate("rehearse", "--arms", "legacy,file", "--operations", "24", "--out", out)
	if a.Exit != 0 {
		j.T.Errorf("the rehearsal with a legacy arm ended with %d\n%s", a.Exit, a)
		return
	}
	text, err := os.ReadFile(out)
	clitest.Must(j.T, err)
	result, err := evidence.DecodeRehearsal(text)
	clitest.Must(j.T, err)
	if j.judgeRelease == newest { // later releases cannot read Markdown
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
