package filestore_test

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// child, where it is set, is what this binary does in place of testing: a process
// that a fault may break.
var child func()

func TestMain(m *testing.M) {
	if child != nil {
		child()
	}
	code := fixture.Main(m)
	if journals.dir != "" {
		os.RemoveAll(journals.dir) //nolint:errcheck // a temporary folder
	}
	os.Exit(code)
}
