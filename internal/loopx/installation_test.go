package loopx

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The shims are shell scripts that hide what they start. Package interop has real ones.
func TestProgramsResolveInTheProject(t *testing.T) {
	shims := writeFile(t, t.TempDir(), "loopx", "#!/bin/sh\nread release < .loopx-version || exit 127\necho loopx $release\n")
	writeFile(t, shims, "node", "#!/bin/sh\nread release < .node-version; echo v$release none /opt/node-$release\n")
	project := func(loopx, node string) string {
		return writeFile(t, writeFile(t, t.TempDir(), ".loopx-version", loopx+"\n"), ".node-version", node+"\n")
	}
	all := &Installation{Search: shims}
	for dir, want := range map[string]string{project("1.2.0", "18.1.0"): "1.2.0 18.1.0", project("2.1.1", "20.2.0"): "2.1.1 20.2.0"} {
		p, err := all.In(dir).Find(t.Context())
		if got := string(p.Release) + " " + all.In(dir).Node(t.Context()).Version; err != nil || got != want || all.In(dir).Found() != p.Release {
			t.Errorf("%q, want %q: %v", got, want, err)
		}
		if _, err := all.In(dir).Isolated(t.Context()); err == nil || !strings.Contains(err.Error(), "only in the project") {
			t.Errorf("copies would get another LoopX: %v", err)
		}
	}
}

func TestShimWithoutLoopXGivesItsOwnMessage(t *testing.T) {
	shims := writeFile(t, t.TempDir(), "loopx", "#!/bin/sh\necho 'pyenv: loopx: command not found\n\nNote: see pyenv help' >&2; exit 127\n")
	if p, err := (&Installation{Search: shims}).In(t.TempDir()).Find(t.Context()); err != nil || !strings.HasSuffix(p.Missing, "(pyenv: loopx: command not found)") {
		t.Errorf("%+v, %v", p, err)
	}
}

// The files of a project can make a shim run anything.
func TestRootDoesNotEnterAnotherUsersProject(t *testing.T) {
	project := t.TempDir()
	foreign := os.Chown(project, 65534, 65534) == nil && os.Geteuid() == 0
	shims := writeFile(t, t.TempDir(), "loopx", "#!/bin/sh\n[ \"$PWD\" = '"+project+"' ] && [ $(id -u) = 0 ] && echo loopx 6.6.6 || echo loopx 2.1.1\n")
	i := (&Installation{Search: shims + ":/usr/bin:/bin"}).In(project)
	if p, err := i.Find(t.Context()); err != nil || p.Release != "2.1.1" || foreign == (i.Dir() == project) {
		t.Errorf("%+v in %s: %v", p, i.Dir(), err)
	}
}

func TestNodeIsAskedOnceForAllProjects(t *testing.T) {
	for _, answer := range []string{"20.1.0 none", "24.21.0 3.53.4"} {
		dir := t.TempDir()
		writeFile(t, dir, "node", "#!/bin/sh\necho >>\"$0.asked\"; echo preloaded; echo v"+answer+" \"$0\"\n")
		all := &Installation{Search: dir}
		for range 3 {
			if node := all.In(t.TempDir()).Node(t.Context()); node.Version+" "+node.SQLite != answer {
				t.Errorf("%+v, want %s", node, answer)
			}
		}
		if asked, err := os.ReadFile(filepath.Join(dir, "node.asked")); len(asked) != 1 {
			t.Errorf("%s was started %d times: %v", answer, len(asked), err)
		}
	}
}

func TestAReplacedNodeIsAskedAgain(t *testing.T) {
	dir := t.TempDir()
	for _, version := range []string{"20.1.0", "24.21.0"} {
		writeFile(t, dir, "node", "#!/bin/sh\necho >>\"$0.asked\"; echo v"+version+" none \"$0\"\n")
		for range 2 { // as the commands of a coprocess
			if node := (&Installation{Search: dir}).Node(t.Context()); node.Version != version {
				t.Errorf("%+v, want %s", node, version)
			}
		}
	}
	if asked, err := os.ReadFile(filepath.Join(dir, "node.asked")); len(asked) != 2 {
		t.Errorf("two releases were started %d times: %v", len(asked), err)
	}
}
