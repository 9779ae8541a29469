//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

func (c computer) git(args ...string) {
	c.t.Helper()
	git := exec.Command("git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...)
	git.Dir, git.Env = c.project, append(os.Environ(), "HOME="+c.home)
	if out, err := git.CombinedOutput(); err != nil {
		c.t.Fatalf("git %q: %v: %s", args, err, out)
	}
}

// track commits the project, LoopX's files included, and returns a bare repository of it.
func (c computer) track() (remote string) {
	c.t.Helper()
	remote = c.t.TempDir()
	c.git("init", "-q")
	c.git("add", "-A")
	c.git("commit", "-qm", "Track the project", "--allow-empty")
	c.git("clone", "-q", "--bare", ".", remote)
	return remote
}

// at is another project on the same computer.
func (c computer) at(folder string) computer {
	c.t.Helper()
	c.project = filepath.Join(c.home, folder)
	must(c.t, os.MkdirAll(c.project, 0o700))
	return c
}

func (c computer) backupState() string {
	c.t.Helper()
	return c.loopx("backup-state", "--project", ".", "--output-dir", c.t.TempDir(), "--execute").done(c.t).is("archive_path")
}

// TestInteropRestoredGoalAnswersAlike restores a configured Goal in another home and project path:
// from LoopX's own backup into a project without LoopX's files, and from a hand-over into a clone that tracks older ones.
func TestInteropRestoredGoalAnswersAlike(t *testing.T) {
	t.Parallel()
	desk := newComputer(t)
	desk.configure()
	remote := desk.track()
	desk.editProse("> Ship it", "> Ship it safely")
	desk.loopx("configure-goal", "--goal-id", goalID, "--quota-compute", "0.75", "--execute").done(t)
	want := desk.answers(afterHandOver)
	theirs, ours := desk.backupState(), filepath.Join(t.TempDir(), "goal.tar.gz")
	desk.tool("export", "--to", "backup:"+ours, "--hand-over", "--yes").done(t)

	t.Run("LoopX's backup", func(t *testing.T) {
		t.Parallel()
		laptop := newComputer(t).at("work/harbour")
		laptop.git("clone", "-q", remote, ".")
		must(t, os.RemoveAll(filepath.Join(laptop.project, ".loopx")))
		preview := laptop.tool("restore", theirs)
		for _, command := range []string{probeCommand, validationCommand, gateCommand, `[\\\"true\\\",\\\"acceptance\\\"]`} {
			if !strings.Contains(preview.text, command) {
				t.Errorf("the preview does not list %s: %s", command, preview.text)
			}
		}
		laptop.run(laptop.run(preview.signed(t)...).done(t).next(t)...).done(t)
		sameAnswers(t, want, laptop.answers(afterHandOver))
		if !fixture.Long() {
			return
		}
		revision := laptop.loopx("semantic-preference", "agent", "read", "--goal-id", goalID, "--agent-id", "agent-north").done(t).is("current", "revision")
		laptop.loopx("semantic-preference", "agent", "retire", "--goal-id", goalID, "--agent-id", "agent-north", "--key", "loads", "--source-ref", "chat:9",
			"--source-quote", "forget it", "--expected-revision", revision, "--operation-id", "retire-loads", "--execute").done(t)

		want := laptop.answers(afterHandOver)
		laptop.git("clean", "-qxdf")
		must(t, os.RemoveAll(filepath.Join(laptop.project, ".loopx")))
		laptop.asPrinted("restore", theirs)
		sameAnswers(t, want, laptop.answers(afterHandOver))
	})
	t.Run("hand-over", func(t *testing.T) {
		t.Parallel()
		laptop := newComputer(t).at("work/harbour")
		laptop.git("clone", "-q", remote, ".")
		laptop.asPrinted("restore", ours)
		sameAnswers(t, want, laptop.answers(afterHandOver))
	})
}

// TestLongDeadLaptop brings five Goals in three projects back with one command. Two projects track LoopX's files.
func TestLongDeadLaptop(t *testing.T) {
	t.Parallel()
	projects := map[string][]string{"src/shop": {"till", "stock"}, "src/site": {"blog", "ads"}, "notes": {"diary"}}
	release := func(id string) string {
		if id == "diary" { // it stays in Markdown files
			return earlier("0.5.2")
		}
		return installed.loopx
	}
	dead, remotes := newComputer(t), map[string]string{}
	for folder, ids := range projects {
		project := dead.at(folder)
		if folder == "src/site" {
			remotes[folder] = project.track()
		}
		for _, id := range ids {
			bootstrap := []string{"--format", "json", "--runtime-root", filepath.Join(dead.home, ".loopx"), "bootstrap", "--project", ".", "--goal-id", id, "--objective", "Run the " + id}
			if id == "diary" {
				bootstrap = append(bootstrap, "--no-onboarding-scan", "--codex-app-heartbeat", "no")
			}
			project.run(append([]string{release(id)}, bootstrap...)...).done(t)
		}
		if folder != "src/site" {
			remotes[folder] = project.track()
		}
		for _, id := range ids {
			project.run(release(id), "--format", "json", "todo", "add", "--goal-id", id, "--role", "agent", "--text", "[P1] Look after the "+id).done(t)
		}
	}
	file := dead.at("src/shop").backupState()

	for name, fresh := range map[string]func() computer{
		"another home": func() computer { return newComputer(t) },
		"the same paths": func() computer {
			must(t, os.RemoveAll(dead.home))
			return dead
		},
	} {
		laptop := fresh()
		for folder, remote := range remotes {
			laptop.at(folder).git("clone", "-q", remote, ".")
		}
		restoreAll := func() answer {
			return laptop.at("Downloads").tool("restore", file, "--all", "--yes", "--handoff-mode", "hard_lease").done(t)
		}
		if a := restoreAll(); a.at("facts", "counts", "done") != 5.0 {
			t.Fatalf("%s: %s", name, a.text)
		}
		for folder, ids := range projects {
			for _, id := range ids {
				project := laptop.at(folder)
				if a := project.loopx("todo", "list", "--goal-id", id).done(t); !strings.Contains(a.text, "Look after the "+id) {
					t.Errorf("%s: %s", name, a.text)
				}
				project.loopx("todo", "add", "--goal-id", id, "--role", "agent", "--text", "[P2] Carry on").done(t)
				if folder == "src/site" { // LoopX calls any project unhealthy whose registry is tracked
					project.loopx("quota", "should-run", "--goal-id", id).done(t)
				}
			}
		}
		if a := laptop.at("Downloads").tool("status", "--all").done(t); len(a.at("facts", "goals").([]any)) != 5 {
			t.Errorf("%s: %s", name, a.text)
		}
		if a := restoreAll(); a.at("facts", "counts", "skipped") != 5.0 {
			t.Errorf("%s: %s", name, a.text)
		}
	}
}
