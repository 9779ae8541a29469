package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// backupHome is a home folder with an empty project, in which the built program runs.
type backupHome struct{ clitest.Host }

func newBackupHome(t *testing.T) backupHome {
	t.Helper()
	h := backupHome{clitest.New(t)}
	h.Dir = filepath.Join(h.Home, "project")
	for _, name := range []string{"project", "tmp", "nightly"} {
		if err := os.Mkdir(filepath.Join(h.Home, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

// expectOutput fails unless the command ends with the exit status and prints each text. It returns standard output.
func (h backupHome) expectOutput(stdin []byte, command string, exit int, says ...string) []byte {
	h.T.Helper()
	temp := filepath.Join(h.Home, "tmp")
	h.Stdin = append([]byte{}, stdin...) // always a pipe
	r := runOn(h.With("TMPDIR="+temp, "TMP="+temp), strings.Fields("--loopx none "+command)...).Want(h.T, exit)
	screen := r.Unwrapped()
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		h.T.Fatalf("want no temporary files, found %v\n%s", left, r)
	}
	if _, err := parsePrintedCommands(r.Text); err != nil {
		h.T.Errorf("%s prints a command that cannot be run: %v", command, err)
	}
	for _, text := range says {
		if absent, is := strings.CutPrefix(text, "!"); strings.Contains(screen, absent) == is {
			h.T.Errorf("%s: want %q in %.2000q", command, text, screen)
		}
	}
	return []byte(r.Stdout)
}

const acceptingCommands = " --accept commands_in_backup --reason mine --yes"

func TestBackupsThroughPipes(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	desk, laptop := newBackupHome(t), newBackupHome(t)
	desk.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	if out := desk.expectOutput(nil, "export --to backup:-", 0, "standard output"); len(out) > 0 {
		t.Errorf("a preview wrote %q into the pipe", out)
	}
	piped := desk.expectOutput(nil, "--output json export --to backup:- --yes", 0, "backup_sha256")
	if members := backuptest.Unpack(t, piped); members[len(members)-1].Name != "manifest.json" || bytes.Contains(piped, []byte("backup_sha256")) {
		t.Errorf("the pipe got %.200q", piped)
	}
	desk.expectOutput(nil, "export --to backup:- --hand-over --yes", 2, "cannot be read back")
	desk.expectOutput(nil, "export --to archive:- --yes", 2, "backup:-")
	if _, err := os.Stat(filepath.Join(desk.Home, "project", "-")); err == nil {
		t.Error("the project has a file named -")
	}
	laptop.expectOutput(nil, "restore - --yes", 3, "empty")
	laptop.expectOutput(piped[:len(piped)/2], "restore - --yes", 3, "cut short")
	laptop.expectOutput(piped, "restore -"+acceptingCommands, 0)
	laptop.expectOutput(nil, "status", 0)

	desk.expectOutput(nil, "export --to archive:../shop.jsonl --yes", 0)
	archive, err := os.ReadFile(filepath.Join(desk.Home, "shop.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	laptop.expectOutput(archive, "verify -", 0, "portable archive", "shop unknown 3 4 (")
}

func TestTheNightlyBackup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := newBackupHome(t)
	for _, flags := range []string{"shop" + acceptingCommands, "imp --yes"} {
		h.expectOutput(backuptest.State, "restore - --goal-id "+flags, 0)
	}
	const all = "--registry .loopx/registry.json export --all --to "
	h.expectOutput(nil, "export --goal-id shop --to ../shop.tar.gz --yes", 3, "backup:../shop.tar.gz")
	h.expectOutput(nil, "export --goal-id shop --to backup:../missing/ --yes", 3, "folder_missing")
	h.expectOutput(nil, "export --goal-id shop --to backup:../one.tar.gz --yes", 0)
	h.expectOutput(nil, "export --goal-id shop --to backup:../one.tar.gz --yes", 5, "backup:FOLDER", "!  loopx-migrate ")
	h.expectOutput(nil, all+"backup:../one.tar.gz --yes", 3, "one file for each Goal")
	h.expectOutput(nil, all+"backup:../nightly --hand-over --yes", 2)
	h.expectOutput(nil, all+"backup:../nightly", 0, "preview")
	h.expectOutput(nil, all+"backup:../nightly --yes", 0, "2 backups")
	if err := os.Truncate(filepath.Join(h.Home, "project", ".codex", "goals", "imp", "ACTIVE_GOAL_STATE.md"), 17<<20); err != nil {
		t.Fatal(err)
	}
	h.expectOutput(nil, all+"backup:../nightly --yes", 3, "1 backup ", "such as imp", "was written, but is incomplete")
	files, _ := filepath.Glob(filepath.Join(h.Home, "nightly", "*"))
	if len(files) != 4 {
		t.Fatalf("the folder has %q", files)
	}
	h.expectOutput(nil, "verify ../nightly", 0, "NOT IN THE BACKUP imp", "16 MiB")
	h.expectOutput(nil, "verify ../nightly/"+filepath.Base(files[2]), 0, "project 3 4 (")
}

func TestVerifyJudgesEachGoalOfABackup(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h, genuine, unchecked := newBackupHome(t), backuptest.Unpack(t, backuptest.State), backuptest.Unchecked(t, backuptest.State)
	capture := "authority-captures/" + authority.GoalHash("shop")
	h.expectOutput(backuptest.State, "verify -", 0, "imp ", "notes ", "none: Markdown files", " 3 4 (")
	h.expectOutput(unchecked.Without("authority-captures").Pack(t), "verify -", 0, " 3 4 (")
	h.expectOutput(genuine.Replace(capture, "shop", "shoq").Pack(t), "verify -", 3, "1 of the backup's 3 Goals", "checksum")
	h.expectOutput(unchecked.Replace(capture+"/authority.jsonl", validatedTodo, "todo_"+strings.Repeat("0", 24)).Pack(t), "verify -", 3, "history in the backup is damaged")
	h.expectOutput(genuine.Without("configuration-backup.json").Pack(t), "verify -", 3, "can be restored", "configuration-backup.json is missing")
	h.expectOutput(nil, "verify missing.tar.gz", 3, "backup_unreadable")
	h.expectOutput(backuptest.State, "verify --anchor 1:x -", 2)
}

const validatedTodo = "todo_a441db717b2ac83a2d57b3e4"
