package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestScripts(t *testing.T) {
	fixture.SkipIfShort(t)
	runScripts(t, "testdata/script")
}

func TestScripts_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	runScripts(t, "testdata/script/slow")
}

// runScripts runs the scripts of a folder. $ME is the principal that runs them, $MYUID its user
// id. Their commands beside testscript's own:
//
//	goal FIXTURE     a fresh copy of a Goal; $GOAL is its folder, $FILE the identity of its file store
//	exits N CMD...   run a program and demand its exit status
//	loopx-migrate    run this program inside the test, ten times as fast as exec loopx-migrate: not for
//	                 lines with relative paths, which would start from the test's folder
//	answers N ARGS   the same, and demand its exit status
//	paste N          run the line that the last command printed to be run next
//	again N FILE     run the line that was printed into a file
//	head FILE        let the Goal's journal hold one transaction, with that head
//	spoil NAME       change a byte of a document of this tool
//	shown            turn the last output into what does not differ from run to run
//	tree save|same   remember $GOAL, or demand that not one byte of it changed
//	readonly         mount $GOAL read-only, or skip when that is not permitted
func runScripts(t *testing.T, folder string) {
	testscript.Run(t, testscript.Params{
		Dir: folder, UpdateScripts: *update, RequireExplicitExec: true, ContinueOnError: *update,
		Condition: func(name string) (bool, error) {
			if name != "mount" {
				return false, errors.New("unknown condition " + name)
			}
			dir := t.TempDir()
			return exec.Command("mount", "--bind", dir, dir).Run() == nil && exec.Command("umount", dir).Run() == nil, nil
		},
		Setup: func(env *testscript.Env) error {
			env.Setenv("TMPDIR", env.WorkDir)
			env.Setenv("LOOPX_MIGRATE_PROGRESS", "none") // a busy machine would add lines to the compared screens
			env.Values["trees"] = map[string]fixture.Tree{}
			env.Setenv("ME", manifest.Principal())
			env.Setenv("MYUID", strconv.Itoa(os.Geteuid()))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"goal":    func(ts *testscript.TestScript, _ bool, args []string) { scriptGoal(t, ts, args[0]) },
			"exits":   scriptExits,
			"answers": scriptAnswers,
			"loopx-migrate": func(ts *testscript.TestScript, negated bool, args []string) {
				if exit := inScript(ts, args); (exit == 0) == negated {
					ts.Fatalf("exit status %d", exit)
				}
			},
			"paste":    func(ts *testscript.TestScript, _ bool, args []string) { scriptPaste(ts, "stdout", args[0]) },
			"again":    func(ts *testscript.TestScript, _ bool, args []string) { scriptPaste(ts, args[1], args[0]) },
			"spoil":    scriptSpoil,
			"head":     scriptHead,
			"shown":    scriptShown,
			"readonly": func(ts *testscript.TestScript, _ bool, _ []string) { scriptReadonly(ts) },
			"tree": func(ts *testscript.TestScript, _ bool, args []string) {
				goal := ts.Getenv("GOAL")
				trees := ts.Value("trees").(map[string]fixture.Tree)
				now := fixture.TreeHash(t, goal)
				if args[0] == "save" {
					trees[goal] = now
				} else if diff := trees[goal].Diff(now); len(diff) > 0 {
					ts.Fatalf("the folder changed:\n%s", strings.Join(diff, "\n"))
				}
			},
		},
	})
}

func scriptGoal(t *testing.T, ts *testscript.TestScript, name string) {
	copyOf := fixture.Copy
	name, short := strings.CutSuffix(name, ":short")
	if short {
		copyOf = fixture.ShortCopy
	}
	dir := copyOf(t, name)
	ts.Setenv("GOAL", dir)
	ts.Setenv("LOOPX_MIGRATE_RUNTIME_ROOT", filepath.Join(dir, "runtime"))
	ts.Setenv("LOOPX_MIGRATE_GOAL_ID", "harbour-crane")
	identity, err := os.ReadFile(filepath.Join(dir, "runtime", "authority", "file-v0", "store-identity"))
	ts.Check(err)
	ts.Setenv("FILE", strings.TrimSpace(string(identity)))
}

func scriptExits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	demandStatus(ts, want, ts.Exec(args[1], args[2:]...))
	leadsOn(ts, ts.ReadFile("stderr"))
}

