//go:build faultinject

package platformtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var program = os.Getenv("LM_TEST_PROGRAM")

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "platformtest")
	if err == nil && program == "" {
		program = filepath.Join(dir, "loopx-migrate.exe") // Windows needs the suffix, and no other system minds
		build := exec.Command("go", "build", "-tags", "faultinject", "-o", program, "../../../cmd/loopx-migrate")
		build.Stderr = os.Stderr
		err = build.Run()
	}
	status := 1
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		status = fixture.Main(m)
	}
	_ = system.RemoveAll(dir)
	os.Exit(status)
}

// goal is a disposable Goal and the way to run commands on it.
type goal struct {
	*testing.T
	dir, id string
	env     []string
	wrapper []string // runs the program
	flags   []string // that its cutover needs
}

// tempDir is t.TempDir, whose own removal fails under Wine 8.
func tempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "platformtest")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, system.RemoveAll(dir)) })
	dir, err = filepath.EvalSymlinks(dir)
	require.NoError(t, err)
	return dir
}

func emptyGoal(t *testing.T, id, folder string) goal {
	dir := tempDir(t)
	return goal{T: t, dir: filepath.Join(dir, folder), id: id,
		env: []string{"HOME=" + dir, "USERPROFILE=" + dir, "LOOPX_MIGRATE_TRIAL=1", "PATH=" + pathWithoutLoopX()}}
}

// pathWithoutLoopX keeps the results independent of a LoopX that happens to be installed.
func pathWithoutLoopX() string {
	dirs := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), func(dir string) bool {
		return exists(filepath.Join(dir, "loopx")) || exists(filepath.Join(dir, "loopx.exe"))
	})
	return strings.Join(dirs, string(os.PathListSeparator))
}

// awkward is a folder name that needs quoting in shells and in URLs.
const awkward = "Zoë's 100% #1"

func journalGoal(t *testing.T, folder string) goal {
	return emptyGoal(t, "harbour-crane", folder).from("goal-file-v1")
}

func markdownGoal(t *testing.T, folder string) goal {
	g := emptyGoal(t, "demo-small", folder).from("legacy/small")
	// The fixture's lease has expired, and its lock records are those of LoopX 0.5.
	require.NoError(t, system.RemoveAll(g.path("runtime/goals/demo-small/task-leases")))
	require.NoError(t, os.Remove(g.stateFile()+".lock"))
	g.flags = []string{"--writers-stopped", "--handoff-mode", "hard_lease"}
	return g
}

