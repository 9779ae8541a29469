package rehearsal

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/parity"
)

func TestRecordThatLoopXWritesOtherwiseIsNamed(t *testing.T) {
	model, written := canonical.Map{}, canonical.Map{}
	model.SetText("role", "agent")
	written.SetText("role", "agent")
	model.SetText("status", "done")
	written.SetText("status", "open")
	v := newVerdict(checkWorks, "sqlite")
	v.compareFields("todo_1", "lease.", model, written, "role", "status")
	if d := v.Differences; v.Outcome != parity.Differs || len(d) != 1 || d[0].Code != "loopx_differs" || d[0].Field != "lease.status" || d[0].Arm != "sqlite" ||
		d[0].Values["expected"] != "done" || d[0].Values["loopx"] != "open" {
		t.Errorf("%s: %+v", v.Outcome, d)
	}
}
