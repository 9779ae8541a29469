package pgurl

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhichPartsOfAURLSelectADatabase(t *testing.T) {
	const known = "postgres://operator@db.example/loopx?sslmode=verify-full"
	for other, want := range map[string]struct{ sameAddress, equivalent bool }{
		"postgres://operator:secret@db.example:5432/loopx":          {true, true},
		"host=db.example dbname=loopx user=operator":                {true, true},
		"postgres://owner@db.example/loopx":                         {true, false},
		"postgres://operator@db.example/loopx?options=endpoint%3Db": {true, false},
		"postgres://loopx@db.example":                               {true, false},
		"postgres://operator@db.example":                            {},
		"postgres://operator@db.example:5433/loopx":                 {},
		"postgres://operator@db.example/loopx?host=standby":         {},
		"postgres://operator@db.example/restored":                   {},
		"postgres://operator@db.example/loopx?service=b":            {},
		"": {},
	} {
		assert.Equal(t, want.sameAddress, SameAddress(known, other), "the address of %q", other)
		assert.Equal(t, want.equivalent, Equivalent(known, other), "the equivalence of %q", other)
	}
	assert.False(t, SameAddress("postgres://a@db.example", "postgres://b@db.example"), "each role has its own database")
}

func TestChoiceAmongHostsCanSelectADatabase(t *testing.T) {
	const oneHost, twoHosts = "postgres://team@a/loopx", "postgres://team@a:5432,b:5432/loopx"
	const primary = "?target_session_attrs=read-write"

	assert.False(t, Equivalent(twoHosts, twoHosts+primary))
	assert.False(t, SameRoute(twoHosts, twoHosts+primary))
	assert.False(t, Equivalent(twoHosts, twoHosts+"?target_session_attrs=any"))
	assert.False(t, Equivalent(twoHosts, twoHosts+"?target_session_attrs=primary"))
	assert.True(t, Equivalent(twoHosts, twoHosts+"?connect_timeout=3"))
	assert.True(t, Equivalent(oneHost, oneHost+primary))
}
