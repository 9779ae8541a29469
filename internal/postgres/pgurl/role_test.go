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

func TestWithRoleRenamesTheRoleWhereverItIsGiven(t *testing.T) {
	for _, text := range []string{"postgres://a@db/x", "postgres://db/x?user=a", "postgres://a@db/x?user=c"} {
		assert.Equal(t, "b.project", pgurl.RoleOf(pgurl.WithRole(text, "b.project")), text)
	}
}

func TestSavedPasswordIsNotRedirectedOrReplacedByThisProcess(t *testing.T) {
	t.Setenv("PGHOST", "elsewhere")
	t.Setenv("PGPORT", "6543")
	pgurl.Conceal("postgres://saved:configured@db:5432/x")

	saved, err := pgurl.Parse(pgurl.WithSavedPassword("postgres://saved@db/x", t.TempDir()))

	assert.NoError(t, err)
	assert.Equal(t, "5432", saved.Port())
	assert.NotContains(t, saved.Reveal(), "configured")
	assert.Empty(t, pgurl.WithSavedPassword("postgres://saved@/x", t.TempDir()), "PGHOST would get the password")
}

func TestSavedLoginKeepsThePassphraseOfItsKey(t *testing.T) {
	url := pgurl.Conceal("postgres://keyed:typed@db.example/loopx?sslpassword=phrase")

	saved, err := pgurl.Parse(pgurl.WithSavedPassword(url, "/home/ana"))

	if assert.NoError(t, err) {
		assert.Contains(t, saved.Reveal(), "&password=&sslpassword=phrase")
		assert.NotContains(t, saved.Reveal(), "typed")
	}
}
