//go:build compat

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// Release 0.10.0 renders Markdown files by other rules, and may have staged them before it was killed.
// Release 0.11.0 writes the archive during the downtime.
func TestRollbackToMarkdownThatAReleaseLeftUnfinished(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"5a0f1264", "7e91d283"} {
		t.Run(release, func(t *testing.T) {
			finishRollbacksOf(t, released.Program(t, release, "loopx-migrate", "faultinject"))
		})
	}
}

func finishRollbacksOf(t *testing.T, earlier string) {
	for _, written := range []string{"archive.jsonl", "return/files.json", "before-rollback"} {
		for command, store := range map[string]string{"resume": "legacy", "abort": "sqlite"} {
			t.Run(fmt.Sprint(command, " after ", written), func(t *testing.T) {
				t.Parallel()
				g := newGoal(t, earlier, route{"legacy", "sqlite"})
				g.steps("cutover")
				g.succeed("write", "probe-writer")
				g.killAfterWriting(written, g.previewOnly("rollback", "--max-stall", "5m"))

				g.program = fixture.Program(t, "loopx-migrate")
				g.execute(command)

				require.Contains(t, string(g.succeed("list", "goals").text), `"authority": "`+store+`"`)
				g.succeed("status", "status")
				g.succeed("verify", "manifest", "verify")
			})
		}
	}
}

// Release 0.15.0 is the first with version 3 of the manifest.
func TestExportToMarkdownThatAReleaseLeftOpen(t *testing.T) {
	t.Parallel()
	earlier := released.Program(t, "b2871b89", "loopx-migrate", "faultinject")
	for _, written := range []string{"return/files.json", "before-rollback"} {
		for command, store := range map[string]string{"resume": "legacy", "abort": "sqlite"} {
			t.Run(command+" after "+written, func(t *testing.T) {
				t.Parallel()
				g := newGoal(t, earlier, route{"legacy", "sqlite"})
				g.steps("cutover")
				g.succeed("write", "probe-writer")
				g.killAfterWriting(written, g.previewOnly("cutover", "--to", "legacy", "--max-stall", "5m"))
				manifest := read(t, g.dir+"/runtime/authority-transition/loopx-migrate/*/manifest.json")
				require.Contains(t, manifest, "manifest_v3")

				g.program = fixture.Program(t, "loopx-migrate")
				g.execute(command)

				require.Contains(t, string(g.succeed("list", "goals").text), `"authority": "`+store+`"`)
				g.succeed("status", "status")
				g.succeed("verify", "manifest", "verify")
			})
		}
	}
}

// killAfterWriting needs a program with the tag faultinject.
func (g *goal) killAfterWriting(file string, args []string) {
	killed := exec.Command(g.program, args...)
	killed.Env = slices.Concat(g.env,
		[]string{"LM_FAULT=kill-after:1", "LM_FAULT_OP=rename,link", "LM_FAULT_MATCH=" + file})
	require.ErrorContains(g.t, killed.Run(), "killed")
}

// Release 0.16.0 takes a shortened state file for a truncated one, and stages it with the saved prose.
func TestRollbackThatHasMergedProseIsResumedOrAborted(t *testing.T) {
	t.Parallel()
	earlier := released.Program(t, "712dc128", "loopx-migrate", "faultinject")
	for _, written := range []string{"return/files.json", "before-rollback"} {
		for command, store := range map[string]string{"resume": "legacy", "abort": "sqlite"} {
			t.Run(command+" after "+written, func(t *testing.T) {
				t.Parallel()
				g := newGoal(t, earlier, route{"legacy", "sqlite"})
				g.steps("cutover")
				kept, _, _ := strings.Cut(read(t, g.data), "## User Todo")
				check(t, os.WriteFile(onlyMatch(t, g.data), []byte(kept+"Agents must never merge.\n"), 0o600))
				g.killAfterWriting(written, g.previewOnly("rollback", "--max-stall", "5m"))

				g.program = fixture.Program(t, "loopx-migrate")
				g.execute(command)

				require.Contains(t, string(g.succeed("list", "goals").text), `"authority": "`+store+`"`)
				require.Contains(t, read(t, g.data), "Agents must never merge.")
				g.succeed("verify", "manifest", "verify")
			})
		}
	}
}
