//go:build faultinject

package crashtest

import (
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/systemtest"
)

func TestCase115FileSystemWithoutExclusiveRename(t *testing.T) {
	t.Setenv("LOOPX_MIGRATE_TRIAL", "1")
	s := prepareMarkdownScenario(t, filepath.Join(t.TempDir(), "runtime"))
	systemtest.Without(t, systemtest.ExclusiveRename, systemtest.HardLinks, systemtest.Chmod)
	for _, move := range []struct {
		words []string
		ends  string
	}{{filesToJournal, "file"}, {toSQLite, "sqlite"}, {[]string{"rollback"}, "file"}} {
		if s.do(move.words...); s.world.check(s.acknowledged) != move.ends {
			t.Fatalf("after %v %q takes writes", move.words, s.world.acceptingStore())
		}
	}
}

func TestAFileSystemWithoutLocksIsRefusedByName(t *testing.T) {
	s := prepareMarkdownScenario(t, filepath.Join(t.TempDir(), "runtime"))
	line := s.previewCommand(filesCutover...)
	systemtest.Without(t, systemtest.FileLocks)
	if r := s.exec(nil, line); r.ReasonCode != "platform_unsupported" || s.world.writable() != "legacy" {
		t.Errorf("%s: %s; %q takes writes", r.ReasonCode, r.Sentence, s.world.writable())
	}
}
