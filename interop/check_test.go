//go:build interop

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

	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

const promotedV0 = "promoted-1.2.0"

// posesAs makes a wrapper answer --version with a release that does not exist yet.
func posesAs(release string) string {
	return `[ "$1" = --version ] && { echo loopx ` + release + "; exit; }\n"
}

func (d *desk) rewrite(path, from, to string) {
	d.t.Helper()
	text, err := os.ReadFile(path)
	must(d.t, err)
	if !bytes.Contains(text, []byte(from)) {
		d.t.Fatalf("%s has no %q", path, from)
	}
	must(d.t, os.WriteFile(path, bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o600))
}

func TestFailedCheckIsNotDone(t *testing.T) {
	t.Parallel()
	d := fixtureDesk(t, promotedV0, "1.2.0")
	commits := len(d.journalRows().transactions)
	d.wrap(`"$real" "$@" | sed 's/agent-south/agent-north/'`)
	cutover := d.tool(cutoverTo("sqlite:")...).done(t).next(t)
	failed := d.run(cutover...)
	failed.saysOfLoopX(t, "failed", "with another claimed_by")
	if failed.exit != 6 || failed.reason() != "loopx_check_failed" || failed.is("status") == "done" || !slices.Contains(failed.next(t), "rollback") {
		t.Fatal(failed.text)
	}

	// A retry checks again. This time an agent commits before the listing and after it.
	d.install("1.2.0")
	add := "'" + strings.Join(d.lineBy(d.path, "todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text"), "' '") + "' "
	d.wrap(posesAs("1.2.0") + `case "$*" in *--dry-run*) exec "$real" "$@";; esac; ` + add + `Before >&2 && "$real" "$@" && ` + add + "After >&2")
	d.run(cutover...).done(t).saysOfLoopX(t, "checked", "1.2.0")
	d.execute("--no-loopx-check", "rollback").done(t).saysOfLoopX(t, "not_checked", "--no-loopx-check")
	if got := len(d.journalRows().transactions); got != commits+2 {
		t.Errorf("%d commits, want %d and the agent's two", got, commits)
	}
}

// Run as root, the Goal belongs to another user, as whom LoopX has to run.
func TestCheckLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	d := fixtureDesk(t, promotedV0, newest)
	tmp, owner := t.TempDir(), os.Geteuid()
	walk := func(visit func(path string) error) {
		must(t, filepath.WalkDir(d.root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return visit(path)
		}))
	}
	if owner == 0 && openToAll(t, os.TempDir()) && d.shareLoopX() {
		owner = nobodyUID
		must(t, os.Chmod(filepath.Dir(tmp), 0o755))
		walk(func(path string) error { return os.Lchown(path, owner, owner) })
		d.grantRoot(owner)
	}
	t.Logf("the Goal belongs to uid %d", owner)
	d.tool("status").done(t).saysOfLoopX(t, "incompatible", "cannot open a journal in format v0")
	command(t, []string{"TMPDIR=" + tmp, "PATH=" + filepath.Dir(d.path) + ":" + os.Getenv("PATH")}, d.tool(cutoverTo("sqlite:")...).done(t).next(t)...).done(t).saysOfLoopX(t, "checked", newest)
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	must(t, err)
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
func (d *desk) shareLoopX() bool {
	packages, err := filepath.Glob(filepath.Join(filepath.Dir(d.path), "..", "lib", "*", "site-packages"))
	must(d.t, err)
	for _, python := range []string{filepath.Join(filepath.Dir(d.path), "python"), "/usr/bin/python3"} {
		try := exec.Command(python, d.path, "--version")
		try.Dir, try.Env = "/", []string{"PYTHONPATH=" + packages[0], "LOOPX_USAGE_PING=0"}
		if system.As(try, system.Account{UID: nobodyUID, GID: nobodyUID}); try.Run() == nil {
			d.wrap("PYTHONPATH='" + packages[0] + "' exec '" + python + `' "$real" "$@"`)
			must(d.t, os.Chmod(d.path, 0o755))
			return true
		}
	}
	return false
}

// grantRoot has the Goal's owner allow root to migrate it.
func (d *desk) grantRoot(owner int) {
	reachable := filepath.Join(d.t.TempDir(), "loopx-migrate")
	must(d.t, os.Link(program(d.t, built), reachable))
	grant := exec.Command(reachable, "--registry", d.registry(), "--goal-id", goalID, "grant", "os:root", "--yes")
	grant.Dir, grant.Env = d.root, []string{"HOME=" + d.root}
	system.As(grant, system.Account{UID: owner, GID: owner})
	if out, err := grant.CombinedOutput(); err != nil {
		d.t.Fatalf("%v: %s", err, out)
	}
}

// openToAll reports whether any user can reach a path.
func openToAll(t *testing.T, path string) bool {
	info, err := os.Stat(path)
	must(t, err)
	return info.Mode()&0o001 != 0 && (path == "/" || openToAll(t, filepath.Dir(path)))
}

