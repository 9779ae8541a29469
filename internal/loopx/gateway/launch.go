package gateway

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Launch is a command to be run with access to shared Goals.
type Launch struct {
	Path      string
	Argv, Env []string
	// Socket is the socket of a running gateway. If it is empty, the command gets its own gateway.
	Socket string
	// Gateway is the command that calls ServeParent. The parent's process id is appended.
	Gateway []string
	// Config configures the command's own gateway. Explicit says that the user gave its server on the command line. A
	// gateway in a separate process writes to standard error instead of calling Config.OnUndo, and is silent if
	// OnUndo is nil.
	Config   Config
	Explicit bool
}

// Exec replaces this process with the command. As with ssh-agent, the gateway is a child that
// watches its parent, so streams, signals, job control and the exit status need no forwarding.
// Only on Windows does it return without an error, with the command's exit status.
func (l Launch) Exec(ctx context.Context) (status int, err error) {
	variables, stop, err := l.connect(ctx)
	if err != nil {
		return 0, err
	}
	if stop != nil {
		defer stop()
	}
	env := agentEnvironment(l.Env, variables)
	removeLocatorsWithoutHook(lookupEnv(env, "TMPDIR"))
	if status, err = execCommand(l.Path, l.Argv, env); err != nil {
		return 0, failure.Refuse(failure.KindUsage, "command_not_executable", "cannot run %q: %s", l.Argv[0], err)
	}
	return status, nil
}

// connect finds or starts a gateway, and returns the environment variables that lead to it. stop is nil unless the
// gateway runs in this process.
func (l Launch) connect(ctx context.Context) (variables []string, stop func(), err error) {
	if l.Socket != "" {
		if err := Supported(); err != nil {
			return nil, nil, err
		}
		if err := ping(l.Socket); err != nil {
			return nil, nil, failure.Refuse(failure.KindUnreachable, "gateway_unreachable", "no gateway answers: %s", err).
				WithRemedy("start the gateway at that socket, or omit --socket so that exec starts its own")
		}
		variables, err = serviceVariables(l.Env, execCommandsDir(), l.Socket)
		return variables, nil, err
	}
	if l.inheritsGateway() {
		return nil, nil, nil
	}
	// Commands with the same settings share LoopX's background process, which takes long to
	// start. It can use any of their gateways, so they may end in any order.
	settings := slices.DeleteFunc(slices.Clone(l.Env), func(entry string) bool {
		return !isCredential(entry) && !strings.HasPrefix(entry, "PG") && !strings.HasPrefix(entry, "HOME=") && !strings.HasPrefix(entry, "TMPDIR=")
	})
	slices.Sort(settings)
	dir, err := prepareHookDir(execCommandsDir(), "", append(settings, l.Config.Server))
	if err != nil {
		return nil, nil, err
	}
	for _, path := range listSockets(dir) {
		// Remove only old sockets: a new one also refuses connections, between its bind and its listen.
		if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > time.Minute {
			removeStaleSocket(path)
		}
	}
	// Socket names sort by age. The hook prefers the oldest gateway, so that only one needs database connections.
	stop, err = l.startGateway(ctx, filepath.Join(dir, strconv.FormatInt(time.Now().Unix(), 36)+rand.Text()[:5]))
	return agentVariables(l.Env, dir, dir), stop, err
}

// inheritsGateway reports whether this process can use the gateway of an enclosing exec or of a service, which has
// the credential.
func (l Launch) inheritsGateway() bool {
	return lookupEnv(l.Env, addressVariable) != "" && !l.Explicit && !slices.ContainsFunc(l.Env, isCredential) && Serves(l.Env)
}

// UnderExec reports whether an environment has the variables of exec or of gateway --print-env. They
// can outlive their gateway, as in a terminal multiplexer.
func UnderExec(env []string) bool {
	return lookupEnv(env, addressVariable) != "" || preloadedHook(env) != ""
}

var preloadPattern = regexp.MustCompile(`--require="((?:[^"\\]|\\.)*hook\.cjs)"`)

func preloadedHook(env []string) string {
	found := preloadPattern.FindStringSubmatch(lookupEnv(env, "NODE_OPTIONS"))
	if found == nil {
		return ""
	}
	return strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(found[1])
}

// Serves reports whether the environment leads to a hook and to a gateway that admits this user. loader.py uses the
// same test to decide whether the installed hook stays inactive.
func Serves(env []string) bool {
	hook := preloadedHook(env)
	if hook == "" || !pathname.Exists(hook) {
		return false
	}
	var settings struct{ Address string }
	text, _ := system.ReadFile(filepath.Join(filepath.Dir(hook), settingsName))
	_ = json.Unmarshal(text, &settings) // without settings the variable names the gateway
	for _, address := range []string{settings.Address, lookupEnv(env, addressVariable)} {
		if address != "" && slices.ContainsFunc(listSockets(address), gatewayAdmitsUser) {
			return true
		}
	}
	return false
}

// gatewayAdmitsUser reports whether the gateway at a socket admits this user. A gateway that is too busy to answer
// counts as admitting.
func gatewayAdmitsUser(socket string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := dial(ctx, socket)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }() // nothing was sent
	_ = conn.SetReadDeadline(time.Now().Add(time.Second))
	greeting, err := bufio.NewReader(conn).ReadString('\n')
	return errors.Is(err, os.ErrDeadlineExceeded) || err == nil && !strings.Contains(greeting, "gateway_user_not_admitted")
}

// ServeParent serves on the socket inherited from Launch.Exec until the parent process ends.
// Until then it reports undone changes on the standard error that it has inherited too.
func ServeParent(ctx context.Context, parent int, c Config) error {
	parentStderr := os.NewFile(4, "standard error of the command")
	c.OnUndo = func(line string) { _, _ = fmt.Fprintln(parentStderr, line) } // on failure, the next command still prints it
	file := os.NewFile(3, "gateway socket")
	inherited, err := net.FileListener(file)
	if err != nil {
		return fmt.Errorf("not started by exec: %w", err)
	}
	listener, is := inherited.(*net.UnixListener)
	if !is {
		return errors.New("not started by exec: the inherited socket is not a Unix socket")
	}
	if err := file.Close(); err != nil {
		return err
	}
	listener.SetUnlinkOnClose(true)
	// Ignore cancellation: a service manager signals all processes at once, and the command may still want to commit.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	go func() {
		defer cancel()
		// A reader of standard error must not have to wait for the calls in progress.
		defer func() { _ = parentStderr.Close() }()
		var touched time.Time
		for ; os.Getppid() == parent && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			removeLocatorsWithoutHook(filepath.Join(filepath.Dir(listener.Addr().String()), "tmp"))
			if time.Since(touched) > time.Hour {
				touched = time.Now()
				touchGatewayFiles(listener.Addr().String(), touched)
			}
		}
	}()
	return Serve(ctx, listener, c)
}

// touchGatewayFiles updates the times of a running gateway's files, so that cleaners of the temporary directory do
// not remove them as old.
func touchGatewayFiles(socket string, now time.Time) {
	dir := filepath.Dir(socket)
	for _, path := range []string{socket, filepath.Join(dir, hookName), filepath.Join(dir, settingsName), filepath.Join(dir, "tmp")} {
		_ = os.Chtimes(path, now, now) // the next exec recreates missing files
	}
}