func scriptAnswers(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if exit := inScript(ts, args[1:]); exit != want {
		ts.Fatalf("exit status %d, want %d", exit, want)
	}
	leadsOn(ts, fmt.Sprint(ts.Stderr()))
}

// refusalCode matches the first line of an error.
var refusalCode = regexp.MustCompile(`(?m)^\S.*: .* \(([a-z0-9_]+)\)\.$`)

// leadsOn demands of what a refusal printed that its next commands run.
func leadsOn(ts *testscript.TestScript, said string) {
	if refusalCode.MatchString(said) {
		nextRuns(ts, said)
	}
}

// inScript runs a command line of this program as a process with the script's variables would, in
// a tenth of the time.
func inScript(ts *testscript.TestScript, args []string) (exit int) {
	variables := map[string]string{config.Variable("config"): config.Off}
	for _, flag := range globalFlags() {
		name := config.Variable(flag.Names()[0])
		variables[name] = ts.Getenv(name)
	}
	e := newEnv("loopx-migrate", ts.Stdout(), ts.Stderr())
	e.getenv = func(name string) string { return variables[name] }
	return e.runAndCheckAnswer(context.Background(), args)
}

var commandOnItsOwnLine = regexp.MustCompile(`(?m)^  \S*loopx-migrate .*$`)

// nextCommands returns the commands at the end of a screen, without their labels.
func nextCommands(screen string) []string {
	return commandOnItsOwnLine.FindAllString(screen[strings.LastIndex(screen, "\n\n")+1:], -1)
}

// nextRuns runs each command that a refusal printed. Its prerequisite is not met, so it may be refused too. But the
// program must answer, and neither reject the command line nor fail unexpectedly.
func nextRuns(ts *testscript.TestScript, said string) {
	// The script's Goal must stay as it is, and there is no terminal, so only previews run.
	asPreview := strings.NewReplacer(" --yes", "", " --confirm", "")
	for _, printed := range nextCommands(said) {
		next := asPreview.Replace(e2e.FilledIn(printed))
		shell := exec.Command("sh", "-c", next)
		shell.Dir = ts.MkAbs(".")
		for _, name := range []string{"PATH", "HOME", "TMPDIR"} {
			shell.Env = append(shell.Env, name+"="+ts.Getenv(name))
		}
		for _, flag := range globalFlags() {
			if name := config.Variable(flag.Names()[0]); ts.Getenv(name) != "" {
				shell.Env = append(shell.Env, name+"="+ts.Getenv(name))
			}
		}
		out, err := shell.CombinedOutput()
		kind := failure.Kind(shell.ProcessState.ExitCode())
		isRefusal := failure.KindRefused <= kind && kind <= failure.KindUnreachable
		if err != nil && !isRefusal {
			ts.Fatalf("%s ends with %v\n%s", next, err, out)
		}
	}
}

func demandStatus(ts *testscript.TestScript, want int, err error) {
	got := 0
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		got = exit.ExitCode()
	case err != nil:
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit status %d, want %d", got, want)
	}
}

// scriptPaste gives the printed line to a shell, as an operator would.
func scriptPaste(ts *testscript.TestScript, printed, exit string) {
	next := strings.Join(nextCommands(ts.ReadFile(printed)), "\n")
	if next == "" {
		ts.Fatalf("%s holds no line to run next", printed)
	}
	want, err := strconv.Atoi(exit)
	ts.Check(err)
	demandStatus(ts, want, ts.Exec("sh", "-c", strings.TrimSpace(e2e.FilledIn(next))))
}

func scriptHead(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(replaceJournalWithHead(ts.Getenv("GOAL"), []byte(ts.ReadFile(args[0]))))
}

func replaceJournalWithHead(goal string, text []byte) error {
	dir := filepath.Join(goal, "runtime", "authority", "file-v0")
	var head any
	if err := errors.Join(os.Remove(filepath.Join(dir, fixture.JournalName("harbour-crane"))), json.Unmarshal(text, &head)); err != nil {
		return err
	}
	s, err := filestore.Open(filestore.Options{Dir: dir, GoalID: "harbour-crane"})
	if err != nil {
		return err
	}
	_, err = s.Commit(context.Background(), authority.CommitRequest{OperationID: "seed", Events: []byte("[]"), Projection: fixture.Canonical(head), Receipts: []byte("[]")})
	return errors.Join(err, s.Close())
}

