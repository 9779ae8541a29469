//go:build unix

package gateway

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

func writable(dir string) bool { return unix.Access(dir, unix.W_OK) == nil }

// detach keeps the terminal's Ctrl-C and Ctrl-Z from a child.
func detach(child *exec.Cmd) { child.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

func replaceProcess(path string, argv, env []string) error {
	// An ignored signal would stay ignored in the command; a handled one returns to its default.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	return syscall.Exec(path, argv, env)
}

// peerUser asks the kernel for the user id of the process that connected.
func peerUser(conn *net.UnixConn) (uid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { uid, err = socketUser(int(fd)) })
	return uid, errors.Join(closed, err)
}
