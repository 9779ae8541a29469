package diagnosis_test

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

type serverError string

func (e serverError) Error() string    { return string(e) }
func (e serverError) SQLState() string { return string(e) }

type sqliteError int

func (e sqliteError) Error() string { return "sqlite" }
func (e sqliteError) Code() int     { return int(e) }

func TestDescribeNamesTheCauseAndNoPath(t *testing.T) {
	for _, c := range []struct {
		kind authority.Kind
		err  error
		want string
	}{
		{authority.KindPostgreSQL, serverError("28P01"), "password"},
		{authority.KindPostgreSQL, serverError("3D000"), "no such database"},
		{authority.KindPostgreSQL, serverError("XX000"), "the store's sentence"},
		{authority.KindPostgreSQL, errors.Join(syscall.ECONNREFUSED, errors.New("again")), "unreachable: " + syscall.ECONNREFUSED.Error()},
		{authority.KindSQLite, sqliteError(5), "locked"},
		{authority.KindSQLite, sqliteError(26), "damaged"},
		{authority.KindFile, &fs.PathError{Op: "open", Path: "/home/ann/journal", Err: fs.ErrPermission}, "no permission for the journal"},
		{authority.KindFile, &fs.PathError{Op: "read", Path: "/home/ann/journal", Err: syscall.EIO}, syscall.EIO.Error()},
		{authority.KindFile, nil, "the store's sentence"},
	} {
		err := fmt.Errorf("copy: %w", &authority.Error{Kind: c.kind, Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable, Detail: "the store's sentence", Err: c.err})
		if got := diagnosis.Describe(err); !strings.Contains(got, c.want) || strings.Contains(got, "/home") || strings.Contains(got, "\n") {
			t.Errorf("%v: %q, want %q", c.err, got, c.want)
		}
	}
}
