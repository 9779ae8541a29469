//go:build interop && linux

package interop

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A new release of LoopX may keep something of a Goal in a new place. A backup would then lose it silently.
func TestTheTableOfPartsKnowsEveryFileAndKey_Slow(t *testing.T) {
	t.Parallel()
	c := newUser(t)
	c.configure()
	c.loopx("quota", "should-run", "--goal-id", goalID, "--agent-id", "agent-north").OK(t)
	root := filepath.Join(c.Home, ".loopx")

	seen := map[parts.File]bool{}
	clitest.Must(t, filepath.WalkDir(c.Home, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || backup.Transient(path) || path == filepath.Join(c.Dir, "GOAL.md") { // the project's own document
			return err
		}
		base, dir := parts.Home, c.Home
		if strings.HasPrefix(path, root+"/") {
			base, dir = parts.Root, root
		} else if strings.HasPrefix(path, c.Dir+"/") {
			base, dir = parts.Project, c.Dir
		}
		part, known := parts.Classify(goalID, base, path[len(dir)+1:])
		if seen[part] = true; !known {
			t.Errorf("the table of parts lacks the file %s", path[len(c.Home)+1:])
		}
		return nil
	}))
	for _, part := range []parts.File{parts.Runs, parts.Declarations, parts.GoalFolder, parts.Cadence, parts.Preferences, parts.Notes} {
		if !seen[part] {
			t.Errorf("LoopX no longer keeps the %s in %s", part.Name, part.Path(goalID))
		}
	}
	if scopes, err := backup.PreferenceScopes(root); err != nil || len(scopes) != 1 {
		t.Errorf("the remembered instructions have the scopes %v: %v", scopes, err)
	}

	for _, path := range []string{filepath.Join(c.Dir, ".loopx", "registry.json"), filepath.Join(root, registry.Global)} {
		text, err := os.ReadFile(path)
		clitest.Must(t, err)
		parsed, err := registry.Parse(text)
		clitest.Must(t, err)
		entry := parsed.Entry(goalID)
		coordination, err := registry.ParseObject(entry.Get("coordination"))
		clitest.Must(t, err)
		for prefix, object := range map[string]registry.Object{"": entry, "coordination.": coordination} {
			for _, field := range object {
				if _, known := parts.GroupOf(strings.Split(prefix+field.Key, ".")...); !known {
					t.Errorf("the table of parts lacks the key %s%s of %s", prefix, field.Key, filepath.Base(path))
				}
			}
		}
		if _, withheld := parts.PolicyOf(entry); len(withheld) > 0 {
			t.Errorf("%s has commands or paths in its policy: %q", filepath.Base(path), withheld)
		}
	}
}
