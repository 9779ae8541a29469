package main

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestManPageHasCommandsAndTheirFlags(t *testing.T) {
	t.Parallel()
	e2e.Run(t, "man").Want(t, 0, ".TH", "cutover", "max-stall").WantAbsent(t, "probe-writer")
}
