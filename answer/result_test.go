package answer_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

func TestPreviewDoesNotGiveThePathOfOneLoopXToAnother(t *testing.T) {
	for want, report := range map[string]loopx.Report{
		"1.4.2 or earlier can (this command asked /bin/loopx)": {
			Status: loopx.Incompatible, Summary: "LoopX 2.1.1 cannot write; LoopX 1.4.2 or earlier can",
		},
		"can use the Goal (/bin/loopx)": {Status: loopx.Compatible, Summary: "LoopX 2.1.1 can use the Goal"},
	} {
		report.Path = "/bin/loopx"
		preview := cutover.Result{Plan: &cutover.Plan{Command: cutover.CommandRollback}, LoopX: &report}

		shown := answer.Lines{}.Result(cutover.Request{}, preview, false)

		assert.Contains(t, fmt.Sprint(shown.Tables), want)
	}
}
