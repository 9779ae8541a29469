package loopx

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// writePipInstall writes a script and its metadata as pip does, and returns the directory of the script.
func writePipInstall(t *testing.T, prefix, release, firstLines string) string {
	t.Helper()
	bin := filepath.Join(prefix, "bin")
	for _, dir := range []string{bin, filepath.Join(prefix, "lib", "python", "site-packages", "loopx-"+release+".dist-info")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return writeFile(t, bin, "loopx", firstLines+"\nfrom loopx.entrypoint import main\n")
}

func TestLacksPythonOrNode(t *testing.T) {
	for _, c := range []struct{ release, firstLines, node, want string }{
		{"2.1.1", "#!/bin/sh", "24.1.0", ""},
		{"2.1.1", "#!/bin/sh", "22.22.3", ""},
		{"2.1.1", "#!/bin/sh", "22.22.2", "needs Node.js 22.22.3 or later, and the one that it finds is 22.22.2"},
		{"2.4.2", "#!/bin/sh", "22.22.3", ""},
		{"2.4.3", "#!/bin/sh", "24.20.0", "needs Node.js 24.21.0 or later"},
		{"2.4.10", "#!/bin/sh", "24.21.0", ""},
		{"2.1.1", "#!/bin/sh", "", "there is no working node"},
		{"0.5.2", "#!/bin/sh", "22.6.0", ""},
		{"0.5.2", "#!/bin/sh", "20.19.0", "needs Node.js 22.6.0"},
		{"0.5.1", "#!/bin/sh", "", ""},
		{"2.1.1", "#!/gone/python -E", "24.1.0", "Python that LoopX 2.1.1 was installed with is gone"},
		{"2.1.1", "#!/bin/sh\n'''exec' \"/gone/my env/python\" \"$0\" \"$@\"\n' '''", "24.1.0", "is gone"},
		{"2.1.1", "#!/bin/sh\n'''exec' '/bin/sh' \"$0\" \"$@\"\n' '''", "24.1.0", ""},
		{"2.1.1", "#!/bin/sh\n" + `'''exec' "$(dirname -- "$(realpath -- "$0")")"/'python' "$0" "$@"`, "24.1.0", ""},
		{"2.1.1", "#!/bin/sh\n" + `'''exec' '/home/o'"'"'brien/python' "$0" "$@"`, "24.1.0", ""},
	} {
		bin := writePipInstall(t, t.TempDir(), c.release, c.firstLines)
		if c.node != "" {
			writeFile(t, bin, "node", "#!/bin/sh\necho v"+c.node+" none \"$0\"\n")
		}
		i := &Installation{Search: bin, AdmitsSQLite: func(string) bool { return true }}
		p, err := i.Find(t.Context())
		if cause, remedy := i.Lacks(t.Context(), p); err != nil || !strings.Contains(cause, c.want) || (c.want == "") != (cause == "") || (cause == "") != (remedy == "") {
			t.Errorf("%+v: %q, %q, %v", c, cause, remedy, err)
		}
	}
}

// It may start LoopX in a container, with another Node.js.
func TestWrapperLacksNothing(t *testing.T) {
	i := &Installation{Search: writeFile(t, t.TempDir(), "loopx", "#!/bin/sh\necho loopx 2.1.1\n"), AdmitsSQLite: func(string) bool { return true }}
	p, err := i.Find(t.Context())
	if cause, _ := i.Lacks(t.Context(), p); err != nil || p.Release != "2.1.1" || cause != "" {
		t.Errorf("%+v: %q, %v", p, cause, err)
	}
}

func TestUserInstallIsFoundOffPath(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PATH", t.TempDir())
	t.Setenv("PYTHONUSERBASE", "")
	found := func(want Release) {
		t.Helper()
		if p, err := (&Installation{}).Find(t.Context()); err != nil || p.Release != want {
			t.Errorf("%+v, %v; want %q", p, err, want)
		}
	}
	found("")
	old := filepath.Join(writePipInstall(t, filepath.Join(home, ".local"), "1.2.0", "#!/bin/sh"), "loopx")
	found("1.2.0")
	if err := os.Chtimes(old, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	writePipInstall(t, filepath.Join(home, "Library", "Python", "3.12"), "2.1.1", "#!/bin/sh")
	found("2.1.1")
	t.Setenv("PYTHONUSERBASE", filepath.Dir(writePipInstall(t, t.TempDir(), "2.0.0", "#!/bin/sh")))
	found("2.0.0")
	t.Setenv("PATH", writePipInstall(t, t.TempDir(), "1.4.2", "#!/bin/sh"))
	found("1.4.2")
}

func TestRuntimeOfAnotherUserIsAFault(t *testing.T) {
	dir := t.TempDir()
	if own := (AgentsRuntime{os.Geteuid(), dir}); !own.Idle() {
		t.Error("an empty directory has a process")
	}
	taken := AgentsRuntime{os.Geteuid() + 1, dir}
	if cause, remedy := taken.Fault(); taken.Idle() || !strings.Contains(cause, "another user") || !strings.Contains(remedy, dir) {
		t.Errorf("%q, %q", cause, remedy)
	}
}
