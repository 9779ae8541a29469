package states_test

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

func TestUnrecognizedErrorOfALocalStoreIsNoDamage(t *testing.T) {
	for _, err := range []error{
		errors.New("something new"),
		&fs.PathError{Op: "open", Path: "/home/ana/store", Err: errors.New("something new")},
		&authority.Error{Kind: authority.KindSQLite, Class: authority.ClassFailed, Detail: "something new"},
	} {
		p := onB.with(func(s *scene) { s.b.Err = err }).locate()

		assert.Regexp(t, "^the store could not be read: [^/]*something new$", p.Describe())
		assert.Equal(t, "[remove the cause of that error] status -> sqlite", words(p.NextSteps()))
		assert.Equal(t, failure.KindUnreachable, p.Exit())
	}
}
