//go:build interop && linux

package interop

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const promotedV0 = "promoted-1.2.0"

// posesAs makes a wrapper answer --version with a release that does not exist yet.
func posesAs(release string) string {
	return `[ "$1" = --version ] && { echo loopx ` + release + "; exit; }\n"
}

func (d *installedGoal) rewrite(path, from, to string) {
	d.t.Helper()
	text, err := os.ReadFile(path)
	clitest.Must(d.t, err)
	if !bytes.Contains(text, []byte(from)) {
		d.t.Fatalf("%s has no %q", path, from)
	}
	clitest.Must(d.t, os.WriteFile(path, bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o600))
}

func TestFailedCheckIsNotDone(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, "1.2.0")
	commits := len(d.journalRows().transactions)
	d.wrap(`"$real" "$@" | sed 's/agent-south/agent-north/'`)
	cutover := d.migrate(cutoverTo("sqlite:")...).OK(t).Next(t)
	failed := d.run(cutover...)
	wantLoopXReport(t, failed, "failed", "with another claimed_by")
	failed.Want(t, 6, "the Goal was moved with all its data, but")
	if failed.Exit != 6 || failed.Reason() != "loopx_check_failed" || failed.Str("status") == "done" || !slices.Contains(failed.Next(t), "rollback") {
		t.Fatalf("want exit status 6, loopx_check_failed and the advice to roll back\n%s", failed)
	}

	// A retry checks again. This time an agent commits before the listing and after it.
	d.install("1.2.0")
	add := "'" + strings.Join(d.releaseArgv(d.path, "todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text"), "' '") + "' "
	d.wrap(posesAs("1.2.0") + `case "$*" in *--dry-run*) exec "$real" "$@";; esac; ` + add + `Before >&2 && "$real" "$@" && ` + add + "After >&2")
	wantLoopXReport(t, d.run(cutover...).OK(t), "checked", "1.2.0")
	wantLoopXReport(t, d.execute("--no-loopx-check", "rollback").OK(t), "not_checked", "--no-loopx-check")
	if got := len(d.journalRows().transactions); got != commits+2 {
		t.Errorf("%d commits, want %d and the agent's two", got, commits)
	}

	// Neither the later pass nor the rollback erases the failure.
	d.migrate("manifest", "show").Want(t, 0, `"reason_code": "loopx_check_failed"`)
	bundle := t.TempDir()
	d.migrate("report", "--to", bundle).OK(t).WantMatch(t, `"loopx_check",\s+"state": "failed"`)
	page, err := os.ReadFile(filepath.Join(bundle, "report.html"))
	require.NoError(t, err)
	assert.Contains(t, string(page), "check of the move to SQLite failed")
}

// Run as root, the Goal belongs to another user, as whom LoopX has to run.
func TestCheckLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, newest)
	tmp, owner := t.TempDir(), os.Geteuid()
	walk := func(visit func(path string) error) {
		clitest.Must(t, filepath.WalkDir(d.root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return visit(path)
		}))
	}
	if owner == 0 && openToAll(t, os.TempDir()) && d.shareLoopX() {
		owner = nobodyUID
		clitest.Must(t, os.Chmod(filepath.Dir(tmp), 0o755))
		walk(func(path string) error { return os.Lchown(path, owner, owner) })
		d.grantRoot(owner)
	}
	t.Logf("the Goal belongs to uid %d", owner)
	wantLoopXReport(t, d.migrate("status").OK(t), "incompatible", "cannot open a journal in format v0")
	wantLoopXReport(t, testHost(t).With("TMPDIR="+tmp, "PATH="+filepath.Dir(d.path)+":"+os.Getenv("PATH")).RunJSON(d.migrate(cutoverTo("sqlite:")...).OK(t).Next(t)...).OK(t), "checked", newest)
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	clitest.Must(t, err)
	for _, path := range all {
		if args, err := os.ReadFile(path); err == nil && bytes.Contains(args, []byte(tmp+"/")) {
			t.Errorf("still running: %q", args)
		}
	}
	walk(func(path string) error {
		var stat syscall.Stat_t
		err := syscall.Lstat(path, &stat)
		if int(stat.Uid) != owner {
			t.Errorf("%s belongs to uid %d", path, stat.Uid)
		}
		return err
	})
}

const nobodyUID = 65534

// shareLoopX makes LoopX runnable by another user, if this host allows it. The
// interpreter of the virtual environment may lie in root's home.
func (d *installedGoal) shareLoopX() bool {
	packages, err := filepath.Glob(filepath.Join(filepath.Dir(d.path), "..", "lib", "*", "site-packages"))
	clitest.Must(d.t, err)
	for _, python := range []string{filepath.Join(filepath.Dir(d.path), "python"), "/usr/bin/python3"} {
		try := exec.Command(python, d.path, "--version")
		try.Dir, try.Env = "/", []string{"PYTHONPATH=" + packages[0], "LOOPX_USAGE_PING=0"}
		if system.As(try, system.Account{UID: nobodyUID, GID: nobodyUID}); try.Run() == nil {
			d.wrap("PYTHONPATH='" + packages[0] + "' exec '" + python + `' "$real" "$@"`)
			clitest.Must(d.t, os.Chmod(d.path, 0o755))
			return true
		}
	}
	return false
}

