package pgurl

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPasswordKeepsItsProtection(t *testing.T) {
	const db, other = "postgres://team@db/loopx", "postgres://team@old/loopx"
	const verified = "?sslmode=verify-full&sslrootcert="
	t.Setenv("HOME", t.TempDir())
	for _, c := range []struct{ password, recorded, given, want string }{
		{"", db, db, db},
		{"", db, db + "?sslmode=require", db + "?sslmode=require"},
		{"", db + "?sslmode=disable", db, db + "?sslmode=prefer"},
		{"", db + "?sslmode=verify-full", db + "?sslmode=require", db + "?sslmode=verify-full"},
		{"", db, db + "?channel_binding=require", db + "?channel_binding=require"},
		{"", db + "?require_auth=password", db + "?require_auth=md5", db + "?require_auth=md5"},
		{"", db + verified + "/old", db + verified + "/new", db + verified + "/new"},
		{"", other, db + "?sslmode=require", other},
		{"secret", other, db + "?sslmode=require", other + "?sslmode=require"},
		{"secret", other + verified + "/old", db + verified + "/new", other + verified + "/old"},
		{"secret", "postgres:///loopx?host=/run", db + "?sslmode=require", "postgres:///loopx?host=/run"},
	} {
		t.Setenv("PGPASSWORD", c.password)
		assert.Equal(t, c.want, WithProtectionOf(c.recorded, c.given), "%+v", c)
	}
}

func TestRecordedFormOfAURLLacksNoProtection(t *testing.T) {
	const given = "postgres://team@db/loopx?sslmode=verify-full&sslrootcert=../ca.crt"
	recorded := Effective(given)
	assert.NotEqual(t, given, recorded)
	assert.Equal(t, recorded, WithProtectionOf(recorded, given))
}
