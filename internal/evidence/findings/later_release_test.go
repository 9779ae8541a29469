package findings

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/parity"
)

func newResultOfProbes(notes []string, codes ...string) *evidence.Rehearsal {
	v := evidence.CheckVerdict{By: "loopx", Check: "loopx_refusals", Outcome: parity.Differs, Notes: notes}
	for _, code := range codes {
		v.Differences = append(v.Differences, parity.Difference{Code: code, Field: "task-lease acquire: answer"})
		v.Total++
	}
	return &evidence.Rehearsal{Verdicts: []evidence.CheckVerdict{v}}
}

func TestOnlyATestedReleaseIsBlamedAtOnce(t *testing.T) {
	tested := newResultOfProbes(nil, "loopx_differs")
	later := newResultOfProbes([]string{"the newest tested release is LoopX 2.1.1"}, "loopx_differs")

	assert.Regexp(t, "^do not migrate with this LoopX", ChooseRemedy(tested, reason.OptionNames{}))
	assert.Regexp(t, "^do not migrate yet: upgrade loopx-migrate", ChooseRemedy(later, reason.OptionNames{}))
	assert.Regexp(t, "at fault not known: this LoopX differs from 2.1.1", Causes(later)[0].Lines)
}

func TestChangedPolicyHidesNoFaultOfTheSameCommand(t *testing.T) {
	r := newResultOfProbes(nil, "policy_changed", "loopx_differs", "policy_changed")

	assert.Len(t, Causes(r), 2)
	assert.Equal(t, "loopx_differs", First(r.Verdicts).Code)
	assert.Regexp(t, "^do not migrate", ChooseRemedy(r, reason.OptionNames{}))
}
