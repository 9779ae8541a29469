package backup_test

import (
	"context"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
)

func TestBackupIsNotAwaitedFromATerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	ctx, cancel := context.WithCancel(backup.WithStdio(t.Context(), terminal, io.Discard))
	cancel() // ends the wait if there is one
	if _, err := backup.Open(ctx, backup.Stdio); failure.AsRefusal(err).Reason != "flag_value" {
		t.Errorf("got %v, want flag_value", err)
	}
}
