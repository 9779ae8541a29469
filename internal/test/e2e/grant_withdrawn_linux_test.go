package e2e

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// waitForOpen returns what waits until a process opens the file.
func waitForOpen(t *testing.T, path string) (wait func()) {
	t.Helper()
	watch, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := unix.InotifyAddWatch(watch, path, unix.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	return func() {
		_, err := unix.Read(watch, make([]byte, 4096))
		if err != nil || unix.Close(watch) != nil {
			t.Fatal(err)
		}
	}
}

// A command that held a grant when it began and waits for the lock, while the command that
// holds the lock withdraws that grant: it is denied, and not one byte of the Goal changes.
func TestGrantWithdrawnWhileACommandWaits_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := newMultiUserGoal(t, 0o770|fs.ModeSetgid, 0o660)
	root := osUser{}
	h.previewAndExecute(ada, "grant", bob.principal())
	h.previewAndExecute(ada, "grant", "os:root")
	bobs := h.runAs(bob, 0, "freeze", "--to", "sqlite:").Next.Argv[4:]
	withdraw := h.runAs(root, 0, "revoke", bob.principal()).Next.Argv[1:]

	// The withdrawal stands still before its sixth effect: it has the lock, and the grants are
	// about to be replaced.
	gate := filepath.Join(t.TempDir(), "gate")
	withdrawal := StartWithFaults(h.host(root).With("LM_PAUSE=6:"+gate), withdraw...)
	withdrawal.AwaitPause(gate)
	before := h.tree()
	locks, err := filepath.Glob(filepath.Join(h.dir, "runtime", "authority-transition", "loopx-migrate", "*", "operator.lock*"))
	if err != nil || len(locks) != 1 {
		t.Fatal(locks, err)
	}
	waits := waitForOpen(t, locks[0])
	denied := make(chan JSONResult, 1)
	go func() { defer close(denied); denied <- h.runAs(bob, 3, bobs...) }()
	waits() // he was asked for his grant, had it, and now asks for the lock
	WriteFile(t, gate, nil)
	if r := withdrawal.Wait().OK(t); r.Str("status") != output.Done {
		t.Errorf("want the grant withdrawn\n%s", r)
	}
	if got := <-denied; got.ReasonCode != "permission_denied" || len(got.Facts.Result) != 0 {
		t.Errorf("the command that waited: %+v", got)
	}
	for _, line := range before.Diff(h.tree()) {
		if !strings.Contains(line, "loopx-migrate/") || strings.Contains(line, "manifest.json") {
			t.Errorf("changed: %s", line)
		}
	}
	if got := h.runAs(ada, 0, "status"); got.Status != "none" {
		t.Errorf("status is %s", got.Status)
	}
	before = h.tree()
	h.runAs(bob, 3, bobs...)
	h.unchanged(before)
}
