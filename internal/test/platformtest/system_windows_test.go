//go:build faultinject

package platformtest

import (
	"errors"
	"os"
	"os/user"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// lockAsLoopX calls LockFile on the first byte, as msvcrt.locking does.
func lockAsLoopX(t *testing.T, path string) (file *os.File, granted bool) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(t, err)
	info, err := file.Stat()
	require.NoError(t, err)
	if info.Size() == 0 {
		_, err = file.WriteString("0")
		require.NoError(t, err)
	}
	ok, _, _ := windows.NewLazySystemDLL("kernel32.dll").NewProc("LockFile").Call(file.Fd(), 0, 0, 1, 0)
	return file, ok != 0
}

func TestPlatformRenameWaitsForAReader(t *testing.T) {
	t.Parallel()
	g := journalGoal(t, "g")
	reader, err := os.Open(g.journal()) // without FILE_SHARE_DELETE, like most programs
	require.NoError(t, err)
	g.expect(g.exec(g.preview(g.cutover()...)...), 7, "file_in_use")
	g.requireLiveOn("file")
	journal := g.journal()
	time.AfterFunc(50*time.Millisecond, func() { _ = reader.Close() })
	require.NoError(t, system.Rename(journal, journal+".moved"))
	if err := system.RenameNoReplace(journal+".moved", g.registry()); !errors.Is(err, syscall.ERROR_ALREADY_EXISTS) {
		t.Errorf("renaming onto a file: %v", err)
	}
}

func TestPlatformKnowsUserAndMachine(t *testing.T) {
	t.Parallel()
	me, err := user.Current()
	require.NoError(t, err)
	g := journalGoal(t, "g")
	g.expect(g.exec(g.argv("grants")...), 0, me.Username, me.Uid)
	if id := system.MachineID(); len(id) != 36 {
		t.Errorf("machine id %q is no GUID", id)
	}
}
