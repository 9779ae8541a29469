package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// hostWithOwnMounts runs commands in a mount namespace, so that nothing stays mounted.
func hostWithOwnMounts(t *testing.T) clitest.Host {
	h := clitest.Local(t)
	h.Attr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	if os.Geteuid() != 0 {
		h.Attr.Cloneflags |= syscall.CLONE_NEWUSER
		h.Attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		h.Attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	return h
}

// mounting skips a test where that kind of mount is not possible, and says why.
func mounting(t *testing.T, script string) {
	t.Helper()
	if out, err := hostWithOwnMounts(t).Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Skipf("nothing was mounted: the system refuses it to this user (%v: %s)", err, strings.TrimSpace(string(out)))
	}
}

// A bind mount gives production another path without a link in it, and an overlay another
// device as well. Both are made, and rehearse is pointed at what they show.
func TestRehearseOnMountsOfProduction(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	program := BuiltProgram(t)
	dir, flags := RehearsedGoal(t, "small")
	runtime, other := filepath.Join(dir, "runtime"), t.TempDir()
	state := filepath.Join(dir, "project", ".codex", "goals", "demo-small")
	made := func(name string) string {
		path := filepath.Join(other, name)
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	place, lower, work := made("place"), made("lower"), filepath.Join(dir, "overlay-work")
	if err := os.Mkdir(work, 0o700); err != nil {
		t.Fatal(err)
	}
	bind := func(from string) string { return "mount --bind '" + from + "' '" + place + "'" }
	over := func(from string) string {
		return "mount -t overlay overlay -o 'lowerdir=" + lower + ",upperdir=" + from + ",workdir=" + work + "' '" + place + "'"
	}
	before := fixture.TreeHash(t, runtime)
	for name, c := range map[string]struct {
		script string
		more   []string
		way    string
	}{
		"a bind mount of the runtime root":     {bind(runtime), []string{"--work-dir", place}, "ancestor_inode"},
		"a folder below a bind mount of it":    {bind(runtime), []string{"--work-dir", filepath.Join(place, "goals")}, "ancestor_inode"},
		"a bind mount of a folder in it":       {bind(filepath.Join(runtime, "goals")), []string{"--work-dir", place}, "ancestor_inode"},
		"a bind mount of the folder above":     {bind(dir), []string{"--work-dir", filepath.Join(place, "runtime")}, "ancestor_inode"},
		"a bind mount of the state file's":     {bind(state), []string{"--work-dir", place}, "ancestor_inode"},
		"a bind mount of a configured path":    {bind(lower), []string{"--work-dir", place, "--production", lower}, "ancestor_inode"},
		"the result through a bind mount":      {bind(runtime), []string{"--out", filepath.Join(place, "result.json")}, "ancestor_inode"},
		"an overlay that writes through to it": {over(runtime), []string{"--work-dir", place}, "overlay"},
		"an overlay over the folder above":     {over(dir + "/project"), []string{"--work-dir", filepath.Join(place, ".codex", "goals", "demo-small")}, "overlay"},
		"the result through such an overlay":   {over(runtime), []string{"--out", filepath.Join(place, "result.json")}, "overlay"},
	} {
		t.Run(name, func(t *testing.T) {
			wordsOf := map[string]string{"ancestor_inode": "a folder above is", "overlay": "on an overlay mount"}
			mounting(t, c.script)
			words := append(append([]string{program}, flags...), append([]string{"rehearse"}, c.more...)...)
			r := hostWithOwnMounts(t).RunJSON(append([]string{"sh", "-ec", c.script + "\nexec \"$@\"", "sh"}, words...)...)
			if r.Reason() != "rehearsal_on_production" || !strings.Contains(r.Stdout, wordsOf[c.way]) {
				t.Errorf("want rehearsal_on_production, found by %s\n%s", c.way, r)
			}
		})
	}
	fixture.Unchanged(t, runtime, before)
}
