package loopx

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The command reports who imported a module, and counts its runs in that module.
const fakeEntryPoint = `import json, os, subprocess, sys, tempfile
tempfile.gettempdir()
def main():
    if sys.argv[1] == "--version":
        print("loopx 2.1.1")
        return 0
    from loopx import state
    state.runs += 1
    if sys.argv[1] == "hang":
        child = subprocess.Popen(["sleep", "1000"])
        open(sys.argv[2], "w").write(str(child.pid))
        child.wait()
    if sys.argv[-1] == "environment":
        print(json.dumps({"ok": True, "shared": state.importer != os.getpid(), "temporary": tempfile.gettempdir(),
                          "idle": os.environ.get("LOOPX_EFFECT_RUNTIME_IDLE_MS", ""), "name": os.environb[b"NAME"].hex()}))
        return 0
    if sys.argv[1] == "crash":
        raise KeyError("broken")
    print(json.dumps({"runs": state.runs, "shared": state.importer != os.getpid(), "child": subprocess.call(["false"])}))
    return int(sys.argv[1])
`

// forkingSession runs one of the programs below, which all start the same fake LoopX.
func forkingSession(t *testing.T, program string) *Session {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	launcher := "#!/bin/sh\nexport LOOPX_RELEASE_ROOT=" + dir + " PYTHONPATH=" + dir + ":$PYTHONPATH\nexec " + python +
		` -c 'import sys; from loopx.entrypoint import main; sys.exit(main())' "$@"` + "\n"
	for name, text := range map[string]string{
		"script":              "#!" + python + "\nimport sys\nfrom loopx.entrypoint import main\nsys.exit(main())\n",
		"wrapper":             "#!/bin/sh\nexec " + dir + `/script "$@"` + "\n",
		"scripts/loopx":       launcher,
		"scripts/wrapper":     "#!/bin/sh\nexec " + dir + `/scripts/loopx "$@"` + "\n",
		"loopx/__init__.py":   "",
		"loopx/entrypoint.py": fakeEntryPoint,
		"loopx/state.py":      "import os\nruns, importer = 0, os.getpid()\n",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	s, err := (&Installation{Program: filepath.Join(dir, program)}).In(dir).Isolated(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	if want := filepath.Join(dir, "loopx"); s.Package != want {
		t.Errorf("the package is %q, want %q", s.Package, want)
	}
	s.ShareImports()
	return s
}

// sharesImports runs a command, which must behave as a new process does.
func sharesImports(t *testing.T, s *Session) bool {
	t.Helper()
	out, err := s.run(t.Context(), "3")
	if err != nil {
		t.Fatal(err)
	}
	var said struct {
		Runs, Child int
		Shared      bool
	}
	if err := json.Unmarshal(out.stdout.Text.Bytes(), &said); err != nil || out.exit != 3 ||
		said.Runs != 1 || said.Child != 1 {
		t.Fatalf("exit status %d, %v: %s%s", out.exit, err, &out.stdout.Text, &out.stderr.Text)
	}
	return said.Shared
}

func TestForkedCommandsShareImportsAndNoState(t *testing.T) {
	s := forkingSession(t, "script")
	if sharesImports(t, s) || !sharesImports(t, s) || !sharesImports(t, s) {
		t.Error("only the first command should import")
	}
	if out, err := s.run(t.Context(), "crash"); err != nil || out.exit != 1 || out.errorLine() != "KeyError: 'broken'" {
		t.Errorf("a crash gave %+v, %v", out, err)
	}
	if sharesImports(t, s.AsTyped()) {
		t.Error("a typed command was forked")
	}
	s.forks.stop()
	if sharesImports(t, s) {
		t.Error("a server that has ended forked")
	}
}

func TestAUsersCommandKeepsTheirEnvironmentInAFork(t *testing.T) {
	s, temporary := forkingSession(t, "script"), t.TempDir()
	sharesImports(t, s)
	t.Setenv("TMPDIR", temporary)
	t.Setenv("NAME", "\xe9=")
	installed := (&Installation{Program: s.command[len(s.command)-1]}).In(t.TempDir())
	reply, err := installed.Run(t.Context(), Command{Args: []string{"environment"}, ForkOf: s})
	if err != nil {
		t.Fatal(err)
	}
	type environment struct {
		Shared                bool
		Temporary, Idle, Name string
	}
	var got environment
	if err := json.Unmarshal(reply.Text, &got); err != nil {
		t.Fatal(err)
	}
	want := environment{Shared: true, Temporary: temporary, Idle: os.Getenv("LOOPX_EFFECT_RUNTIME_IDLE_MS"), Name: "e93d"}
	if got != want {
		t.Errorf("the command ran with %+v, want %+v", got, want)
	}
}

func TestWrapperIsNotForked(t *testing.T) {
	for _, wrapper := range []string{"wrapper", "scripts/wrapper"} {
		s := forkingSession(t, wrapper)
		for attempt := 1; attempt <= 2; attempt++ {
			if sharesImports(t, s) {
				t.Errorf("attempt %d bypassed %s", attempt, wrapper)
			}
		}
	}
}

func TestLauncherOfACheckoutIsForked(t *testing.T) {
	s := forkingSession(t, "scripts/loopx")
	if sharesImports(t, s) || !sharesImports(t, s) {
		t.Error("only the first command should import")
	}
	if sharesImports(t, s.AsTyped()) {
		t.Error("a typed command bypassed the launcher")
	}
}

func TestForkedCommandEndsWithItsChildren(t *testing.T) {
	s, file := forkingSession(t, "script"), filepath.Join(t.TempDir(), "pid")
	var pid []byte
	for s.timeout = 200 * time.Millisecond; len(pid) == 0; s.timeout *= 2 { // until it had the time to start its child
		s.forks.stop()
		s.ShareImports()
		_, err := s.run(t.Context(), "hang", file)
		if run, is := errors.AsType[*RunError](err); !is || !run.TimedOut {
			t.Fatal(err)
		}
		pid, _ = os.ReadFile(file)
	}
	for range 1000 {
		if stat, err := os.ReadFile("/proc/" + string(pid) + "/stat"); err != nil || strings.Contains(string(stat), ") Z ") {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Error("the child lives on")
}

func TestForkServerImportsNothingFromTheProject(t *testing.T) {
	s := forkingSession(t, "script")
	s.forks.stop()
	s.workDir = t.TempDir()
	if err := os.WriteFile(filepath.Join(s.workDir, "json.py"), []byte("open('imported', 'w')\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.ShareImports("loopx.state")
	s.StartRuntime(t.Context(), Program{})
	if !sharesImports(t, s) {
		t.Error("want the first command to find its module imported")
	}
	if _, err := os.Stat(filepath.Join(s.workDir, "imported")); err == nil {
		t.Error("the project's json.py was run")
	}
}
