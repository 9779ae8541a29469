package render

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/parity"
)

func TestCommonHistoryEndsBeforeTheFirstDifferingCommit(t *testing.T) {
	differing := []parity.Difference{{Code: "row_differs", Cursor: 13}}
	for want, checks := range map[string][]parity.Check{
		"same through commit 12; left has 2 more, right has 2 more": {
			{Name: parity.CheckScans, Outcome: parity.Equal},
			{Name: parity.CheckReceipts, Outcome: parity.Differs, Differences: differing},
		},
		"different from the first commit": {
			{Name: parity.CheckScans, Outcome: parity.Differs, Differences: []parity.Difference{{Code: "row_differs", Cursor: 1}}},
		},
		"": {{Name: parity.CheckScans, Outcome: parity.Failed, Differences: differing}},
	} {
		arms := []parity.ArmFacts{{Name: "left", Cursor: 14, Transactions: 14}, {Name: "right", Cursor: 14, Transactions: 14}}
		assert.Equal(t, want, CommonHistory(parity.Report{Arms: arms, Checks: checks}))
	}
}
