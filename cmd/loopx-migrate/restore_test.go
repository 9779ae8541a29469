package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// The recipes of docs/backup.md, in projects and homes that have nothing of LoopX yet.
func TestBackupRecipes_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	desk, laptop := t.TempDir(), t.TempDir()
	for _, home := range []string{desk, laptop} {
		if err := os.Mkdir(filepath.Join(home, "project"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(desk, "loopx.tar.gz"), backuptest.State, 0o600); err != nil {
		t.Fatal(err)
	}
	const accept = " --accept commands_in_backup --reason mine --yes"
	for _, step := range []struct{ home, command, want string }{
		{desk, "restore ../loopx.tar.gz", "goal_id_required"},
		{desk, "restore ../loopx.tar.gz --goal-id shop --yes", "commands_in_backup"},
		{desk, "restore ../loopx.tar.gz --goal-id shop --handoff-mode hard_lease", "flag_without_effect"},
		{desk, "restore ../loopx.tar.gz --goal-id shop" + accept, "done"},
		{desk, "export --to archive:../x --hand-over", "flag_without_effect"},
		{desk, "export --to backup:../x --from sqlite", "flags_exclude"},
		{desk, "export --to backup:../plain.tar.gz --yes", "done"},
		{desk, "restore ../plain.tar.gz --yes", "goal_exists"},
		{desk, "export --to backup:../shop.tar.gz --hand-over --yes", "done"},
		{desk, "status", "handed_over"},
		{desk, "cutover --to file --yes", "handed_over"},
		{laptop, "restore DESK/shop.tar.gz" + accept, "done"},
		{laptop, "export --to backup:DESK/back.tar.gz --hand-over --yes", "done"},
		{desk, "restore ../back.tar.gz --yes", "done"},
		{desk, "status", "done"},
		{laptop, "abort --yes", "handed_over"},
		{laptop, "abort --accept handed_over:4 --reason unused --yes", "done"},
	} {
		words := strings.Fields("--output json --loopx none " + step.command)
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "DESK", desk)
		}
		r := startOn(clitest.Host{T: t, Home: step.home, Dir: filepath.Join(step.home, "project")}, words...).WaitJSON()
		if (r.Exit == 0) != (step.want == "done") || r.Exit != 0 && r.Reason() != step.want {
			t.Fatalf("want %s\n%s", step.want, r)
		}
	}
}
