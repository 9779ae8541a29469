package loopx

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

//go:embed fork_server.py
var forkServerScript string

// forkServer is a Python process that forks for each LoopX command. This skips the imports, which take most of a
// command's time.
type forkServer struct {
	requests *net.UnixConn
	stop     func() // ends the server, but not running commands

	mu      sync.Mutex
	imports []string // the modules to import with the next request
}

// startForkServer starts a forkServer. python is the interpreter, its options and LoopX's script.
func (s *Session) startForkServer(python, preload []string) (*forkServer, error) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "requests"), os.NewFile(uintptr(pair[1]), "requests")
	defer closeAll(ours, theirs)
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	script := len(python) - 1
	// The last arguments only mark the process and its forks for findSessionProcesses.
	cmd := s.newCommand(ctx, slices.Concat(python[:script], []string{"-c", forkServerScript, python[script], "--info", s.home}))
	cmd.ExtraFiles = []*os.File{theirs}
	if err := cmd.Start(); err != nil {
		cancel()
		return nil, errors.Join(err, conn.Close())
	}
	return &forkServer{requests: conn.(*net.UnixConn), imports: slices.Clone(preload), stop: sync.OnceFunc(func() {
		cancel()
		_, _ = cmd.Wait(), conn.Close() // it was killed, and holds nothing
	})}, nil
}

// run runs a command until it or ctx ends. If it reports false, LoopX was not started. With a nil env, the
// command has the server's environment.
func (f *forkServer) run(ctx context.Context, folder string, env, args []string, out *output) (started bool) {
	pipes, err := f.sendRequest(folder, env, args)
	if err != nil {
		return false
	}
	defer closeAll(pipes...)
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(&out.stdout, pipes[0]) })
	copying.Go(func() { _, _ = io.Copy(&out.stderr, pipes[1]) })

	report := struct {
		PID     int      `json:"pid"`
		Exit    int      `json:"exit"`
		Imports []string `json:"imports"`
	}{Exit: -1}
	reports := json.NewDecoder(pipes[2])
	await := func(interrupt func()) {
		defer context.AfterFunc(ctx, interrupt)()
		_ = reports.Decode(&report) // a process that was killed reports nothing
	}
	await(f.stop)
	if pid := report.PID; pid != 0 {
		await(func() { _ = syscall.Kill(-pid, syscall.SIGKILL) })
	}
	for _, pipe := range pipes {
		_ = pipe.SetReadDeadline(time.Now().Add(outputGrace)) // it fails only for a pipe that is closed
	}
	copying.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.imports = append(f.imports, report.Imports...)
	if report.PID == 0 {
		return false
	}
	out.exit = report.Exit
	return true
}

// sendRequest asks the server to run a command. It returns the pipes of the command's standard output, standard error
// and report.
func (f *forkServer) sendRequest(folder string, env, args []string) (pipes []*os.File, err error) {
	var descriptors []int
	for range 3 {
		read, write, err := os.Pipe()
		if err != nil {
			closeAll(pipes...)
			return nil, err
		}
		defer closeAll(write)
		pipes, descriptors = append(pipes, read), append(descriptors, int(write.Fd()))
	}
	f.mu.Lock()
	const mostImports = 1500 // a request has to fit into the socket's buffer
	imports := f.imports[:min(len(f.imports), mostImports)]
	f.imports = f.imports[len(imports):]
	f.mu.Unlock()
	variables := []byte(strings.Join(env, "\x00")) // as bytes, because they need not be UTF-8
	text, err := json.Marshal(map[string]any{"folder": folder, "env": variables, "args": args, "imports": imports})
	if err == nil {
		_, _, err = f.requests.WriteMsgUnix(text, syscall.UnixRights(descriptors...), nil)
	}
	if err != nil {
		closeAll(pipes...)
		return nil, err
	}
	return pipes, nil
}

func closeAll(files ...*os.File) {
	for _, file := range files {
		_ = file.Close() // nothing that was written through it is buffered
	}
}
