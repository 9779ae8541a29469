package head_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Without an entry in the table of releases, a field that this program knows would pass for one that any LoopX reads.
func TestEachAddedFieldHasItsRelease(t *testing.T) {
	var readable []string
	for _, field := range head.LegacyContract().Fields {
		layout := loopx.Layout{Kind: authority.KindSQLite, Fields: []string{field}}
		if loopx.Release("1.1.0").Problem(layout) == nil {
			readable = append(readable, field)
		}
	}
	assert.Len(t, readable, 66, "LoopX 1.1.0 has 66 Todo fields; add a later one to todoFieldSince in internal/loopx")
}
