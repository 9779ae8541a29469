//go:build interop && linux

package interop

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	goalID = "harbour-crane"
	// patience ends a command that hangs. LoopX itself waits 30 s for a lock, and
	// machines that run tests are slow.
	patience = 3 * time.Minute
	// runMark is in the environment of every process of a test run, daemons included.
	runMark = "LOOPX_MIGRATE_INTEROP_RUN"
)

// installed is what the tests share: the folder of the install script, the LoopX under test, and a private home.
var installed struct{ folder, loopx, home, mark string }

// TestMain prepares the home and ends what LoopX leaves running in the background.
func TestMain(m *testing.M) {
	status := 1
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
	} else {
		status = fixture.Main(m)
	}
	if err := closeSessions(); err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
	}
	endProcesses()
	if installed.home != "" {
		if err := os.RemoveAll(installed.home); err != nil {
			fmt.Fprintln(os.Stderr, "interop:", err)
		}
	}
	os.Exit(status)
}

func prepare() error {
	folder := os.Getenv("LOOPX_MIGRATE_INTEROP")
	if folder == "" {
		folder = filepath.Join("..", "..", "..", ".interop")
	}
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	installed.folder = folder
	if _, err := os.Stat(earlier(packaged)); err != nil {
		return fmt.Errorf("no LoopX is installed; run make interop: %w", err)
	}
	if errChosenLoopX != nil {
		return fmt.Errorf("%s: %w", chosenLoopXVariable, errChosenLoopX)
	}
	installed.loopx = cmp.Or(chosenLoopX, earlier(packaged))
	if installed.home, err = os.MkdirTemp("", "loopx-migrate-interop-"); err != nil {
		return err
	}
	installed.mark = strconv.Itoa(os.Getpid()) + "-" + filepath.Base(installed.home)
	for _, name := range []string{"tmp", "archive-tmp", "empty"} {
		if err := os.Mkdir(filepath.Join(installed.home, name), 0o700); err != nil {
			return err
		}
	}
	bin := filepath.Join(folder, "node", "node_modules", ".bin") + ":" + filepath.Dir(installed.loopx)
	for name, value := range map[string]string{
		runMark: installed.mark, "HOME": installed.home, "PATH": bin + ":" + os.Getenv("PATH"),
		"LOOPX_CONTEXT_DELIVERY": "off", // the tests read the decisions of the imitation of a later release

		"LOOPX_USAGE_PING": "0", "LOOPX_EFFECT_RUNTIME_IDLE_MS": "120000",
		// Compiling LoopX's TypeScript is most of what each new background process costs.
		"NODE_COMPILE_CACHE": filepath.Join(folder, "home", "node-cache"),
		// go build runs in the tests and keeps its caches where they were.
		"GOCACHE": goEnv("GOCACHE"), "GOMODCACHE": goEnv("GOMODCACHE"), "GOFLAGS": os.Getenv("GOFLAGS"),
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

func goEnv(name string) string {
	out, err := exec.Command("go", "env", name).Output()
	if err != nil {
		return os.Getenv(name)
	}
	return strings.TrimSpace(string(out))
}

// endProcesses kills what still runs of this test run.
func endProcesses() {
	for _, process := range processes() {
		if pid, err := strconv.Atoi(filepath.Base(process)); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended meanwhile
		}
	}
}

// processes are the folders in /proc of what this test run has started: the mark in a process's environment says that
// it is ours.
func processes() (folders []string) {
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil || installed.mark == "" {
		return nil
	}
	for _, folder := range all {
		text, err := os.ReadFile(filepath.Join(folder, "environ"))
		if err == nil && bytes.Contains(text, []byte(runMark+"="+installed.mark+"\x00")) && filepath.Base(folder) != strconv.Itoa(os.Getpid()) {
			folders = append(folders, folder)
		}
	}
	return folders
}

// goal is a copy of one of LoopX's Goals, and both programs at work on it.
type goal struct {
	t    testing.TB
	root string // project and runtime stand in it
	hash string // SHA-256 of the Goal's id
}

func newGoal(t testing.TB, name string) goal {
	return goal{t, fixture.Copy(t, name), fixture.SHA256([]byte(goalID))}
}

func (g goal) runtime() string  { return filepath.Join(g.root, "runtime") }
func (g goal) registry() string { return filepath.Join(g.root, "project", ".loopx", "registry.json") }
func (g goal) journal() string {
	return filepath.Join(g.runtime(), "authority", "file-v0", "authority-store-"+g.hash[:16]+".json")
}
func (g goal) database() string {
	return filepath.Join(g.runtime(), "authority", "sqlite-v0", "authority-"+g.hash+".sqlite")
}
func (g goal) selector() string {
	return filepath.Join(g.runtime(), "authority", "provider-"+g.hash+".json")
}
func (g goal) maintenance() string {
	return filepath.Join(g.runtime(), "authority-transition", "file-v0", "shadow-management-"+g.hash[:16], "maintenance.ts-effect.lock")
}

// loopxArgv is a command line of LoopX for the Goal.
func (g goal) loopxArgv(words ...string) []string {
	return append([]string{installed.loopx, "--registry", g.registry(), "--runtime-root", g.runtime(), "--format", "json"}, words...)
}

// loopx runs a verb that takes --goal-id: two words, then its flags.
func (g goal) loopx(group, verb string, flags ...string) clitest.Result {
	g.t.Helper()
	words := append([]string{group, verb, "--goal-id", goalID}, flags...)
	return runLoopX(g.t, g.loopxArgv(words...))
}

func (g goal) list() clitest.Result { g.t.Helper(); return g.loopx("todo", "list") }

func (g goal) receipt(operation string) clitest.Result {
	g.t.Helper()
	return g.loopx("todo", "receipt", "--operation-id", operation)
}

// addArgv adds a Todo whose text follows from the operation, so that it can be repeated.
func (g goal) addArgv(operation string) []string {
	return g.loopxArgv("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P2] Work for "+operation,
		"--task-class", "advancement_task", "--operation-id", operation)
}

func (g goal) add(operation string) clitest.Result {
	g.t.Helper()
	return runLoopX(g.t, g.addArgv(operation))
}

// acquire takes the lease of a Todo under a key of the same name.
func (g goal) acquire(todo string) clitest.Result {
	g.t.Helper()
	return g.loopx("task-lease", "acquire", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key-of-"+todo,
		"--ttl-seconds", "600", "--write-scope", "interop/"+todo+"/**")
}

func (g goal) lease(verb, todo, version string) clitest.Result {
	g.t.Helper()
	return g.loopx("task-lease", verb, "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "key-of-"+todo, "--expected-version", version)
}

// compileCache spares a new background process in an emptied environment the compilation of LoopX.
func compileCache() string { return "NODE_COMPILE_CACHE=" + os.Getenv("NODE_COMPILE_CACHE") }
