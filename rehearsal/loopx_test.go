package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/parity"
)

func TestCompareFieldsNamesTheFieldThatLoopXWroteDifferently(t *testing.T) {
	expected := canonical.MapOf([]byte(`{"role":"agent","status":"done"}`))
	written := canonical.MapOf([]byte(`{"role":"agent","status":"open"}`))
	v := newVerdict(checkReads, "sqlite")

	v.compareFields("todo_1", expected, written, "role", "status")

	assert.Equal(t, parity.Differs, v.Outcome, "wrong outcome")
	require.Len(t, v.Differences, 1, "wrong number of differences")
	got := v.Differences[0]
	assert.Equal(t, "loopx_differs", got.Code, "wrong code")
	assert.Equal(t, "status", got.Field, "the wrong field is named")
	assert.Equal(t, "sqlite", got.Arm, "the wrong arm is named")
	assert.Equal(t, map[string]string{"expected": "done", "loopx": "open"}, got.Values,
		"the wrong values are shown")
}
