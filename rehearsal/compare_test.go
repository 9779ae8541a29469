package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOutlierIsTheArmThatDiffersFromTwoEqualOnes(t *testing.T) {
	const yes, no = "applied", "rejected todo_unknown"
	type answers = map[string]string
	for _, test := range []struct {
		answers answers
		outlier string
		same    bool
	}{
		{answers: answers{"legacy": yes, "file": yes, "sqlite": yes}, same: true},
		{answers: answers{"file": yes}, same: true},
		{answers: answers{"legacy": yes, "file": no, "sqlite": no}, outlier: "legacy"},
		{answers: answers{"file": yes, "sqlite": no}},
		{answers: answers{"legacy": "a", "file": "b", "sqlite": "c"}},
	} {
		outlier, same := findOutlier(test.answers)
		assert.Equal(t, test.outlier, outlier, "wrong outlier among %v", test.answers)
		assert.Equal(t, test.same, same, "wrong verdict on whether %v agree", test.answers)
	}
}
