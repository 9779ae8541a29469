//go:build compat

package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

const (
	acceptCommands = " --accept commands_in_backup --reason mine --yes"
	inProject      = "--registry .loopx/registry.json "
)

// inHome runs a program in a home folder, which is also the project. It fails unless the exit status and the reason are as wanted.
func inHome(t *testing.T, home, program, command string, exit int, reason string) (output string) {
	t.Helper()
	cmd := exec.Command(program, strings.Fields("--output json --loopx none --goal-id shop --runtime-root root "+command)...)
	cmd.Dir, cmd.Env = home, append(os.Environ(), "HOME="+home)
	out, _ := cmd.Output()
	var answer struct {
		Reason string `json:"reason_code"`
	}
	if err := json.Unmarshal(out, &answer); err != nil || cmd.ProcessState.ExitCode() != exit || reason != "" && answer.Reason != reason {
		t.Fatalf("%s: want exit %d with %q, got %v: %s", command, exit, reason, cmd.ProcessState, out)
	}
	return string(out)
}

func homeWithShop(t *testing.T, program string) string {
	t.Helper()
	home := t.TempDir()
	check(t, os.WriteFile(filepath.Join(home, "loopx.tar.gz"), backuptest.State, 0o600))
	inHome(t, home, program, "restore loopx.tar.gz"+acceptCommands, 0, "")
	return home
}

func TestBackupsOfRelease040(t *testing.T) { testBackupsOf(t, "cdcd3163") }

func TestBackupsOfRelease050(t *testing.T) { testBackupsOf(t, "dedd2185") }

func TestBackupsOfRelease060(t *testing.T) { testBackupsOf(t, firstWithBackupV3) }

const firstWithBackupV3 = "d93e460b" // release 0.6.0

func testBackupsOf(t *testing.T, release string) {
	t.Helper()
	t.Parallel()
	old, now := released.Program(t, release, "loopx-migrate"), fixture.Program(t, "loopx-migrate")
	desk := homeWithShop(t, old)
	inHome(t, desk, old, inProject+"export --to backup:plain.tar.gz --yes", 0, "")
	inHome(t, desk, old, inProject+"export --to backup:away.tar.gz --hand-over --yes", 0, "")
	for _, name := range []string{"plain.tar.gz", "away.tar.gz"} {
		laptop := t.TempDir()
		inHome(t, laptop, now, "verify "+filepath.Join(desk, name), 0, "")
		inHome(t, laptop, now, "restore "+filepath.Join(desk, name)+acceptCommands, 0, "")
		inHome(t, laptop, now, "status", 0, "")
		const log = "root/goals/shop/rollout-event-log.jsonl"
		if read(t, filepath.Join(laptop, log)) != read(t, filepath.Join(desk, log)) ||
			!strings.Contains(read(t, filepath.Join(laptop, ".loopx/goals/shop/ACTIVE_GOAL_STATE.md")), "make%20test") {
			t.Errorf("%s: the log or the state file is not restored", name)
		}
	}
	inHome(t, desk, now, "abort --accept handed_over:4 --reason unused --yes", 0, "")
	if _, err := os.Stat(filepath.Join(desk, "away.tar.gz")); err == nil {
		t.Error("the file of the hand-over is still there")
	}
}

func TestAHandOverThatRelease030Revived(t *testing.T) {
	t.Parallel()
	now := fixture.Program(t, "loopx-migrate")
	desk := homeWithShop(t, now)
	inHome(t, desk, now, inProject+"export --to backup:away.tar.gz --hand-over --yes", 0, "")
	inHome(t, desk, released.Program(t, "b1effc32", "loopx-migrate"), "abort --without-record --yes", 0, "")
	if out := inHome(t, desk, now, "status", 6, "handed_over"); !strings.Contains(out, "takes writes again") {
		t.Errorf("status says %s", out)
	}
	inHome(t, desk, now, "abort --yes", 3, "handed_over")
	inHome(t, desk, now, "abort --accept handed_over:4 --reason unused --yes", 0, "")
	inHome(t, desk, now, "status", 0, "")
}
