//go:build faultinject

package platformtest

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// Without /proc/locks the program takes the path that it takes on macOS.
func TestPlatformWithoutTheListOfLocks(t *testing.T) {
	t.Parallel()
	g := journalGoal(t, "g")
	g.wrapper = []string{"unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind /dev/null /proc/locks && exec "$@"`, "sh"}
	findsUsers(g)
}

// runInTerminal runs a command in an interactive bash on a terminal of its own.
func runInTerminal(g goal, argv []string) (terminal *os.File, hangUp func()) {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require.NoError(g.T, err)
	require.NoError(g.T, unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(master, unix.TIOCGPTN)
	require.NoError(g.T, err)
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(g.T, err)
	shell := g.command("env", "--default-signal", "bash", "--norc", "--noediting", "-i")
	shell.Stdin, shell.Stdout, shell.Stderr = slave, slave, slave
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(g.T, shell.Start())
	require.NoError(g.T, slave.Close())
	terminal = os.NewFile(uintptr(master), "terminal")
	require.NoError(g.T, terminal.SetDeadline(time.Now().Add(2*time.Minute)))
	argv = slices.DeleteFunc(argv, func(word string) bool { return word == "--output=json" })
	_, err = terminal.WriteString(cmdline.Shell(argv) + "; echo status=$?\n")
	require.NoError(g.T, err)
	return terminal, func() {
		require.NoError(g.T, terminal.Close())
		_ = shell.Wait() // SIGHUP ends it
	}
}

func TestPlatformClosedTerminalLeavesTheGoalLive(t *testing.T) {
	t.Parallel()
	for i := range fixture.Scale(4, 50) {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			g := sources[[]string{"legacy", "file"}[i/4%2]](t, "g")
			words := g.cutover()
			if i/2%2 == 1 {
				g.previewAndExecute(words...)
				words = g.rollback()
			}
			stall := g.gate(selector, 1+i%2)
			_, hangUp := runInTerminal(stall.goal, g.preview(words...))
			g.waitUntil("the stall begins", func() bool { return exists(stall.file + ".reached") })
			running, _ := g.run("status").Facts["running"].(map[string]any)
			pid, found := running["process"].(float64)
			if !found {
				t.Fatal("status names no process")
			}
			process, err := os.FindProcess(int(pid))
			require.NoError(t, err)
			hangUp()
			stall.open()
			g.waitUntil("the command has ended", func() bool {
				_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", process.Pid))
				return err != nil || process.Signal(syscall.SIGHUP) != nil // no number of them may kill
			})
			if r := g.exec(g.argv("status")...); !strings.HasPrefix(r.text, "LIVE") {
				t.Error(r.text)
			}
		})
	}
}

func TestPlatformCtrlZDoesNotSuspendTheStall(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t, "g")
	stall := g.gate(selector, 1)
	terminal, hangUp := runInTerminal(stall.goal, g.preview(g.cutover()...))
	defer hangUp()
	g.waitUntil("the stall begins", func() bool { return exists(stall.file + ".reached") })
	_, err := terminal.WriteString("\x1a")
	require.NoError(t, err)
	lines := bufio.NewScanner(terminal)
	await := func(text string) {
		for !strings.Contains(lines.Text(), text) {
			if !lines.Scan() || strings.Contains(lines.Text(), "Stopped") {
				t.Fatalf("got %q, want %q", lines.Text(), text)
			}
		}
	}
	await("Ctrl-Z is ignored")
	stall.open()
	await("status=0")
	g.requireLiveOn("sqlite")
}
