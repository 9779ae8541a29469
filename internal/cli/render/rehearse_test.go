package render

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestRehearseCommandAsksForAServerOnlyIfNoneCanBeStarted(t *testing.T) {
	original := findServerPrograms
	t.Cleanup(func() { findServerPrograms = original })
	spell := func(target authority.Kind, programs string) string {
		findServerPrograms = func() string { return programs }
		return strings.Join(RehearseCommand(target, "FILE").Argv(), " ")
	}

	assert.Equal(t, "rehearse --arms sqlite --out FILE", spell("sqlite", ""))
	assert.Equal(t, "rehearse --arms postgresql --out FILE", spell("postgresql", "/opt/pg/bin"))
	assert.Equal(t, "rehearse --arms postgresql --out FILE --server DISPOSABLE_DATABASE_URL", spell("postgresql", ""))
}
