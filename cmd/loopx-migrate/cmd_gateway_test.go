package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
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

func TestThePrintedUnitOfAServiceNamesThisShellsLoopX(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "loopx.exe")
	require.NoError(t, fixture.WriteExecutable(program, []byte("#!/bin/sh\necho loopx 2.1.1\n"), 0o700))
	user := e2e.NewManyGoals(t, 1).With("LOOPX_MIGRATE_LOOPX=" + program)

	got := user.RunCLI("gateway --print-unit --socket=/run/gateway.sock --listen=127.0.0.1:7420")

	require.Contains(t, got.Stdout, "--loopx="+program, got.Stderr)
}
