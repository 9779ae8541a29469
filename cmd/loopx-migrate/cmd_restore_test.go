package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func (h backupHome) put(path, text string) {
	h.T.Helper()
	path = filepath.Join(h.Home, filepath.FromSlash(path))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		h.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.T.Fatal(err)
	}
}

func (h backupHome) has(path, want string) {
	h.T.Helper()
	if got, err := os.ReadFile(filepath.Join(h.Home, filepath.FromSlash(path))); string(got) != want {
		h.T.Errorf("%s is %q, want %q: %v", path, got, want, err)
	}
}

// withTwoGoals has shop in the folder project, and imp in src/imp. Neither is in the machine's registry.
func withTwoGoals(t *testing.T) backupHome {
	t.Helper()
	h := newBackupHome(t)
	h.put("src/imp/.git/HEAD", "")
	h.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	h.withInput(backuptest.State).
		RunCLI("--registry ../src/imp/.loopx/registry.json restore - --goal-id imp --yes").OK(t)
	return h
}

func TestAFolderGivesEachGoalsNewestBackup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const notes = "project/.loopx/goals/shop/notes.md"
	desk, laptop := withTwoGoals(t), newBackupHome(t)
	folder := filepath.Join(desk.Home, "nightly")
	for _, day := range []string{"Monday", "Tuesday", "Wednesday"} {
		desk.put(notes, day)
		desk.RunCLI("export --all --to backup:../nightly --yes").OK(t)
	}
	desk.put("nightly/photos.tar.gz", "not a backup")
	desk.RunCLI("--registry ../src/imp/.loopx/registry.json export --to backup:../nightly --hand-over --yes").OK(t)
	desk.RunCLI("verify ../nightly").
		Want(t, 0, "newest backup", "photos.tar.gz is passed over", "is a hand-over of imp")

	laptop.put("src/imp/.git/HEAD", "")
	laptop.RunCLI("restore "+folder).Want(t, 2, "--all", "imp, shop")
	laptop.RunCLI("restore "+folder+" --goal-id imp").Want(t, 3, "hand-over")
	laptop.RunCLI("restore "+folder+" --all --take backup:prose").Want(t, 2, "with --all")
	laptop.RunCLI("restore "+folder+" --all"+acceptingCommands).
		Want(t, 0, "1 done, 1 skipped", "may be live on another machine")
	laptop.has(notes, "Wednesday")
	laptop.has("src/imp/.loopx/registry.json", "")

	laptop.put(notes, "Thursday")
	laptop.RunCLI("restore "+folder+" --all --yes").Want(t, 0, "differs from the backup", "--take backup:"+notes).
		WantAbsent(t, "lacks nothing")
	printed := laptop.RunCLI("restore "+folder+" --goal-id shop --take backup --yes").
		Want(t, 0, "To take the other versions")
	laptop.has(notes, "Wednesday")
	_, command, _ := strings.Cut(printed.Stdout, "versions:\n  loopx-migrate ")
	laptop.RunCLI(strings.NewReplacer("--confirm", "--yes", "--loopx none", "").Replace(command)).OK(t)
	laptop.has(notes, "Thursday")

	desk.put("nightly/shop-2999-01-01T000000Z-abcdef.tar.gz", "")
	desk.RunCLI("verify ../nightly").Want(t, 3, "shop-2999", "the one before it is")
	laptop.RunCLI("restore "+folder+" --all --yes").Want(t, 3, "shop-2999", "the one before it is")
}

// lastPrintedCommand returns the last command on a screen, in the form that backupHome.RunCLI takes.
func lastPrintedCommand(t *testing.T, screen string) string {
	t.Helper()
	commands := commandOnScreen.FindAllStringSubmatch(screen, -1)
	if len(commands) == 0 {
		t.Fatalf("no command is printed: %s", screen)
	}
	return strings.Join(e2e.OmitFlags(strings.Fields(commands[len(commands)-1][2]), "loopx", "confirm", "yes"), " ")
}

