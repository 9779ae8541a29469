package loopx

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	shutdownGrace = 3 * time.Second
	compileCache  = "NODE_COMPILE_CACHE"
)

// RuntimeKey returns a key that is equal for projects that can share one background process. The key includes
// Node.js: LoopX ignores which Node.js a running process uses, but a check must use the project's.
func (i *Installation) RuntimeKey(ctx context.Context, p Program, as *system.Account) string {
	node := i.Node(ctx)
	key := []string{p.launcher, p.Path, string(p.Release), node.Path, node.behindShim, node.Version, fmt.Sprint(cmp.Or(as, p.as))}
	if p.python != nil {
		key = append(key, p.python.Command...)
	} else if !p.entryPoint { // a wrapper may start a different LoopX in each project
		key = append(key, i.project)
	}
	return strings.Join(key, "\x00")
}

// BorrowCompileCache gives Node.js the cache that LoopX keeps for the agents' background process.
// Compiling LoopX's TypeScript is two thirds of a start. Node.js validates each entry against its source.
func (s *Session) BorrowCompileCache() {
	agents := RuntimeOf(s.as)
	cache := filepath.Join(agents.dir, "compile-cache")
	// The cache holds code, so it must be private.
	if getenv(s.Env, compileCache) == "" && filepath.IsAbs(cache) && isPrivateTo(agents.uid, agents.dir) && isPrivateTo(agents.uid, cache) {
		s.Env = append(s.Env, compileCache+"="+cache)
	}
}

func isPrivateTo(uid int, dir string) bool {
	info, err := os.Lstat(dir)
	if err != nil {
		return false
	}
	file, known := system.Of(info)
	return known && file.UID == uid && info.IsDir() && info.Mode().Perm()&0o077 == 0
}

// startScript sends an empty request for a listing, which LoopX refuses after it has loaded the code that reads stores.
const startScript = `from loopx.control_plane.effect_runtime import effect_runtime_request
effect_runtime_request("coordination.local_authority.todo_list", {})`

// StartRuntime has LoopX start its background process. LoopX has no command for that, and any other command
// first imports four times as much Python. A failure only leaves the start to the next command.
func (s *Session) StartRuntime(ctx context.Context, p Program) {
	if s.forks != nil && s.forks.run(ctx, s.workDir, nil, []string{"-c", startScript}, &output{}) {
		return
	}
	interpreter := interpreterOf(readFirstBytes(p.Path))
	if interpreter == "" {
		return
	}
	apart := s.AsTyped()
	apart.command, apart.needsCleanShutdown = []string{interpreter}, &atomic.Bool{} // its failure needs no clean shutdown
	if p.python != nil && p.python.Env["PATH"] != "" {                              // a version manager's shim may choose Node.js
		apart.Env = append(slices.Clone(s.Env), "PATH="+p.python.Env["PATH"])
	}
	// -E and -P import nothing from the project's folder or PYTHONPATH, which LoopX's script may ignore too. The last
	// arguments only mark the process for findSessionProcesses.
	_, _ = apart.run(ctx, "-E", "-P", "-B", "-c", startScript, "--info", s.home)
}

// locator is the file in which LoopX's background process says where it listens.
type locator struct {
	PID   int    `json:"pid"`
	Port  int    `json:"port"`
	Token string `json:"token"`
}

const locatorPattern = "runtime-*.json"

func readLocator(path string) (l locator, isValid bool) {
	text, err := system.ReadFile(path)
	isValid = err == nil && json.Unmarshal(text, &l) == nil && l.PID > 0
	return l, isValid
}

// stopRuntimes ends the background processes that LoopX started for the session. They are out of reach of a signal to
// a command's process group. An idle process holds no locks and is killed, because a clean shutdown takes 0.2 s to
// write a compile cache.
func (s *Session) stopRuntimes() error {
	locators := pathname.Glob(s.home, "loopx-effect-runtime-*/"+locatorPattern)
	pids := findSessionProcesses(s.Dir)
	if len(locators) == 0 || len(pids) > 0 && !s.needsCleanShutdown.Load() {
		return kill(pids)
	}
	for _, path := range locators {
		l, isValid := readLocator(path)
		if !isValid {
			continue // it has ended meanwhile
		}
		if l.shutdown() == nil { // it finishes its requests first, and so gives locks back
			awaitExit(l.PID)
		}
	}
	return kill(findSessionProcesses(s.Dir)) // kill any process that hangs
}

func kill(pids []int) (failed error) {
	for _, pid := range pids {
		process, err := os.FindProcess(pid)
		if err != nil {
			continue
		}
		if err := errors.Join(process.Kill(), process.Release()); err != nil && !errors.Is(err, os.ErrProcessDone) {
			failed = errors.Join(failed, fmt.Errorf("end LoopX's background process %d: %w", pid, err))
		}
		awaitExit(pid)
	}
	return failed
}

func (l locator) shutdown() (err error) {
	dialer := net.Dialer{Timeout: shutdownGrace}
	conn, err := dialer.DialContext(context.Background(), "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(l.Port)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if err := conn.SetDeadline(time.Now().Add(shutdownGrace)); err != nil {
		return err
	}
	if err := json.NewEncoder(conn).Encode(map[string]any{"schema_version": "loopx_effect_runtime_request_v0", "token": l.Token,
		"request_id": "loopx-migrate", "method": "runtime.shutdown", "params": struct{}{}}); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}

// findSessionProcesses returns the processes whose arguments name a locator or a registry in that folder. The
// registry finds a process that was forked but has not yet become Node.js, and so still has its parent's arguments.
// Without /proc it finds none, and LoopX's idle limit ends them.
func findSessionProcesses(folder string) (pids []int) {
	below := "\x00" + folder + string(filepath.Separator)
	for _, dir := range pathname.Glob("/proc", "[0-9]*") {
		args, err := system.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil || !bytes.Contains(args, []byte("--info"+below)) && !bytes.Contains(args, []byte("--registry"+below)) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// awaitExit waits for a process to end. It polls, because the process is not a child of this one.
func awaitExit(pid int) {
	for end := time.Now().Add(shutdownGrace); !hasExited(pid) && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}

// hasExited is also true of a zombie, which nobody may ever reap in a container.
func hasExited(pid int) bool {
	stat, _ := system.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // only Linux has it
	return !system.Alive(pid) || bytes.Contains(stat, []byte(") Z "))
}
