package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCorruptIndexIsNoDamageToTheGoal(t *testing.T) {
	index := OfAnswer("XX002", "index contains unexpected zero page")
	assert.Contains(t, index.Remedy, "REINDEX")
	assert.NotEqual(t, Corrupt, index.Condition)
	assert.Equal(t, Corrupt, OfAnswer("XX001", "invalid page in block 0").Condition)
}
