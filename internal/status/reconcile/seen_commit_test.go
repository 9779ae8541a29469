package reconcile

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestAServersSeenCommitIsRecognizedByItsOperationID(t *testing.T) {
	for name, c := range map[string]struct {
		cursor  authority.Cursor
		seenIDs []string
		differs bool
	}{
		"another commit at the seen cursor":  {7, []string{"sweep", "knead"}, true},
		"the seen commit":                    {7, []string{"bake", "knead"}, false},
		"the ids were read one commit later": {7, []string{"sweep", "bake"}, false},
		"the ids could not be read":          {7, nil, false},
		"a commit at another cursor":         {8, []string{"sweep", "knead"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			row := authority.Row{Transaction: authority.Transaction{Cursor: c.cursor, OperationID: "bake"}}
			seen := manifest.Seen{Identity: "postgresql:11111111111111111111111111111111", Cursor: 7, Mark: "a seal", Operations: c.seenIDs}
			assert.Equal(t, c.differs, DiffersFromSeen(row, seen))
		})
	}
}
