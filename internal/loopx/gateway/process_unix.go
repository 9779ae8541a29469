//go:build unix

package gateway

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// CanWrite reports whether this user can create files in a directory.
func CanWrite(dir string) bool { return unix.Access(dir, unix.W_OK) == nil }

func isPrivate(_ string, info fs.FileInfo) bool {
	file, known := system.Of(info)
	return known && file.UID == os.Geteuid() && info.Mode().Perm()&0o022 == 0
}

// startGateway passes a listening socket to a child process, so that the command need not wait for the gateway to start.
func (l Launch) startGateway(_ context.Context, path string) (stop func(), err error) {
	listener, err := Listen(path + ".sock")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, listener.Close()) }()
	file, err := listener.File()
	if err != nil {
		return nil, err
	}
	notices := os.Stderr
	// The descriptor must be open anyway, or the child would mistake one of its own files for it.
	if l.Config.OnUndo == nil {
		unread, unheard, err := os.Pipe()
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		defer unread.Close()
		defer unheard.Close()
		notices = unheard
	}
	child := exec.Command(l.Gateway[0], append(l.Gateway[1:], strconv.Itoa(os.Getpid()))...)
	child.Env, child.ExtraFiles = l.Env, []*os.File{file, notices}
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of reach of the terminal's Ctrl-C and Ctrl-Z
	err = errors.Join(child.Start(), file.Close())
	listener.SetUnlinkOnClose(err != nil)
	return nil, err
}

func execCommand(path string, argv, env []string) (int, error) {
	// An ignored signal would stay ignored in the command; a handled one returns to its default.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	return 0, syscall.Exec(path, argv, env)
}

// peerUser asks the kernel for the user id of the process that connected.
func peerUser(conn net.Conn) (uid int, err error) {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { uid, err = socketUser(int(fd)) })
	return uid, errors.Join(closed, err)
}
