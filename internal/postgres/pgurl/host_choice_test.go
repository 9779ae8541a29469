package pgurl

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyTheChoiceOfHostIsTakenFromAnotherURL(t *testing.T) {
	const one, two = "postgres://agents@a/loopx?", "postgres://agents@a,b/loopx?"
	const strict = "sslmode=verify-full"
	for _, row := range []struct{ base, saved, other, want string }{
		{two, strict, "sslmode=disable&target_session_attrs=primary", strict + "&target_session_attrs=primary"},
		{two, "connect_timeout=3&" + strict, "connect_timeout=30", strict + "&connect_timeout=30"},
		{two, "connect_timeout=3&" + strict, "connect_timeout=3", "connect_timeout=3&" + strict},
		{two, "target_session_attrs=any&" + strict, "", strict},
		{two, "target_session_attrs=any", "connect_timeout=30", "connect_timeout=30"},
		{two, "connect_timeout=45", "sslmode=disable", "connect_timeout=45"},
		{one, "target_session_attrs=read-write", "sslmode=disable", "target_session_attrs=read-write"},
	} {
		got := WithHostChoiceOf(row.base+row.saved, row.base+row.other)
		assert.Equal(t, row.base+row.want, got, "%q with %q", row.saved, row.other)
	}
}
