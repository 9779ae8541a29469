//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func (u user) git(args ...string) {
	u.T.Helper()
	u.Run(append([]string{"git", "-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...).OK(u.T)
}

// track commits the project, LoopX's files included, and returns a bare repository of it.
func (u user) track() (remote string) {
	u.T.Helper()
	remote = u.T.TempDir()
	u.git("init", "-q")
	u.git("add", "-A")
	u.git("commit", "-qm", "Track the project", "--allow-empty")
	u.git("clone", "-q", "--bare", ".", remote)
	return remote
}

// at is another project on the same computer.
func (u user) at(folder string) user {
	u.T.Helper()
	u.Dir = filepath.Join(u.Home, folder)
	clitest.Must(u.T, os.MkdirAll(u.Dir, 0o700))
	return u
}

func (u user) backupState() string {
	u.T.Helper()
	return u.loopx("backup-state", "--project", ".", "--output-dir", u.T.TempDir(), "--execute").OK(u.T).Str("archive_path")
}

// TestInteropRestoredGoalAnswersAlike_Slow restores a configured Goal in another home and project path:
// from LoopX's own backup into a project without LoopX's files, and from a hand-over into a clone that tracks older ones.
func TestInteropRestoredGoalAnswersAlike_Slow(t *testing.T) {
	t.Parallel()
	desk := newUser(t)
	desk.configure()
	remote := desk.track()
	desk.editProse("> Ship it", "> Ship it safely")
	desk.loopx("configure-goal", "--goal-id", goalID, "--quota-compute", "0.75", "--execute").OK(t)
	want := desk.answers(afterHandOver)
	theirs, ours := desk.backupState(), filepath.Join(t.TempDir(), "goal.tar.gz")
	desk.migrate("export", "--to", "backup:"+ours, "--hand-over", "--yes").OK(t)

	t.Run("LoopX's backup", func(t *testing.T) {
		t.Parallel()
		laptop := newUser(t).at("work/harbour")
		laptop.git("clone", "-q", remote, ".")
		clitest.Must(t, os.RemoveAll(filepath.Join(laptop.Dir, ".loopx")))
		preview := laptop.migrate("restore", theirs)
		for _, command := range []string{probeCommand, validationCommand, gateCommand, `[\\\"true\\\",\\\"acceptance\\\"]`} {
			if !strings.Contains(preview.Text, command) {
				t.Errorf("the preview does not list %s\n%s", command, preview)
			}
		}
		laptop.RunJSON(laptop.RunJSON(preview.NextAccepted(t)...).OK(t).Next(t)...).OK(t)
		sameAnswers(t, want, laptop.answers(afterHandOver))
		if !fixture.Long() {
			return
		}
		revision := laptop.loopx("semantic-preference", "agent", "read", "--goal-id", goalID, "--agent-id", "agent-north").OK(t).Str("current", "revision")
		laptop.loopx("semantic-preference", "agent", "retire", "--goal-id", goalID, "--agent-id", "agent-north", "--key", "loads", "--source-ref", "chat:9",
			"--source-quote", "forget it", "--expected-revision", revision, "--operation-id", "retire-loads", "--execute").OK(t)

		want := laptop.answers(afterHandOver)
		laptop.git("clean", "-qxdf")
		clitest.Must(t, os.RemoveAll(filepath.Join(laptop.Dir, ".loopx")))
		laptop.asPrinted("restore", theirs)
		sameAnswers(t, want, laptop.answers(afterHandOver))
	})
	t.Run("hand-over", func(t *testing.T) {
		t.Parallel()
		laptop := newUser(t).at("work/harbour")
		laptop.git("clone", "-q", remote, ".")
		laptop.asPrinted("restore", ours)
		sameAnswers(t, want, laptop.answers(afterHandOver))
	})
}

// TestDeadLaptop_Slow brings five Goals in three projects back with one command. Two projects track LoopX's files.
func TestDeadLaptop_Slow(t *testing.T) {
	t.Parallel()
	projects := map[string][]string{"src/shop": {"till", "stock"}, "src/site": {"blog", "ads"}, "notes": {"diary"}}
	release := func(id string) string {
		if id == "diary" { // it stays in Markdown files
			return earlier("0.5.2")
		}
		return installed.loopx
	}
	dead, remotes := newUser(t), map[string]string{}
	for folder, ids := range projects {
		project := dead.at(folder)
		if folder == "src/site" {
			remotes[folder] = project.track()
		}
		for _, id := range ids {
			bootstrap := []string{"--format", "json", "--runtime-root", filepath.Join(dead.Home, ".loopx"), "bootstrap", "--project", ".", "--goal-id", id, "--objective", "Run the " + id}
			if id == "diary" {
				bootstrap = append(bootstrap, "--no-onboarding-scan", "--codex-app-heartbeat", "no")
			}
			project.RunJSON(append([]string{release(id)}, bootstrap...)...).OK(t)
		}
		if folder != "src/site" {
			remotes[folder] = project.track()
		}
		for _, id := range ids {
			project.RunJSON(release(id), "--format", "json", "todo", "add", "--goal-id", id, "--role", "agent", "--text", "[P1] Look after the "+id).OK(t)
		}
	}
	file := dead.at("src/shop").backupState()

	for name, fresh := range map[string]func() user{
		"another home": func() user { return newUser(t) },
		"the same paths": func() user {
			clitest.Must(t, os.RemoveAll(dead.Home))
			return dead
		},
	} {
		laptop := fresh()
		for folder, remote := range remotes {
			laptop.at(folder).git("clone", "-q", remote, ".")
		}
		restoreAll := func() clitest.Result {
			return laptop.at("Downloads").migrate("restore", file, "--all", "--yes", "--handoff-mode", "hard_lease").OK(t)
		}
		if a := restoreAll(); a.At("facts", "counts", "done") != 5.0 {
			t.Fatalf("%s\n%s", name, a)
		}
		for folder, ids := range projects {
			for _, id := range ids {
				project := laptop.at(folder)
				if a := project.loopx("todo", "list", "--goal-id", id).OK(t); !strings.Contains(a.Text, "Look after the "+id) {
					t.Errorf("%s\n%s", name, a)
				}
				project.loopx("todo", "add", "--goal-id", id, "--role", "agent", "--text", "[P2] Carry on").OK(t)
				if folder == "src/site" { // LoopX calls any project unhealthy whose registry is tracked
					project.loopx("quota", "should-run", "--goal-id", id).OK(t)
				}
			}
		}
		if a := laptop.at("Downloads").migrate("status", "--all").OK(t); len(a.At("facts", "goals").([]any)) != 5 {
			t.Errorf("%s\n%s", name, a)
		}
		if a := restoreAll(); a.At("facts", "counts", "skipped") != 5.0 {
			t.Errorf("%s\n%s", name, a)
		}
	}
}
