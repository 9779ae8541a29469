package loopx

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEnvironmentIsBlamedOnlyOnEvidence(t *testing.T) {
	t.Setenv("TMPDIR", "/gone")
	for _, c := range []struct {
		pythonHome string
		err        error
		remedy     string
	}{
		{"/opt/conda", &RunError{Err: errors.New("<no Python frame>")}, "unset PYTHONHOME"},
		{"/opt/conda", &RunError{Unreadable: true, Err: errors.New("KeyError: todos")}, ""},
		{"", &RunError{Err: errors.New("<no Python frame>")}, ""},
		{"", &RunError{Err: syscall.EMFILE}, "raise that limit with ulimit -n"},
		{"", &fs.PathError{Path: "/gone", Err: fs.ErrNotExist}, "create that folder, or unset TMPDIR"},
		{"", &fs.PathError{Path: "/other", Err: fs.ErrNotExist}, ""},
	} {
		t.Setenv("PYTHONHOME", c.pythonHome)
		_, remedy := FindEnvironmentFault(c.err)
		assert.Equal(t, c.remedy, remedy, "%+v", c)
	}
}

func TestLimitOnOpenFilesIsNoFaultOfNode(t *testing.T) {
	assert.True(t, nodeFromQueryError(t.Context(), syscall.EMFILE).wasNotAsked)
	assert.False(t, nodeFromQueryError(t.Context(), syscall.ENOEXEC).wasNotAsked)
}
