package output_test

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Who cannot start a soak that runs already is led to it.
func TestASoakThatRunsIsLookedAt(t *testing.T) {
	lines := output.Lines{Words: []string{"soak", "start", "--dir=/srv/soak", "--days=30"}, Served: func() (url, tenant string) { return "", "" }}
	a := &output.Answer{Command: "soak start", Refusal: failure.Refuse(failure.KindRefused, "soak_running", "another process runs this soak")}
	if lines.AdviseAfterFailure(a); !slices.Equal(a.Next, []string{"soak", "status", "--dir=/srv/soak"}) || !a.Alone {
		t.Errorf("%q", a.Next)
	}
}
