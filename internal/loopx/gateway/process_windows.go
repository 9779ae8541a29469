package gateway

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// CanWrite returns false: the hook cannot be installed on Windows.
func CanWrite(string) bool { return false }

// isPrivate relies on the access list that a directory inherits from the user's temporary directory.
func isPrivate(dir string, info fs.FileInfo) bool { return !system.Foreign(dir, info) }

func peerUser(net.Conn) (int, error) { return 0, Supported() }

// startGateway runs the gateway in this process, which lives as long as the command.
func (l Launch) startGateway(ctx context.Context, path string) (stop func(), err error) {
	listener, err := listenLoopback(path + portSuffix)
	if err != nil {
		return nil, err
	}
	return runInBackground(login.Detach(ctx), func(ctx context.Context) {
		defer runInBackground(ctx, func(ctx context.Context) {
			repeatEvery(ctx, 250*time.Millisecond, func() { removeLocatorsWithoutHook(filepath.Join(filepath.Dir(path), "tmp")) })
		})()
		_ = Serve(ctx, listener, l.Config) // the command's calls then say that no gateway answers
	}), nil
}

// execCommand runs the command as a child, because Windows cannot replace a process.
func execCommand(path string, argv, env []string) (status int, err error) {
	// The console sends Ctrl-C to both processes; only the command should react to it.
	signal.Reset(os.Interrupt)
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	child := &exec.Cmd{Path: path, Args: append([]string{path}, argv[1:]...), Env: env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	err = child.Run()
	if ended, is := errors.AsType[*exec.ExitError](err); is {
		return ended.ExitCode(), nil
	}
	return 0, err
}
