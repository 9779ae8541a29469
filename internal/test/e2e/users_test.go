package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// osUser is an operating-system user without a name, as whom the program is really run.
type osUser struct {
	uid    uint32
	groups []uint32
}

func (p osUser) principal() string { return "os:#" + strconv.FormatUint(uint64(p.uid), 10) }

// Users of the tests. Two share a group; the third belongs to nothing.
const team = 54320

var (
	ada     = osUser{54321, []uint32{team}}
	bob     = osUser{54322, []uint32{team}}
	mallory = osUser{54323, nil}
)

// multiUserGoal is a Goal that belongs to ada, and a copy of the program that anybody may run.
type multiUserGoal struct {
	*testing.T
	dir, program string
}

// newMultiUserGoal gives the Goal away with these modes for folders and files.
func newMultiUserGoal(t *testing.T, folders, files fs.FileMode) multiUserGoal {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can run as other users")
	}
	h := multiUserGoal{t, fixture.ShortCopy(t, "goal-file-v1"), filepath.Join(t.TempDir(), "loopx-migrate")}
	copyProgram(t, h.program)
	for _, above := range []string{filepath.Dir(h.dir), filepath.Dir(filepath.Dir(h.program))} {
		if err := os.Chmod(above, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	err := filepath.WalkDir(h.dir, func(path string, entry fs.DirEntry, err error) error {
		mode := files
		if entry.IsDir() {
			mode = folders
		}
		return errors.Join(err, os.Chown(path, int(ada.uid), team), os.Chmod(path, mode))
	})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// runAs runs the program as a user and demands the exit status. root runs as itself.
func (h multiUserGoal) runAs(p osUser, exit int, args ...string) JSONResult {
	h.Helper()
	var o JSONResult
	h.host(p).Run(h.argv(args...)...).Want(h.T, exit).Decode(h.T, &o)
	return o
}

func (h multiUserGoal) argv(args ...string) []string {
	return append([]string{h.program, "--output=json", "--runtime-root=" + filepath.Join(h.dir, "runtime"), "--goal-id=harbour-crane"}, args...)
}

// host runs commands as a user whose variables claim another name.
func (h multiUserGoal) host(p osUser) clitest.Host {
	host := clitest.Host{T: h.T, Home: "/", Bare: true}.With("PATH="+os.Getenv("PATH"), "TMPDIR=/tmp", "USER=#54321", "LOGNAME=#54321")
	if p.uid != 0 {
		host.Attr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: p.uid, Gid: p.uid, Groups: p.groups}}
	}
	return host
}

// copyProgram copies the program out of the test binary's folder, which is closed to other users. A file that this
// process wrote itself could still be open in a child of a parallel test, and then cannot be executed.
func copyProgram(t *testing.T, to string) {
	t.Helper()
	from, err := exec.LookPath("loopx-migrate")
	clitest.Must(t, err)
	clitest.Local(t).Run("install", "-m", "755", from, to).OK(t)
}

// previewAndExecute previews a command as a user, runs the line that was printed, and returns it.
func (h multiUserGoal) previewAndExecute(p osUser, args ...string) []string {
	h.Helper()
	line := h.runAs(p, 0, args...).Next.Argv[4:] // after the program and the flags of as
	if got := h.runAs(p, 0, line...); got.Status != output.Done {
		h.Errorf("%v: %s", line, got.Status)
	}
	return line
}

func (h multiUserGoal) tree() fixture.Tree { return fixture.TreeHash(h.T, h.dir) }

func (h multiUserGoal) unchanged(before fixture.Tree) {
	h.Helper()
	if diff := before.Diff(h.tree()); len(diff) > 0 {
		h.Errorf("changed: %v", diff)
	}
}