func TestAnIncompleteBackupNamesTheCompleteOne_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const all, notes = "export --all --to backup:../nightly --yes", "project/.loopx/goals/shop/notes.md"
	h := newBackupHome(t)
	h.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	h.RunCLI(all).OK(t)
	h.put(notes, "Buy flour.")
	h.RunCLI("export --to backup:../nightly/complete.tar.gz --yes").OK(t)
	project, err := filepath.EvalSymlinks(filepath.Join(h.Home, "project"))
	clitest.Must(t, err)
	h.put(".loopx/registry.global.json", fmt.Sprintf(`{"goals": [{"id": "shop", "repo": %q, "source_registry": %q, `+
		`"state_file": ".loopx/goals/shop/ACTIVE_GOAL_STATE.md"}]}`, project, filepath.Join(project, ".loopx", "registry.json")))
	clitest.Must(t, os.RemoveAll(filepath.Join(project, ".loopx")))
	for range 2 {
		h.RunCLI(all).Want(t, 3, "lost its prose", "complete.tar.gz")
	}
	h.RunCLI("verify ../nightly").Want(t, 0, "lacks the prose and the settings", "complete.tar.gz")
	h.RunCLI("restore ../nightly --all").Want(t, 0, "complete.tar.gz")
	printed := h.RunCLI("restore ../nightly"+acceptingCommands).
		Want(t, 0, "a blank state file", "only some of what shop lacked").WantAbsent(t, "entry, prose")
	h.RunCLI("restore ../nightly --yes").Want(t, 3, "complete.tar.gz").WantAbsent(t, "lacks nothing")
	h.RunCLI(lastPrintedCommand(t, printed.Stdout) + acceptingCommands).OK(t)
	h.has(notes, "Buy flour.")
	h.RunCLI("restore ../nightly/complete.tar.gz").Want(t, 3, "lacks nothing")
	h.RunCLI(all).OK(t)
}

// The manual's commands go back to a backup, and from there to the store that was replaced.
func TestGoingBackToABackupCanBeUndone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []string{"sqlite", "file"} {
		h := newBackupHome(t)
		h.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
		if kind == "file" {
			h.RunCLI("cutover --to file --max-stall 1m --yes").OK(t)
		}
		h.RunCLI("export --to backup:../nightly --yes").OK(t)
		place, err := authority.NewPlace(filepath.Join(h.Home, ".loopx"), "shop")
		clitest.Must(t, err)
		agent := testwriter.Writer{Place: place, Stores: stores.Opener{}}
		_, err = agent.Write(t.Context(), "today")
		clitest.Must(t, err)
		h.RunCLI("restore ../nightly --all --yes").Want(t, 0, "skip").WantAbsent(t, "backup:history")
		h.RunCLI("restore ../nightly --all --yes --take backup:history").Want(t, 2)
		h.RunCLI("restore ../nightly --yes").Want(t, 3, "1 later commit", "--take backup:history")
		h.RunCLI("restore ../nightly --take backup:history --accept commits_missing:4 --reason wrecked --yes").OK(t)
		_, err = agent.Write(t.Context(), "second-try")
		clitest.Must(t, err)
		kept, _ := filepath.Glob(filepath.Join(place.Migration(), "quarantine", "restore-*", "authority-*"))
		if kind == "file" {
			clitest.Must(t, os.Link(place.StoreIdentity(), filepath.Join(filepath.Dir(kept[0]), "store-identity")))
		}
		h.RunCLI("export --from " + kind + ":" + kept[0] + " --to archive:../today.jsonl --yes").OK(t)
		h.RunCLI("restore ../today.jsonl --take backup:history --accept commits_missing:5 --reason undo --yes").OK(t)
		h.RunCLI("export --to backup:../now.tar.gz --yes").OK(t)
		h.RunCLI("verify ../now.tar.gz --output json").Want(t, 0, `"cursor": 5`, `"operation_id": "today"`)
	}
}

