package answer_test

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/hold"
)

// Who cannot start a soak that runs already is led to it.
func TestASoakThatRunsIsLookedAt(t *testing.T) {
	lines := answer.Lines{Words: []string{"soak", "start", "--dir=/srv/soak", "--days=30"}, Served: func() (url, tenant string) { return "", "" }}
	a := &answer.Answer{Command: "soak start", Refusal: hold.Refuse(hold.KindRefused, "soak_running", "another process runs this soak")}
	if lines.AdviseAfterFailure(a); !slices.Equal(a.Next, []string{"soak", "status", "--dir=/srv/soak"}) || !a.Alone {
		t.Errorf("%q", a.Next)
	}
}