func scriptSpoil(ts *testscript.TestScript, _ bool, args []string) {
	paths, err := filepath.Glob(filepath.Join(ts.Getenv("GOAL"), "runtime", "authority-transition", "loopx-migrate", "*", args[0]))
	ts.Check(err)
	if len(paths) != 1 {
		ts.Fatalf("%d documents %s", len(paths), args[0])
	}
	text, err := os.ReadFile(paths[0])
	ts.Check(err)
	text[len(text)/2] ^= 1
	ts.Check(os.WriteFile(paths[0], text, 0o600))
}

func scriptShown(ts *testscript.TestScript, _ bool, _ []string) {
	path := ts.MkAbs(".shown")
	text := ts.ReadFile("stdout") + ts.ReadFile("stderr")
	if goal := ts.Getenv("GOAL"); goal != "" {
		text = strings.ReplaceAll(text, goal, "$GOAL")
	}
	ts.Check(os.WriteFile(path, []byte(text), 0o600))
	ts.Check(ts.Exec("normal", path))
}

func scriptReadonly(ts *testscript.TestScript) {
	goal := ts.Getenv("GOAL")
	if out, err := exec.Command("mount", "--bind", goal, goal).CombinedOutput(); err != nil {
		ts.Fatalf("mount: %s", out)
	}
	ts.Defer(func() { _ = exec.Command("umount", goal).Run() })
	out, err := exec.Command("mount", "-o", "remount,ro,bind", goal).CombinedOutput()
	if err != nil {
		ts.Fatalf("remount: %s", out)
	}
}

// logicalDigest of goal-file-v0 and goal-file-v1, which hold the same history: the
// one digest that goldens keep.
const logicalDigest = "cd2075b0a250924959e81297aa4efe078e0599505b12121a9bc359e6ea1e9a29"

// changing is what differs from run to run, and what stands for it in goldens.
var changing = []struct {
	from *regexp.Regexp
	to   string
}{
	{regexp.MustCompile(`(?s)\nLocal programs\n.*?\n\n`), "\n"},
	{regexp.MustCompile(`(?s)\n    "local_programs": \[.*?\],`), ""},
	{regexp.MustCompile(`(?s)\n    "local_node": \{.*?\},`), ""},
	{regexp.MustCompile(`sha256:[0-9a-f]{64}`), "sha256:(plan)"},
	{regexp.MustCompile(`op-[0-9a-f]{16}`), "op-(minted)"},
	{regexp.MustCompile(`mig-[0-9a-f]{16}`), "mig-(id)"},
	{regexp.MustCompile(`sqlite:[0-9a-f]{32}`), "sqlite:(identity)"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?Z?`), "(time)"},
	{regexp.MustCompile(`os:[a-z_][a-z0-9_-]*`), "os:(user)"},
	{regexp.MustCompile(`(principal|os:\(user\))  +`), "$1  "}, // the column is as wide as the user's name
	{regexp.MustCompile(` since (\d+ \w+ )?\d\d:\d\d \([^)]*\)`), " since (time)"},
	{regexp.MustCompile(`(outage[_ ]ms"?:? *"?)\d+`), "${1}(n)"},
	{regexp.MustCompile(`(?i)(downtime:? +(about )?)[0-9.]+ m?s`), "${1}(n) ms"},
	{regexp.MustCompile(`outage(:? +)\d+ ms`), "outage$1(n) ms"},
	{regexp.MustCompile(`\(\d+ ms\)|for \d+ ms|"milliseconds": \d+|"seconds": [0-9.]+|took [0-9.]+ s`), "(took)"},
	{regexp.MustCompile(`(?m)^(History of .*\n)(.+\n)+`), "${1}(attempts)\n"}, // its columns vary in width
	{regexp.MustCompile(`"stall_ms": \d+`), `"stall_ms": (n)`},
}

var digests = regexp.MustCompile(`\b([0-9a-f]{64}|[0-9a-f]{12})\b`)

// normal prints a file without what differs from run to run.
func normal() int {
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		return 1
	}
	for _, c := range changing {
		text = c.from.ReplaceAll(text, []byte(c.to))
	}
	text = digests.ReplaceAllFunc(text, func(digest []byte) []byte {
		if bytes.HasPrefix([]byte(logicalDigest), digest) {
			return digest
		}
		return []byte("(digest)")
	})
	_, err = os.Stdout.Write(text)
	if err != nil {
		return 1
	}
	return 0
}