func TestRestoreAllPrintsAWorkingCommandForAGoalInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	db, desk, laptop := pgtest.New(t), newBackupHome(t), newBackupHome(t)
	t.Setenv("PGPASSWORD", db.Password())
	url := (&e2e.ServerCase{Database: db}).URLForRole(pgtest.Admin)
	desk.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	desk.RunCLI("pg install --yes --postgres " + url).OK(t)
	desk.RunCLI("cutover --to " + url + " --tenant acme --max-stall 1m" +
		" --accept needs_service_runtime --accept rehearsal_missing --reason test --yes").OK(t)
	desk.RunCLI("export --all --to backup:../nightly --yes").OK(t)
	refused := laptop.RunCLI("restore --all --yes "+filepath.Join(desk.Home, "nightly")).Want(t, 3, "--postgres URL")
	printed := lastPrintedCommand(t, refused.Stdout)
	laptop.RunCLI(strings.NewReplacer(" URL", " "+url, " --registry", acceptingCommands+" --registry").Replace(printed)).
		Want(t, 0, "adopt --to")
}

func TestABackupDatedInTheFutureDoesNotHideALaterOne(t *testing.T) {
	t.Parallel()
	h := newBackupHome(t)
	h.put("drive/.keep", "")
	h.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	h.RunCLI("export --to backup:../drive/later.tar.gz --yes").OK(t)
	later := filepath.Join(h.Home, "drive", "later.tar.gz")

	h.put("drive/first.tar.gz", redateBackup(t, later, time.Now().Add(time.Minute)))
	h.RunCLI("verify ../drive").OK(t).WantAbsent(t, "future")

	h.put("drive/first.tar.gz", redateBackup(t, later, time.Now().AddDate(1, 0, 0)))
	h.RunCLI("verify ../drive").Want(t, 0, "first.tar.gz is dated in the future", "later.tar.gz")
	h.RunCLI("restore ../drive").Want(t, 3, "first.tar.gz is dated in the future", "later.tar.gz")
}

// redateBackup returns a backup whose members have another time.
func redateBackup(t *testing.T, path string, at time.Time) string {
	t.Helper()
	packed, err := os.ReadFile(path)
	require.NoError(t, err)
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	var redated bytes.Buffer
	source := tar.NewReader(unpacked)
	target := tar.NewWriter(&redated)
	for {
		header, err := source.Next()
		if err == io.EOF {
			require.NoError(t, target.Close())
			return redated.String()
		}
		require.NoError(t, err)
		header.ModTime = at
		require.NoError(t, target.WriteHeader(header))
		_, err = io.Copy(target, source)
		require.NoError(t, err)
	}
}

func TestRestoreAll_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	home := t.TempDir()
	// The projects of the backup are beside its home folder, so it is made the folder above them.
	members := backuptest.Unchecked(t, backuptest.State).Replace("manifest.json", "/dev/shm/rs/a/home/.codex", "/dev/shm/rs/a/.codex")
	if err := os.WriteFile(filepath.Join(home, "old.tar.gz"), members.Pack(t), 0o600); err != nil {
		t.Fatal(err)
	}
	restore := func(flags string, exit int, want ...string) {
		t.Helper()
		clitest.Host{T: t, Home: home}.Expect("loopx-migrate --loopx none restore old.tar.gz --all "+flags, exit, want...)
	}
	restore("--goal-id shop", 2, "flags_exclude")
	restore("--registry r.json", 2, "flags_exclude")
	restore("--yes", 3, "folder_missing", "Then, to restore shop:", "--goal-id shop --confirm")
	for _, project := range []string{"shop", "imp"} {
		if err := os.Mkdir(filepath.Join(home, project), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	restore("", 3, `"make test"`, "restore, if confirmed", "Nothing was changed")
	restore("--yes", 3, "Restored imp to SQLite", "1 unconfirmed", "--accept commands_in_backup")
	restore("--yes --accept commands_in_backup --reason mine", 3, "Restored shop to SQLite", "did not restore 1 Goal",
		"was at /dev/shm/rs/a/md. Then, to restore notes: loopx-migrate restore", "--loopx none --goal-id notes --confirm")
	if err := os.Mkdir(filepath.Join(home, "md"), 0o700); err != nil {
		t.Fatal(err)
	}
	restore("--yes --handoff-mode hard_lease", 0, "Restored notes to SQLite", "1 done, 2 skipped")
}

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
		r := e2e.StartOn(clitest.Host{T: t, Home: step.home, Dir: filepath.Join(step.home, "project")}, words...).WaitJSON()
		if (r.Exit == 0) != (step.want == "done") || r.Exit != 0 && r.Reason() != step.want {
			t.Fatalf("want %s\n%s", step.want, r)
		}
	}
}
