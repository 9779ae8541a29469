package notchecked_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
)

func TestNamesKeepTheFormThatReleasesStored(t *testing.T) {
	assert.Equal(t, "hold lease_active:todo_1", notchecked.Hold("lease_active:todo_1"))
	assert.Equal(t, "planted difference row on arm file", notchecked.PlantedDifference("row", "file"))
}

func TestStoredNamesAreToldApart(t *testing.T) {
	for name, want := range map[string]struct {
		code      string
		isPlanted bool
	}{
		"hold lease_active:todo_1":           {code: "lease_active"},
		"hold lease_active":                  {code: "lease_active"},
		"planted difference row on arm file": {isPlanted: true},
		"handoff mode legacy":                {},
	} {
		t.Run(name, func(t *testing.T) {
			code, isHold := notchecked.HoldCode(name)
			assert.Equal(t, want.code, code)
			assert.Equal(t, want.code != "", isHold)
			assert.Equal(t, want.isPlanted, notchecked.IsPlantedDifference(name))
		})
	}
}

func TestCutCauseLeavesTheRemark(t *testing.T) {
	summary := notchecked.Summary(notchecked.WithRemark("no LoopX", "install one"))

	remark, found := notchecked.CutCause(summary, "no LoopX")
	assert.True(t, found)
	assert.Equal(t, "install one", remark)

	_, found = notchecked.CutCause(summary, "a timeout")
	assert.False(t, found)
}
