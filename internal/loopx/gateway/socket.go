package gateway

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// maxSocketPath is the limit of macOS; that of Linux is 107 bytes.
const maxSocketPath = 103

// Supported returns an error on Windows, where Node.js cannot connect to a gateway's Unix socket. Launch works there
// anyway, through a loopback port.
func Supported() error {
	if runtime.GOOS == "windows" {
		return failure.Refuse(failure.KindRefused, "gateway_unsupported", "the gateway service does not run on Windows").
			WithRemedy("use exec without --socket, or WSL")
	}
	return nil
}

// CheckSocketPath refuses a path that no socket can have.
func CheckSocketPath(path string) error {
	if len(path) > maxSocketPath {
		return failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "the socket path %q is longer than %d bytes", path, maxSocketPath).
			WithRemedy("give --socket a shorter path")
	}
	return nil
}

// Listen creates the socket, replacing one that a killed gateway left. Every user can connect to it; Serve gets the
// peer's user id from the kernel.
func Listen(path string) (*net.UnixListener, error) {
	if err := CheckSocketPath(path); err != nil {
		return nil, err
	}
	removeStaleSocket(path)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if errors.Is(err, syscall.EADDRINUSE) && ping(path) == nil {
		return nil, failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "%q is in use by a running gateway", path).
			WithRemedy("let agents use that gateway, or stop it first; a second one needs another --socket")
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "%q is in use by another program or file", path).
			WithRemedy("give --socket another path")
	}
	if err != nil {
		return nil, failure.Refuse(failure.KindRefused, "gateway_socket_unusable", "cannot create the socket: %s", err).
			WithRemedy("give --socket a path in a folder that you can write to")
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

func removeStaleSocket(path string) {
	if info, err := os.Lstat(path); err != nil || !isSocket(fs.FileInfoToDirEntry(info)) {
		return
	}
	if err := ping(path); errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errGatewayExited) {
		_ = os.Remove(path) // if this fails, the hook skips the socket and Listen reports it
	}
}

func isSocket(entry fs.DirEntry) bool {
	return entry.Type() == fs.ModeSocket || runtime.GOOS == "windows" && strings.HasSuffix(entry.Name(), portSuffix)
}

func dial(ctx context.Context, path string) (net.Conn, error) {
	if runtime.GOOS == "windows" {
		return dialLoopback(ctx, path)
	}
	return (&net.Dialer{}).DialContext(ctx, "unix", path)
}

func ping(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := dial(ctx, path)
	if err != nil {
		return err
	}
	return conn.Close()
}

// listSockets lists the sockets at an address, which is a socket or a directory of them.
func listSockets(address string) (paths []string) {
	entries, err := os.ReadDir(address)
	if err != nil {
		return []string{address}
	}
	for _, entry := range entries {
		if isSocket(entry) {
			paths = append(paths, filepath.Join(address, entry.Name()))
		}
	}
	return paths
}

// shortTempDir returns the temporary directory, or /tmp if its name is long. The agents' TMPDIR is about 35 bytes
// longer, and their tools create sockets there, whose paths are limited in length.
func shortTempDir() string {
	const short = 20
	dir := os.TempDir()
	if runtime.GOOS == "windows" || filepath.IsAbs(dir) && (len(dir) <= short || !CanWrite("/tmp")) {
		return dir
	}
	return "/tmp"
}

// execCommandsDir holds the directories of this user's exec commands.
func execCommandsDir() string {
	return filepath.Join(shortTempDir(), "loopx-migrate-"+strconv.Itoa(max(os.Geteuid(), 0)))
}

// Start serves in this process until stop is called. It returns env with the hook added and
// database credentials removed. The caller gives LoopX a TMPDIR with no background process in it.
func Start(ctx context.Context, c Config, env []string) (_ []string, stop func() error, err error) {
	if err := Supported(); err != nil {
		return nil, nil, err
	}
	parent := shortTempDir()
	if len(c.Users) > 0 {
		parent = "/tmp" // other users may have no access to this user's temporary directory
	}
	dir, err := os.MkdirTemp(parent, "loopx-gateway-")
	if err != nil {
		return nil, nil, err
	}
	socket := filepath.Join(dir, "gateway.sock")
	if err := errors.Join(os.Chmod(dir, 0o755), writeIfChanged(filepath.Join(dir, hookName), hook)); err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	listener, err := Listen(socket)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	ctx, cancel := context.WithCancel(login.Detach(ctx))
	served := make(chan error, 1)
	c.checking = true
	go func() { served <- Serve(ctx, listener, c) }()
	return agentEnvironment(env, hookVariables(env, dir, socket)), func() error {
		cancel()
		return errors.Join(<-served, os.RemoveAll(dir))
	}, nil
}
