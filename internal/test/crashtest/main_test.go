package crashtest

import (
	"flag"
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

var update = flag.Bool("update", false, "rewrite testdata/crash")

func TestMain(m *testing.M) { os.Exit(e2e.Main(m, e2e.Build)) }
