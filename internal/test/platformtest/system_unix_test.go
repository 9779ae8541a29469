//go:build faultinject && unix

package platformtest

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

func lockAsLoopX(t *testing.T, path string) (file *os.File, granted bool) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(t, err)
	return file, syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
}

func TestPlatformStatusNamesAStoppedCommand(t *testing.T) {
	t.Parallel()
	g := journalGoal(t, "g")
	stall := g.gate(selector, 2)
	command := stall.command(g.preview(g.cutover()...)...)
	finish := stall.hold(command)
	require.NoError(t, command.Process.Signal(syscall.SIGSTOP))
	g.waitUntil("it is stopped", func() bool { return system.Stopped(command.Process.Pid) })
	g.status(6, "is stopped", fmt.Sprint("kill -CONT ", command.Process.Pid))
	require.NoError(t, command.Process.Signal(syscall.SIGCONT))
	g.expect(finish(), 0)
}