// grantRoot has the Goal's owner allow root to migrate it.
func (d *installedGoal) grantRoot(owner int) {
	reachable := filepath.Join(d.t.TempDir(), "loopx-migrate")
	clitest.Must(d.t, os.Link(program(d.t, built), reachable))
	asOwner := clitest.Host{T: d.t, Home: d.root, Bare: true, Attr: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(owner), Gid: uint32(owner)}}}
	asOwner.Run(reachable, "--registry", d.registry(), "--goal-id", goalID, "grant", "os:root", "--yes").OK(d.t)
}

// openToAll reports whether any user can reach a path.
func openToAll(t *testing.T, path string) bool {
	info, err := os.Stat(path)
	clitest.Must(t, err)
	return info.Mode()&0o001 != 0 && (path == "/" || openToAll(t, filepath.Dir(path)))
}

// The unknown release is the newest one under another number, with the registry key of LoopX 2.4.
func TestUnknownReleaseIsTriedOnACopy_Slow(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, newest)
	d.rewrite(d.registry(), `"status": "active",`, `"status": "active", "activation": {"schema_version": "loopx_goal_activation_v1", "state": "active"},`)
	d.wrap(posesAs("9.0.0") + `case "$*" in */sqlite/*task-lease*)
		echo '{"ok":false,"error_code":"lease_schema_retired","error":"no such lease"}'; exit 1; esac
		exec "$real" "$@"`)
	d.refuses(cutoverTo("sqlite:"), "loopx_trial_failed", "task-lease acquire answered lease_schema_retired: no such lease; LoopX 2.4.10 is tested and can read")

	d.install(newest)
	d.wrap(posesAs("9.0.0") + `exec "$real" "$@"`)
	before := fixture.TreeHash(t, d.root)
	preview := d.migrate(cutoverTo("sqlite:")...).OK(t)
	wantLoopXReport(t, preview, "compatible", "worked on a disposable copy")
	fixture.Unchanged(t, d.root, before)
	if fixture.Long() {
		wantLoopXReport(t, d.run(preview.Next(t)...).OK(t), "checked", "9.0.0")
		wantLoopXReport(t, d.migrate("rollback").OK(t), "compatible", "worked on a disposable copy")
	}

	files := installedMarkdownGoal(t, packaged)
	files.wrap(posesAs("2.2.1") + `case "$*" in *loopx-source*|*loopx-legacy*|*loopx-back*)
		echo '{"ok":false}'; exit 1; esac; exec "$real" "$@"`)
	wantLoopXReport(t, files.migrate(cutoverTo("sqlite:", "--writers-stopped", "--handoff-mode", "soft_claim")...).OK(t), "compatible", "worked on a disposable copy")
	if fixture.Long() {
		files.rehearses().OK(t) // although this release refuses every copy in the Markdown files
	}
}

func (d *installedGoal) rehearses() clitest.Result {
	d.t.Helper()
	return testHost(d.t).With("TMPDIR="+d.t.TempDir()).RunJSON(program(d.t, built), "--registry", d.registry(), "--goal-id", goalID, "--output", "json",
		"--loopx", d.path, "rehearse", "--arms", "sqlite", "--operations", "1")
}

func TestRehearsalGoesByTheRelease(t *testing.T) {
	t.Parallel()
	a := installedFixture(t, promotedV0, newest).rehearses().OK(t)
	if strings.Contains(a.Text, "cannot open a journal in format v0") || !strings.Contains(a.Text, "loopx_works") {
		t.Errorf("the v0 copy is skipped, or the migrated one not judged\n%s", a)
	}
	if !fixture.Long() {
		return
	}
	newInstalledGoal(t, "1.2.4").rehearses().OK(t)
	if a := newInstalledGoal(t, "1.0.5").migrate("rehearse", "--arms", "sqlite", "--operations", "1"); a.Exit == 0 || !strings.Contains(a.Text, "loopx_too_old") {
		t.Errorf("with LoopX 1.0.5\n%s", a)
	}
}

func TestPromotedGoalInAMovedRoot(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, "promoted-1.2.4", newest)
	wantLoopXReport(t, d.migrate("status").OK(t), "compatible", newest)
	was := d.root
	d.root += "-moved"
	clitest.Must(t, os.Rename(was, d.root))
	d.rewrite(d.registry(), was, d.root)
	d.addTodo().WantRefusal(t, 1, "shadow_management_state_invalid")
	d.refuses(cutoverTo("sqlite:"), "shadow_state_moved", "state.json")
	if a := d.migrate("status").Want(t, 6, "move that state.json"); strings.Contains(a.Text, "upgrade LoopX") {
		t.Errorf("want only the advice to move the file\n%s", a)
	}
	clitest.Must(t, os.Remove(filepath.Join(filepath.Dir(d.maintenance()), "state.json")))
	d.addTodo().OK(t)
	d.migrate(cutoverTo("sqlite:")...).OK(t)
}

// A release before 1.0.4 writes to a frozen Goal, so accepting its hold is not enough.
func TestReleaseThatIgnoresTheSelector(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, fixture.Scale("0.5.2", "1.0.0"))
	if status := d.migrate("status").OK(t); status.Str("facts", "agents_can") != "unknown" {
		t.Errorf("status vouches for a LoopX that cannot use the Goal\n%s", status)
	}
	freeze := withAccepted([]string{"freeze", "--to", "sqlite:"}, "loopx_too_old")
	d.refuses(freeze, "writers_not_stopped", "LoopX "+d.release+" can write to a frozen Goal")
	d.execute(append(freeze, "--writers-stopped")...).OK(t)
	if a := d.ask("handoff-mode", "set", "--mode", "soft_claim").OK(t); a.At("changed") != true {
		t.Errorf("the freeze stopped it\n%s", a)
	}
}
