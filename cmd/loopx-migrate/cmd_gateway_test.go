package main

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestThePrintedUnitHasTheEffectiveURL(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	user := l.With("LOOPX_MIGRATE_POSTGRES=postgres://ann:hunter2@/shop", "PGHOST=127.0.0.1", "PGSSLMODE=verify-full")
	got := user.RunCLI("gateway --print-unit --socket=/run/gateway.sock")
	if !strings.Contains(got.Stdout, "postgres://ann@/shop?host=127.0.0.1&sslmode=verify-full") || strings.Contains(got.Stdout, "hunter2") {
		t.Errorf("%s%s", got.Stdout, got.Stderr)
	}
}
