package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fixture/backuptest"
)

// backupHome is a home folder with an empty project, in which the built program runs.
type backupHome struct {
	t   *testing.T
	dir string
}

func newBackupHome(t *testing.T) backupHome {
	t.Helper()
	h := backupHome{t, t.TempDir()}
	for _, name := range []string{"project", "tmp", "nightly"} {
		if err := os.Mkdir(filepath.Join(h.dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

// run fails unless the command ends with the exit status and prints each text. It returns standard output.
func (h backupHome) run(stdin []byte, command string, exit int, says ...string) []byte {
	h.t.Helper()
	var stdout, stderr bytes.Buffer
	temp := filepath.Join(h.dir, "tmp")
	cmd := exec.Command("loopx-migrate", strings.Fields("--loopx none "+command)...)
	cmd.Dir, cmd.Env = filepath.Join(h.dir, "project"), append(os.Environ(), "HOME="+h.dir, "USERPROFILE="+h.dir, "TMPDIR="+temp, "TMP="+temp)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(stdin), &stdout, &stderr
	err := cmd.Run()
	screen := strings.Join(strings.Fields(stdout.String()+stderr.String()), " ")
	if left, _ := os.ReadDir(temp); cmd.ProcessState.ExitCode() != exit || len(left) > 0 {
		h.t.Fatalf("%s: %v, and %v is left: %.2000q", command, err, left, screen)
	}
	if _, err := parsePrintedCommands(stdout.String() + stderr.String()); err != nil {
		h.t.Errorf("%s prints a command that cannot be run: %v", command, err)
	}
	for _, text := range says {
		if absent, is := strings.CutPrefix(text, "!"); strings.Contains(screen, absent) == is {
			h.t.Errorf("%s: want %q in %.2000q", command, text, screen)
		}
	}
	return stdout.Bytes()
}

const acceptingCommands = " --accept commands_in_backup --reason mine --yes"

func TestBackupsThroughPipes(t *testing.T) {
	t.Parallel()
	desk, laptop := newBackupHome(t), newBackupHome(t)
	desk.run(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	if out := desk.run(nil, "export --to backup:-", 0, "standard output"); len(out) > 0 {
		t.Errorf("a preview wrote %q into the pipe", out)
	}
	piped := desk.run(nil, "--output json export --to backup:- --yes", 0, "backup_sha256")
	if members := backuptest.Unpack(t, piped); members[len(members)-1].Name != "manifest.json" || bytes.Contains(piped, []byte("backup_sha256")) {
		t.Errorf("the pipe got %.200q", piped)
	}
	desk.run(nil, "export --to backup:- --hand-over --yes", 2, "cannot be read back")
	desk.run(nil, "export --to archive:- --yes", 2, "backup:-")
	if _, err := os.Stat(filepath.Join(desk.dir, "project", "-")); err == nil {
		t.Error("the project has a file named -")
	}
	laptop.run(nil, "restore - --yes", 3, "empty")
	laptop.run(piped[:len(piped)/2], "restore - --yes", 3, "cut short")
	laptop.run(piped, "restore -"+acceptingCommands, 0)
	laptop.run(nil, "status", 0)

	desk.run(nil, "export --to archive:../shop.jsonl --yes", 0)
	archive, err := os.ReadFile(filepath.Join(desk.dir, "shop.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	laptop.run(archive, "verify -", 0, "portable archive", "shop unknown 3 4 (")
}

func TestTheNightlyBackup_Slow(t *testing.T) {
	t.Parallel()
	h := newBackupHome(t)
	for _, flags := range []string{"shop" + acceptingCommands, "imp --yes"} {
		h.run(backuptest.State, "restore - --goal-id "+flags, 0)
	}
	const all = "--registry .loopx/registry.json export --all --to "
	h.run(nil, "export --goal-id shop --to ../shop.tar.gz --yes", 3, "backup:../shop.tar.gz")
	h.run(nil, "export --goal-id shop --to backup:../missing/ --yes", 3, "folder_missing")
	h.run(nil, "export --goal-id shop --to backup:../one.tar.gz --yes", 0)
	h.run(nil, "export --goal-id shop --to backup:../one.tar.gz --yes", 5, "backup:FOLDER", "!next:")
	h.run(nil, all+"backup:../one.tar.gz --yes", 3, "one file for each Goal")
	h.run(nil, all+"backup:../nightly --hand-over --yes", 2)
	h.run(nil, all+"backup:../nightly", 0, "preview")
	h.run(nil, all+"backup:../nightly --yes", 0, "2 backups")
	if err := os.Truncate(filepath.Join(h.dir, "project", ".codex", "goals", "imp", "ACTIVE_GOAL_STATE.md"), 17<<20); err != nil {
		t.Fatal(err)
	}
	h.run(nil, all+"backup:../nightly --yes", 3, "1 backup ", "such as imp", "was written, but is incomplete")
	files, _ := filepath.Glob(filepath.Join(h.dir, "nightly", "*"))
	if len(files) != 4 {
		t.Fatalf("the folder has %q", files)
	}
	h.run(nil, "verify ../nightly", 0, "NOT IN THE BACKUP imp", "16 MiB")
	h.run(nil, "verify ../nightly/"+filepath.Base(files[2]), 0, "project 3 4 (")
}

func TestVerifyJudgesEachGoalOfABackup(t *testing.T) {
	t.Parallel()
	h, genuine, unchecked := newBackupHome(t), backuptest.Unpack(t, backuptest.State), backuptest.Unchecked(t, backuptest.State)
	capture := "authority-captures/" + authority.GoalHash("shop")
	h.run(backuptest.State, "verify -", 0, "imp ", "notes ", "none: Markdown files", " 3 4 (")
	h.run(unchecked.Without("authority-captures").Pack(t), "verify -", 0, " 3 4 (")
	h.run(genuine.Replace(capture, "shop", "shoq").Pack(t), "verify -", 3, "1 of the backup's 3 Goals", "checksum")
	h.run(unchecked.Replace(capture+"/authority.jsonl", validatedTodo, "todo_"+strings.Repeat("0", 24)).Pack(t), "verify -", 3, "history in the backup is damaged")
	h.run(genuine.Without("configuration-backup.json").Pack(t), "verify -", 3, "can be restored", "configuration-backup.json is missing")
	h.run(nil, "verify missing.tar.gz", 3, "backup_unreadable")
	h.run(backuptest.State, "verify --anchor 1:x -", 2)
}

const validatedTodo = "todo_a441db717b2ac83a2d57b3e4"