// A second user of one machine: denied without a grant, whatever had succeeded; at work
// with one; and what he makes locks nobody out.
func TestSecondUserWithAndWithoutGrant_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := newMultiUserGoal(t, 0o770|fs.ModeSetgid, 0o660)
	if got := h.runAs(bob, 3, "freeze", "--to", "sqlite:"); got.ReasonCode != "permission_denied" {
		t.Errorf("a preview says %s", got.ReasonCode)
	}
	adas := h.runAs(ada, 0, "freeze", "--to", "sqlite:", "--operation-id", "op-shared").Next.Argv[4:]
	h.runAs(bob, 3, adas...) // fresh under his name: the refusal is stored
	before := h.tree()
	for range 3 {
		if got := h.runAs(bob, 3, adas...); got.ReasonCode != "permission_denied" {
			t.Errorf("%s", got.ReasonCode)
		}
	}
	h.runAs(mallory, 7, adas...) // cannot read the Goal at all
	h.unchanged(before)

	h.previewAndExecute(ada, "grant", bob.principal())
	if got := h.runAs(bob, 3, adas...); got.ReasonCode != "permission_denied" || !got.Facts.Replayed {
		t.Errorf("the refusal that was stored under his id: %s, replayed %v", got.ReasonCode, got.Facts.Replayed)
	}
	h.previewAndExecute(bob, "freeze", "--to", "sqlite:")
	h.previewAndExecute(bob, "import")
	h.previewAndExecute(bob, "compare")
	promoted := h.previewAndExecute(bob, "promote")
	first := h.runAs(bob, 0, promoted...)

	revoked := h.previewAndExecute(ada, "revoke", bob.principal())
	before = h.tree()
	for range 3 {
		if got := h.runAs(bob, 3, promoted...); got.ReasonCode != "permission_denied" || len(got.Facts.Result) != 0 || got.Facts.Replayed {
			t.Errorf("after the withdrawal: %+v", got)
		}
	}
	h.unchanged(before)
	h.runAs(ada, 0, revoked...)
	h.unchanged(before)
	h.previewAndExecute(ada, "grant", bob.principal())
	again := h.runAs(bob, 0, promoted...)
	if !again.Facts.Replayed || len(again.Facts.Result) == 0 || !equalJSON(again.Facts.Result, first.Facts.Result) {
		t.Errorf("after the grant's return: %+v", again.Facts)
	}

	h.runAs(ada, 0, "verify", "sqlite:")
	h.previewAndExecute(ada, "rollback") // writes into the database that bob made, and moves what he moved
	h.runAs(ada, 0, "verify", "file:")
	h.runAs(ada, 0, "manifest", "verify")
	if got := h.runAs(ada, 0, "status"); got.Status != "rolled_back" {
		t.Errorf("status %s", got.Status)
	}
}

func equalJSON(a, b map[string]any) bool {
	one, _ := json.Marshal(a)
	two, _ := json.Marshal(b)
	return bytes.Equal(one, two)
}

// Grants that a user cannot read may hold his own: they are not said to lack it.
func TestUnreadableGrantsAreSaid(t *testing.T) {
	t.Parallel()
	h := newMultiUserGoal(t, 0o770|fs.ModeSetgid, 0o660)
	if got := h.runAs(bob, 3, "freeze", "--to", "sqlite:"); !strings.Contains(got.Facts.Holds[0].Detail, "holds no grant") {
		t.Errorf("without grants: %+v", got.Facts.Holds)
	}
	h.previewAndExecute(ada, "grant", bob.principal())
	paths, err := filepath.Glob(filepath.Join(h.dir, "runtime", "authority-transition", "loopx-migrate", "*", "grants.json"))
	if err != nil || len(paths) != 1 {
		t.Fatal(paths, err)
	}
	if err := os.Chmod(paths[0], 0o600); err != nil {
		t.Fatal(err)
	}
	got := h.runAs(bob, 3, "freeze", "--to", "sqlite:")
	said := got.Facts.Holds[0].Detail
	if got.ReasonCode != "permission_denied" || strings.Contains(said, "holds no grant") || !strings.Contains(said, "cannot read the grants") {
		t.Errorf("%s: %s", got.ReasonCode, said)
	}
}

// Root is nobody special: it needs a grant. What it makes belongs to the folder's owner,
// who could not open it otherwise.
func TestRootNeedsAGrantAndLeavesFilesToTheirOwner(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := newMultiUserGoal(t, 0o700, 0o600)
	root := osUser{}
	if got := h.runAs(root, 3, "freeze", "--to", "sqlite:"); got.ReasonCode != "permission_denied" {
		t.Errorf("a preview says %s", got.ReasonCode)
	}
	h.previewAndExecute(ada, "grant", "os:root")
	h.previewAndExecute(root, "freeze", "--to", "sqlite:")
	h.previewAndExecute(root, "import")
	h.previewAndExecute(root, "compare")
	h.previewAndExecute(root, "promote")
	err := filepath.WalkDir(h.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		if owner := info.Sys().(*syscall.Stat_t).Uid; owner != ada.uid || info.Mode()&0o022 != 0 {
			t.Errorf("%s belongs to %d, %v", strings.TrimPrefix(path, h.dir), owner, info.Mode())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	h.previewAndExecute(ada, "rollback")
	h.runAs(ada, 0, "manifest", "verify")
	if got := h.runAs(mallory, 7, "status"); got.ReasonCode == "" {
		t.Error("a stranger reads a private Goal")
	}
}
