package e2e

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
)

func TestMain(m *testing.M) {
	nokvtest.Child()
	os.Exit(Main(m, Build))
}
