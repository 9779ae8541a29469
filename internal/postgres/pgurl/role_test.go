package pgurl_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

func TestWithRoleOfReplacesTheWholeLogin(t *testing.T) {
	for _, c := range []struct{ text, other, want string }{
		{"postgres://admin:secret@new/db", "postgres://team@old/x", "postgres://team@new/db"},
		{"postgres://admin@new/db", "postgres://old/x", "postgres://new/db"},
		{"postgres://new/db?user=admin&sslmode=require&sslcert=/admin", "postgres://old/x?port=1&user=team", "postgres://new/db?sslmode=require&user=team"},
		{"postgres://admin@new/db", "", "postgres://admin@new/db"},
	} {
		assert.Equal(t, c.want, pgurl.WithRoleOf(c.text, c.other))
	}
}
