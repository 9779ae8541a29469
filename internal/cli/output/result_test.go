package output_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

func TestScreenDoesNotGiveThePathOfOneLoopXToAnother(t *testing.T) {
	const namesAnother = "LoopX 2.1.1 cannot write; LoopX 1.4.2 or earlier can"
	preview := &cutover.Plan{Command: request.CommandRollback}
	for _, c := range []struct {
		plan                  *cutover.Plan
		status, summary, want string
	}{
		{preview, loopx.Incompatible, namesAnother, "earlier can (installed LoopX: /bin/loopx)"},
		{nil, loopx.NotChecked, namesAnother, "earlier can (installed LoopX: /bin/loopx)"},
		{preview, loopx.Compatible, "LoopX 2.1.1 can use the Goal", "can use the Goal (/bin/loopx)"},
	} {
		report := &loopx.Report{Status: c.status, Summary: c.summary, Path: "/bin/loopx"}
		result := cutover.Result{Command: request.CommandRollback, Plan: c.plan, LoopX: report}

		shown := output.Lines{}.Result(request.Request{}, result, report.Passed()) // that needs --details

		assert.Contains(t, fmt.Sprint(shown.Tables), c.want)
	}
}