func (g goal) from(fixture string) goal {
	require.NoError(g.T, os.CopyFS(g.dir, os.DirFS(filepath.Join("../../../testdata/fixtures", fixture))))
	for _, registry := range []string{g.registry(), g.path("runtime/registry.global.json")} {
		if exists(registry) {
			text := strings.ReplaceAll(g.read(registry), "@GOAL@", strings.ReplaceAll(g.dir, `\`, `\\`))
			require.NoError(g.T, os.WriteFile(registry, []byte(text), 0o600))
		}
	}
	return g
}

func (g goal) path(name string) string { return filepath.Join(g.dir, name) }
func (g goal) registry() string        { return g.path("project/.loopx/registry.json") }
func (g goal) stateFile() string       { return g.find("project/*/goals/*/ACTIVE_GOAL_STATE.md") }
func (g goal) journal() string         { return g.find("runtime/authority/file-v0/authority-store-*.json") }

func (g goal) find(pattern string) string {
	g.Helper()
	found, err := filepath.Glob(g.path(pattern))
	if err != nil || len(found) != 1 {
		g.Fatalf("%s matches %v: %v", pattern, found, err)
	}
	return found[0]
}

func (g goal) read(path string) string {
	g.Helper()
	text, err := os.ReadFile(path)
	require.NoError(g.T, err)
	return string(text)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (g goal) with(env ...string) goal {
	g.env = slices.Concat(g.env, env)
	return g
}

// result is how a command ended.
type result struct {
	Reason string `json:"reason_code"`
	Next   struct{ Argv []string }
	Facts  map[string]any
	exit   int
	text   string
}

func (g goal) command(argv ...string) *exec.Cmd {
	argv = slices.Concat(g.wrapper, argv)
	command := exec.CommandContext(g.Context(), argv[0], argv[1:]...)
	command.Env, command.WaitDelay = append(os.Environ(), g.env...), 10*time.Second
	return command
}

func (g goal) start(command *exec.Cmd) (wait func() result) {
	g.Helper()
	var out, complaints bytes.Buffer
	command.Stdout, command.Stderr = &out, &complaints
	require.NoError(g.T, command.Start())
	return func() result {
		_ = command.Wait() // the exit status is in the result
		r := result{exit: command.ProcessState.ExitCode(), text: out.String() + complaints.String()}
		_ = json.Unmarshal(out.Bytes(), &r) // screens and killed commands have none
		return r
	}
}

func (g goal) exec(argv ...string) result { g.Helper(); return g.start(g.command(argv...))() }

func (g goal) argv(words ...string) []string {
	return append([]string{program, "--registry", g.registry(), "--goal-id", g.id}, words...)
}

func (g goal) run(words ...string) result {
	g.Helper()
	return g.exec(g.argv(append([]string{"--output=json"}, words...)...)...)
}

func (g goal) expect(r result, exit int, texts ...string) result {
	g.Helper()
	unwrapped := strings.Join(strings.Fields(r.text), " ")
	if r.exit != exit || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(unwrapped, text) }) {
		g.Fatalf("exit status %d, want %d and %q:\n%s", r.exit, exit, texts, r.text)
	}
	return r
}

// preview returns the command that executes the plan.
func (g goal) preview(words ...string) []string {
	g.Helper()
	return g.expect(g.run(words...), 0, "--execute").Next.Argv
}

func (g goal) previewAndExecute(words ...string) {
	g.Helper()
	g.expect(g.exec(g.preview(words...)...), 0)
}

func (g goal) cutover(more ...string) []string {
	return slices.Concat([]string{"cutover", "--to", "sqlite:", "--max-stall", "10m"}, g.flags, more)
}

// accepting adds the acceptance of those of the holds that a command meets.
func (g goal) accepting(words []string, holds ...string) []string {
	var accepted []string
	refusal := g.run(words...).text
	for _, code := range holds {
		if strings.Contains(refusal, `"`+code+`"`) {
			accepted = append(accepted, "--accept", code)
		}
	}
	if accepted == nil {
		return words
	}
	return slices.Concat(words, accepted, []string{"--owner", "test", "--reason", "expected here"})
}

func (g goal) rollback() []string {
	words := []string{"rollback", "--max-stall", "10m"}
	if g.flags == nil {
		return words
	}
	return g.accepting(words, "legacy_read_only_in_loopx_2_1", "receipts_not_replayable")
}

func (g goal) status(exit int, texts ...string) {
	g.Helper()
	g.expect(g.exec(g.argv("status")...), exit, texts...)
}

func (g goal) requireLiveOn(store string) {
	g.Helper()
	r := g.expect(g.run("status"), 0)
	if authority, _ := r.Facts["authority"].(map[string]any); authority["kind"] != store {
		g.Fatalf("not live on %s:\n%s", store, r.text)
	}
}

// selector is in the name of the file whose first change freezes a Goal and whose second publishes it.
const selector = "provider-"

// counting numbers only the renames and removals of files with this text in their path.
func (g goal) counting(text string) goal {
	return g.with("LM_FAULT_OP=rename,remove", "LM_FAULT_MATCH="+text)
}

// gate holds a command before one of its effects.
type gate struct {
	goal
	file string
}

func (g goal) gate(text string, nth int) gate {
	file := filepath.Join(tempDir(g.T), "gate")
	return gate{g.counting(text).with(fmt.Sprintf("LM_PAUSE=%d:%s", nth, file)), file}
}

func (g gate) open() { require.NoError(g.T, os.WriteFile(g.file, nil, 0o600)) }

// hold starts a command and returns when it is at the gate. finish lets it run to its end.
func (g gate) hold(command *exec.Cmd) (finish func() result) {
	g.Helper()
	wait := g.start(command)
	ended := make(chan result, 1)
	go func() { ended <- wait() }()
	g.waitUntil("the command reaches its gate", func() bool { return exists(g.file+".reached") || len(ended) > 0 })
	if len(ended) > 0 {
		g.Fatalf("the command ended before its gate:\n%s", (<-ended).text)
	}
	return func() result { g.open(); return <-ended }
}

func (g goal) waitUntil(what string, so func() bool) {
	g.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !so(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.Fatalf("timed out waiting until %s", what)
		}
	}
}
