package sharedgoal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
)

func TestOnlyAnOmissionThatStopsNoAgentIsANotice(t *testing.T) {
	var r Report
	r.omissions.obstacles = []string{"The service cannot read its registry."}
	r.omissions.Settings = []decisions.Withheld{{Name: "next_probe", Reason: "commands stay on their host"}}

	warnings := r.Warnings()

	require.Len(t, warnings, 2)
	assert.False(t, r.IsNotice(warnings[0]), warnings[0])
	assert.True(t, r.IsNotice(warnings[1]), warnings[1])
}
