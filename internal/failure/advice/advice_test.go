package advice

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func TestOwnRemedyWinsOverTheCatalogue(t *testing.T) {
	refusal := failure.Refuse(failure.KindRefused, "file_missing", "it is gone")
	assert.Equal(t, "check the path", For(refusal).Remedy())
	assert.Equal(t, "mount it", For(refusal.WithRemedy("mount it")).Remedy())
}

func TestExplainOnlyRemedyIsNeverInherited(t *testing.T) {
	assert.Empty(t, For(failure.Refuse(failure.KindRefused, "wrong_phase", "it is frozen")).Remedy())
}

func TestEveryAcceptableHoldHasACondition(t *testing.T) {
	lacksCondition := func(e reason.Entry) bool {
		return e.Class == reason.Acceptable && e.Topic != "Fleet" && e.Acceptance.Condition == ""
	}
	// The step that gives up a server has its condition as its need, which scripts see too.
	assert.Equal(t, []string{reason.ServerLost}, reason.Select(lacksCondition))
}

func TestHoldsOwnRemedyIsItsCure(t *testing.T) {
	raised := []hold.Hold{{Code: "loopx_too_old", Remedy: "install LoopX 2"}}

	chosen := ForAcceptance([]string{"loopx_too_old", "node_cannot_open_sqlite"}, raised)

	assert.Equal(t, "install LoopX 2; upgrade the agents' Node.js", chosen.Cure)
	assert.Equal(t, "agents use another installation of LoopX, and agents use another Node.js", chosen.Condition)
}

func TestRemediesAreAddedToTheAnswerAndNotToItsHolds(t *testing.T) {
	holds := []hold.Hold{{Code: "source_written", Detail: "edited", Remedy: "put the file back"}}
	facts := map[string]any{"holds": holds}

	shown, err := json.Marshal(WithRemedies(facts))
	require.NoError(t, err)
	stored, err := json.Marshal(facts)
	require.NoError(t, err)

	assert.JSONEq(t, `{"holds": [{"code": "source_written", "detail": "edited", "remedy": "put the file back"}]}`, string(shown))
	assert.JSONEq(t, `{"holds": [{"code": "source_written", "detail": "edited"}]}`, string(stored))
}
