package decisions

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestMain(m *testing.M) { os.Exit(fixture.Main(m)) }
