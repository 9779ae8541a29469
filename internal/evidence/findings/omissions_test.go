package findings

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

func TestMarkdownThatLoopXCannotReadIsOneOmission(t *testing.T) {
	var result evidence.Rehearsal
	for _, arm := range []string{"source", "legacy", "file", "sqlite"} {
		entry := evidence.NotChecked{What: "LoopX on the legacy copy of arm " + arm, Why: "it cannot read them"}
		result.NotChecked = append(result.NotChecked, entry)
	}

	omitted := ListOmissions(&result).NotChecked

	require.Len(t, omitted, 1)
	assert.Equal(t, "LoopX's reading of Markdown", omitted[0].Title)
}
