//go:build compat

package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// surface lists the commands and flags of a program in a source tree.
func surface(t *testing.T, tree, program string) []string {
	t.Helper()
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		filepath.Join("cmd", program, "zz_surface.go"): filepath.Join(fixture.Root(t), "internal/test/compat/testdata/surface.go"),
	}})
	check(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	check(t, os.WriteFile(path, overlay, 0o600))
	args := []string{"run", "-C", tree, "-overlay", path}
	if tree != fixture.Root(t) {
		args = append(args, released.BuildFlags...)
	}
	out, err := exec.Command("go", append(args, "./cmd/"+program)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool { return !strings.HasPrefix(line, program) })
}

func requireAll(t *testing.T, commit string, then, now []string) {
	t.Helper()
	if len(then) == 0 {
		t.Fatalf("nothing was found in %s", commit)
	}
	for _, item := range slices.Compact(slices.Sorted(slices.Values(then))) {
		if !slices.Contains(now, item) {
			t.Errorf("%s has %s, which is gone", commit, item)
		}
	}
}

func TestCommandsAndFlagsRemain(t *testing.T) {
	t.Parallel()
	for program, commits := range map[string][]string{"loopx-migrate": released.Commits, "loopx-fleet": released.Commits[1:]} {
		now := surface(t, fixture.Root(t), program)
		for _, commit := range commits {
			then := recordOf(t, commit, program+"-flags.txt", func() string {
				return strings.Join(surface(t, released.Source(t, commit), program), "\n")
			})
			requireAll(t, commit, strings.Split(then, "\n"), now)
		}
	}
}

// grep returns the first group of every match in the non-test files of a glob.
func grep(t *testing.T, glob, pattern string) (found []string) {
	t.Helper()
	paths, err := filepath.Glob(glob)
	check(t, err)
	expression := regexp.MustCompile(pattern)
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			for _, match := range expression.FindAllStringSubmatch(read(t, path), -1) {
				found = append(found, match[1])
			}
		}
	}
	return found
}

func TestRoutesRemain(t *testing.T) {
	const files, route = "/fleet/board/*.go", `\.Handle(?:Func)?\("([^"]+)"`
	for _, commit := range released.Commits[1:] {
		requireAll(t, commit, grep(t, released.Source(t, commit)+files, route), grep(t, fixture.Root(t)+files, route))
	}
}

func TestReasonCodesRemain(t *testing.T) {
	const code = `(?:Refuse\((?:hold\.)?Kind\w+, |usage(?:Error)?\(|Unreachable\()"([a-z0-9_]+)",`
	for _, commit := range released.Commits[1:] {
		source := released.Source(t, commit)
		requireAll(t, commit, append(grep(t, source+"/*/*.go", code), grep(t, source+"/*/*/*.go", code)...), reason.Codes())
	}
}
