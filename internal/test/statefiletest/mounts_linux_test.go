package statefiletest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// inMountNamespace reports whether the test may mount. If not, it has run the test in a process that may.
// Only long runs do so, because containers often forbid it.
func inMountNamespace(t *testing.T) bool {
	const variable = "LOOPX_MIGRATE_TEST_MOUNTS"
	if os.Getenv(variable) != "" || !fixture.Long() {
		return fixture.Long()
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	child.Env = append(os.Environ(), variable+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, Unshareflags: syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}}
	out, err := child.CombinedOutput()
	if _, ran := errors.AsType[*exec.ExitError](err); err != nil && !ran {
		t.Skipf("no mount namespace: %v", err)
	}
	if t.Logf("%s", out); err != nil {
		t.Fail()
	}
	return false
}

func (b bakery) mount(source, target, kind string, flags uintptr, options string) (unmount func()) {
	b.check(syscall.Mount(source, target, kind, flags, options))
	unmount = func() { _ = syscall.Unmount(target, syscall.MNT_DETACH) }
	b.t.Cleanup(unmount)
	return unmount
}

func TestMountedStateFileIsNamedBeforeTheFreeze(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}
	b := newBakery(t, fixture.BakeryState)
	b.run(leaveFiles)
	unmount := b.mount(b.StateFile, b.StateFile, "", syscall.MS_BIND, "")
	_ = b.refuses(project, "state_file_mounted")
	unmount()
	b.run(project)
	unmount = b.mount(b.StateFile, b.StateFile, "", syscall.MS_BIND, "")
	_ = b.refuses(backToFiles, "state_file_mounted")
	unmount()

	folder := filepath.Dir(b.StateFile)
	b.mount(folder, folder, "", syscall.MS_BIND, "")
	b.run(backToFiles)
	if b.state() != fixture.BakeryState {
		t.Errorf("the state file is\n%s", b.state())
	}
}

func TestFullDiskIsNamedWithItsFigures(t *testing.T) {
	if !inMountNamespace(t) {
		return
	}
	figures := regexp.MustCompile(`[\d.]+ [kM]B needed, \d+ k?B free`)
	failed, moved := 0, 0
	for free := int64(0); free <= 320<<10; free += 8 << 10 {
		b := newBakery(t, fixture.BakeryState)
		root := filepath.Join(b.Dir, "runtime")
		b.mount("tmpfs", root, "tmpfs", 0, "size=8m")
		filler := filepath.Join(root, "filler")
		leave := func(free int64) {
			var disk syscall.Statfs_t
			b.check(errors.Join(os.RemoveAll(filler), syscall.Statfs(root, &disk)))
			b.check(os.WriteFile(filler, make([]byte, int64(disk.Bavail)*int64(disk.Bsize)-free), 0o600)) //nolint:unconvert // its type differs between processors
		}
		requireHold := func(r migrate.Request) {
			leave(16 << 10)
			if holds := b.refuses(r, "no_space").Holds; !figures.MatchString(holds[0].Detail) || !strings.Contains(holds[0].Detail, " 16 kB free") {
				t.Errorf("%s: %+v", r.Command, holds)
			}
			b.check(os.Remove(filler))
		}
		requireHold(leaveFiles)

		plan, err := b.goal.Preview(t.Context(), leaveFiles)
		b.check(err)
		fill := sync.OnceFunc(func() { leave(free) })
		b.goal.Flow.Clock = func() time.Time {
			if _, err := os.Stat(b.goal.Flow.Place.WriterFence()); err == nil {
				fill()
			}
			return time.Now()
		}
		if _, err = b.goal.Execute(t.Context(), plan); err == nil {
			moved++
			requireHold(backToFiles)
			continue
		}
		failed++
		if refusal := failure.AsRefusal(err); refusal.Reason != "no_space" || !figures.MatchString(refusal.Sentence) || strings.Contains(refusal.Error(), "COMMIT") {
			t.Errorf("%d bytes free: %v", free, err)
		}
		b.check(os.Remove(filler))
		if !b.live() {
			t.Fatalf("%d bytes free: the move was not undone", free)
		}
		b.run(leaveFiles)
	}
	if failed == 0 || moved == 0 {
		t.Errorf("%d moves failed and %d did not", failed, moved)
	}
}
