package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// Conversation is the program on a pseudo-terminal.
type Conversation struct {
	t      testing.TB
	Cmd    *exec.Cmd
	Tty    *os.File
	Read   string
	unread []byte
}

// AtTerminal starts a command of the program on a pseudo-terminal.
func (l ManyGoals) AtTerminal(command string) *Conversation {
	l.T.Helper()
	return StartAtTerminal(l.T, l.With("NO_COLOR=1", "LOOPX_MIGRATE_PROGRESS=none").Command(strings.Fields("loopx-migrate "+command)...))
}

// StartAtTerminal starts any process on a pseudo-terminal.
func StartAtTerminal(t testing.TB, cmd *exec.Cmd) *Conversation {
	t.Helper()
	c := &Conversation{t: t, Cmd: cmd}
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	c.Check(err)
	c.Tty = os.NewFile(uintptr(fd), "ptmx")
	t.Cleanup(func() { c.Check(c.Tty.Close()) })
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	c.Check(errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), c.Tty.SetDeadline(time.Now().Add(3*time.Minute))))
	other, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	c.Check(err)
	settings, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	c.Check(err)
	settings.Lflag |= unix.NOFLSH // or Ctrl-C may discard the answer to it
	c.Check(unix.IoctlSetTermios(fd, unix.TCSETS, settings))
	c.Cmd.Stdin, c.Cmd.Stdout, c.Cmd.Stderr = other, other, other
	c.Cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.Check(errors.Join(c.Cmd.Start(), other.Close()))
	t.Cleanup(func() { _ = c.Cmd.Process.Kill() }) // it has ended unless the test failed
	return c
}

// Check ends the test after an error, and shows the unread output.
func (c *Conversation) Check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%v\n%s", err, c.unread)
	}
}

// TypeAfter waits for a text and then types keys.
func (c *Conversation) TypeAfter(text, keys string) *Conversation {
	c.t.Helper()
	for buffer := make([]byte, 4096); !bytes.Contains(c.unread, []byte(text)); {
		n, err := c.Tty.Read(buffer)
		if c.unread = append(c.unread, buffer[:n]...); err != nil {
			c.t.Fatalf("waiting for %q: %v\n%s", text, err, c.unread)
		}
	}
	before, after, _ := bytes.Cut(c.unread, []byte(text))
	c.Read, c.unread = c.Read+string(before)+text, after
	_, err := c.Tty.WriteString(keys)
	c.Check(err)
	return c
}

// AgreeToEverything answers each question with yes or its default, until the program ends.
func (c *Conversation) AgreeToEverything() clitest.Result {
	buffer := make([]byte, 4096)
	for {
		n, ended := c.Tty.Read(buffer)
		if ended != nil {
			require.NotErrorIs(c.t, ended, os.ErrDeadlineExceeded, c.Read)
			_ = c.Cmd.Wait() // the result has the exit status
			return clitest.NewResult(c.Cmd.Args, c.Cmd.ProcessState.ExitCode(), strings.ReplaceAll(c.Read, "\r", ""), "")
		}
		c.Read += string(buffer[:n])
		if strings.HasSuffix(c.Read, "[y/N] ") {
			c.TypeAfter("", "y\n")
		} else if strings.HasSuffix(c.Read, "] ") {
			c.TypeAfter("", "\n")
		}
	}
}

// ExpectExit waits for a text, and then for the exit status.
func (c *Conversation) ExpectExit(exit int, text string) {
	c.t.Helper()
	c.TypeAfter(text, "")
	if err := c.Cmd.Wait(); c.Cmd.ProcessState.ExitCode() != exit {
		c.t.Fatalf("%v, want exit %d\n%s", err, exit, c.unread)
	}
}
