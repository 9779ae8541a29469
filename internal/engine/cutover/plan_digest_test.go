package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestDigestIgnoresAnUnfinishedSearchButNotANamesake(t *testing.T) {
	t.Parallel()
	digestWith := func(codes ...string) string {
		plan := cutover.Plan{Command: "cutover", GoalID: "shop"}
		for _, code := range codes {
			plan.Holds = append(plan.Holds, hold.Hold{Code: code, Record: "shop", Acceptable: true})
			plan.Accepted = append(plan.Accepted, manifest.Accepted{Hold: code, Record: "shop"})
		}
		digest, err := plan.Digest()
		require.NoError(t, err)
		return digest
	}

	assert.Equal(t, digestWith(), digestWith("goal_id_unchecked"))
	assert.NotEqual(t, digestWith(), digestWith("goal_id_shared"))
}