// The releases after 2.1.1 are not published. This one is 2.1.1 under another
// number, with the registry key that LoopX 2.4 describes.
func TestUnknownReleaseIsTriedOnACopy(t *testing.T) {
	t.Parallel()
	d := fixtureDesk(t, promotedV0, newest)
	d.rewrite(d.registry(), `"status": "active",`, `"status": "active", "activation": {"schema_version": "loopx_goal_activation_v1", "state": "active"},`)
	d.wrap(posesAs("2.4.0") + `case "$*" in */sqlite/*task-lease*) echo '{"ok":false,"error_code":"lease_schema_retired","error":"no such lease"}'; exit 1; esac; exec "$real" "$@"`)
	d.refuses(cutoverTo("sqlite:"), "loopx_trial_failed", "task-lease acquire answered lease_schema_retired: no such lease; LoopX 2.1.1 is tested and can read")

	d.install(newest)
	d.wrap(posesAs("2.4.0") + `exec "$real" "$@"`)
	before := fixture.TreeHash(t, d.root)
	preview := d.tool(cutoverTo("sqlite:")...).done(t)
	preview.saysOfLoopX(t, "compatible", "worked on a disposable copy")
	fixture.Unchanged(t, d.root, before)
	if fixture.Long() {
		d.run(preview.next(t)...).done(t).saysOfLoopX(t, "checked", "2.4.0")
		d.tool("rollback").done(t).saysOfLoopX(t, "compatible", "worked on a disposable copy")
	}

	files := markdownDesk(t, newest)
	files.wrap(posesAs("2.2.0") + `case "$*" in *loopx-source*|*loopx-legacy*|*loopx-back*) echo '{"ok":false}'; exit 1; esac; exec "$real" "$@"`)
	files.tool(cutoverTo("sqlite:", "--writers-stopped", "--handoff-mode", "soft_claim")...).done(t).saysOfLoopX(t, "compatible", "worked on a disposable copy")
	if fixture.Long() {
		files.rehearses().done(t) // although this release refuses every copy in the Markdown files
	}
}

func (d *desk) rehearses() answer {
	d.t.Helper()
	return command(d.t, []string{"TMPDIR=" + d.t.TempDir()}, program(d.t, built), "--registry", d.registry(), "--goal-id", goalID, "--output", "json",
		"--loopx", d.path, "rehearse", "--arms", "sqlite", "--operations", "1")
}

func TestRehearsalGoesByTheRelease(t *testing.T) {
	t.Parallel()
	a := fixtureDesk(t, promotedV0, newest).rehearses().done(t)
	if !strings.Contains(a.text, "cannot open a journal in format v0") || !strings.Contains(a.text, "loopx_works") {
		t.Errorf("the v0 copy is not skipped, or the migrated one not judged: %s", a.text)
	}
	if !fixture.Long() {
		return
	}
	newDesk(t, "1.2.4").rehearses().done(t)
	if a := newDesk(t, "1.0.5").tool("rehearse", "--arms", "sqlite", "--operations", "1"); a.exit == 0 || !strings.Contains(a.text, "loopx_too_old") {
		t.Errorf("with LoopX 1.0.5: %s", a.text)
	}
}

func TestPromotedGoalInAMovedRoot(t *testing.T) {
	t.Parallel()
	d := fixtureDesk(t, "promoted-1.2.4", newest)
	d.tool("status").done(t).saysOfLoopX(t, "compatible", newest)
	was := d.root
	d.root += "-moved"
	must(t, os.Rename(was, d.root))
	d.rewrite(d.registry(), was, d.root)
	d.addTodo().refused(t, "shadow_management_state_invalid")
	d.refuses(cutoverTo("sqlite:"), "shadow_state_moved", "state.json")
	must(t, os.Remove(filepath.Join(filepath.Dir(d.maintenance()), "state.json")))
	d.addTodo().done(t)
	d.tool(cutoverTo("sqlite:")...).done(t)
}

// A release before 1.0.4 writes to a frozen Goal, so accepting its hold is not enough.
func TestReleaseThatIgnoresTheSelector(t *testing.T) {
	t.Parallel()
	d := fixtureDesk(t, promotedV0, fixture.Scale("0.5.2", "1.0.0"))
	if status := d.tool("status").done(t); status.is("facts", "agents_can") != "unknown" {
		t.Errorf("status vouches for a LoopX that cannot use the Goal: %s", status.text)
	}
	freeze := withAccepted([]string{"freeze", "--to", "sqlite:"}, "loopx_too_old")
	d.refuses(freeze, "writers_not_stopped", "LoopX "+d.release+" can write to a frozen Goal")
	d.execute(append(freeze, "--writers-stopped")...).done(t)
	if a := d.ask("handoff-mode", "set", "--mode", "soft_claim").done(t); a.at("changed") != true {
		t.Errorf("the freeze stopped it: %s", a.text)
	}
}
