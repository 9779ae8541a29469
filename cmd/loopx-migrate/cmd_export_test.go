package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestExportAllMissesNoGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const all = "export --all --to backup:../nightly --yes"
	newBackupHome(t).RunCLI(all).Want(t, 2).WantAbsent(t, "preview")
	empty := newBackupHome(t)
	empty.put(".loopx/registry.global.json", `{"goals": []}`)
	empty.RunCLI(all).Want(t, 3, "no Goal was found")

	h := withTwoGoals(t)
	h.RunCLI(all).Want(t, 0, "Wrote 2 backups").WantAbsent(t, "Left out")
	h.put(".loopx/registry.global.json", "{")
	h.RunCLI(all).Want(t, 3, "Wrote 2 backups", "registry.global.json")
	h.put(".loopx/registry.global.json", `{"goals": []}`)
	h.put("src/imp/.loopx/registry.json", "{}")
	h.RunCLI(all).Want(t, 0, "Wrote 2 backups", "imp no registry has the Goal")
	nameless := ".loopx/authority/sqlite-v0/authority-" + strings.Repeat("0", 64) + ".sqlite"
	h.put(nameless, "")
	h.RunCLI(all).Want(t, 3, "Wrote 2 backups", "nothing says which Goal")

	away := newBackupHome(t)
	away.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	away.RunCLI("export --to backup:../away.tar.gz --hand-over --yes").OK(t)
	away.RunCLI(all).Want(t, 0, "Wrote no backup", "handed over").WantAbsent(t, "preview")
}

func TestExportAllSkipsAJoinedGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := withTwoGoals(t)
	place, err := authority.NewPlace(filepath.Join(h.Home, ".loopx"), "shop")
	clitest.Must(t, err)
	clitest.Must(t, fence.Select(place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop",
		TenantID: gateway.ServiceTenant, StoreIdentity: pgstore.NewIdentity()}))
	h.RunCLI("export --all --to backup:../nightly --yes").Want(t, 0, "Wrote 1 backup", "another host serves it")
}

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

// withInput returns a copy of the home whose commands read the input from a pipe.
func (h backupHome) withInput(input []byte) backupHome {
	h.Stdin = input
	return h
}

// RunCLI adds two checks to the host's: no temporary file is left, and each printed command can be run.
func (h backupHome) RunCLI(command string, args ...string) clitest.Result {
	h.T.Helper()
	temp := filepath.Join(h.Home, "tmp")
	h.Stdin = append([]byte{}, h.Stdin...) // always a pipe
	r := h.With("TMPDIR="+temp, "TMP="+temp).RunCLI("--loopx none "+command, args...)
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		h.T.Fatalf("want no temporary files, found %v\n%s", left, r)
	}
	if _, err := parsePrintedCommands(r.Text); err != nil {
		h.T.Errorf("%s prints a command that cannot be run: %v", command, err)
	}
	return r
}

const acceptingCommands = " --accept commands_in_backup --reason mine --yes"

func TestBackupsThroughPipes(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	desk, laptop := newBackupHome(t), newBackupHome(t)
	desk.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	if out := desk.RunCLI("export --to backup:-").Want(t, 0, "standard output").Stdout; len(out) > 0 {
		t.Errorf("a preview wrote %q into the pipe", out)
	}
	exported := desk.RunCLI("--output json export --to backup:- --yes").Want(t, 0, "backup_sha256")
	piped := []byte(exported.Stdout)
	if members := backuptest.Unpack(t, piped); members[len(members)-1].Name != "manifest.json" || bytes.Contains(piped, []byte("backup_sha256")) {
		t.Errorf("the pipe got %.200q", piped)
	}
	desk.RunCLI("export --to backup:- --hand-over --yes").Want(t, 2, "cannot be read back")
	desk.RunCLI("export --to archive:- --yes").Want(t, 2, "backup:-")
	if _, err := os.Stat(filepath.Join(desk.Home, "project", "-")); err == nil {
		t.Error("the project has a file named -")
	}
	laptop.RunCLI("restore - --yes").Want(t, 3, "empty")
	laptop.withInput(piped[:len(piped)/2]).RunCLI("restore - --yes").Want(t, 3, "cut short")
	laptop.withInput(piped).RunCLI("restore -" + acceptingCommands).OK(t)
	laptop.RunCLI("status").OK(t)

	desk.RunCLI("export --to archive:../shop.jsonl --yes").OK(t)
	archive, err := os.ReadFile(filepath.Join(desk.Home, "shop.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	laptop.withInput(archive).RunCLI("verify -").Want(t, 0, "portable archive", "shop: 3 Todos, 4 commits")
}

func TestTheNightlyBackup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := newBackupHome(t)
	for _, flags := range []string{"shop" + acceptingCommands, "imp --yes"} {
		h.withInput(backuptest.State).RunCLI("restore - --goal-id " + flags).OK(t)
	}
	const all = "--registry .loopx/registry.json export --all --to "
	h.RunCLI("export --goal-id shop --to ../shop.tar.gz --yes").Want(t, 3, "backup:../shop.tar.gz")
	h.RunCLI("export --goal-id shop --to backup:../missing/ --yes").Want(t, 3, "folder_missing")
	h.RunCLI("export --goal-id shop --to backup:../one.tar.gz --yes").OK(t)
	refused := h.RunCLI("export --goal-id shop --to backup:../one.tar.gz --yes").Want(t, 5, "backup:FOLDER")
	if strings.Contains(refused.Text, "  loopx-migrate ") {
		t.Errorf("want no command to run next\n%s", refused)
	}
	h.RunCLI(all+"backup:../one.tar.gz --yes").Want(t, 3, "one file for each Goal")
	h.RunCLI(all+"backup:../nightly --hand-over --yes").Want(t, 2)
	h.RunCLI(all+"backup:../nightly").Want(t, 0, "preview")
	h.RunCLI(all+"backup:../nightly --yes").Want(t, 0, "2 backups")
	if err := os.Truncate(filepath.Join(h.Home, "project", ".codex", "goals", "imp", "ACTIVE_GOAL_STATE.md"), 17<<20); err != nil {
		t.Fatal(err)
	}
	h.RunCLI(all+"backup:../nightly --yes").Want(t, 3, "1 backup ", "such as imp", "was written, but is incomplete")
	files, _ := filepath.Glob(filepath.Join(h.Home, "nightly", "*"))
	if len(files) != 4 {
		t.Fatalf("the folder has %q", files)
	}
	h.RunCLI("verify ../nightly").Want(t, 0, "16 MiB").WantMatch(t, `Goal +imp: .*\n.*\n.*\n +Omits `)
	h.RunCLI("verify ../nightly/"+filepath.Base(files[2])).Want(t, 0, "3 Todos, 4 commits Project")
}

func TestCommandThatMeetsDamageDoesNotSayThatAgentsCanWork(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	user := e2e.NewEmptyHome(t).In(filepath.Join(dir, "project"))
	user.RunCLI("cutover --to sqlite --yes").OK(t)
	database := strings.TrimSpace(user.Sh("ls " + dir + "/runtime/authority/sqlite-v0/*.sqlite"))
	healthy := e2e.ContentOf(t, database)
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), "harbour-crane")
	require.NoError(t, err)
	const pageSize = 4096
	for page := 1; page <= 9; page++ {
		damaged := bytes.Clone(healthy)
		clear(damaged[page*pageSize:][:pageSize])
		e2e.WriteFile(t, database, damaged)
		// Otherwise status would fail for the damage that the previous backup has met.
		require.NoError(t, reconcile.Remember(&storeops.Goal{Folder: manifest.Open(place)}, false))
		want := "unknown" // the next write may not touch this page
		if user.RunCLI("status").Exit != 0 {
			want = "no"
		}

		failed := user.RunCLI("export --to backup:b.tar.gz --yes --output json").WantMatch(t, "damaged")

		if got := failed.Str("facts", "health", "agents_can_work"); got != want {
			t.Errorf("page %d: export says %q, want %q", page, got, want)
		}
		user.RunCLI("cutover --to file").WantAbsent(t, "Agents can work", "Agents can write")
	}
	e2e.WriteFile(t, database, healthy)
	user.RunCLI("export --to backup:b.tar.gz --yes").Want(t, 0, "Agents can work")
}

func TestExportOfAPostgreSQLGoalWithoutFrom_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s, dir := e2e.NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	s.CommitTo(t, "third")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "export", "--to", "sqlite:"+filepath.Join(t.TempDir(), "goal.sqlite"))...)
	archive := filepath.Join(t.TempDir(), "goal.archive.jsonl")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "export", "--to", "archive:"+archive)...)
	if seal, err := export.VerifyFile(t.Context(), archive); err != nil || seal.Lineage.End.Cursor != 3 {
		t.Errorf("the archive ends at cursor %s, want 3; %v", seal.Lineage.End.Cursor, err)
	}
}

func TestExportFindsTheTenantOfAPostgreSQLGoal(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUserInPostgreSQL(t)
	for _, target := range []string{"sqlite:copy.db", "file:copy.json", "sqlite:other.db --tenant other"} {
		copied := m.Ask("export --yes --to "+target).Want(t, 0, "Every row was read back")
		m.Run(copied.Next(t)...).OK(t)
	}
}

func TestExportToLoopXsOwnStoreLeadsToTheMoveThatEndsThere(t *testing.T) {
	t.Parallel()
	const rollback, cutover = "loopx-migrate rollback", "loopx-migrate cutover"
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI("export --to sqlite").Want(t, 3, "no_store_is_authority", cutover+" --to sqlite --confirm")

	user.RunCLI(e2e.MoveToSQLite).OK(t)
	user.RunCLI("export --to markdown").Want(t, 3, "backup:FILE", rollback)
	user.RunCLI("export --to file").Want(t, 3, "file:copy.json", cutover+" --to file").WantAbsent(t, rollback)
	user.RunCLI("export --to sqlite").Want(t, 3, "sqlite:copy.sqlite").WantAbsent(t, rollback, cutover)

	user.RunCLI(e2e.MoveToJournal).OK(t)
	before := fixture.TreeHash(t, user.Home)
	user.RunCLI("export --to sqlite --yes").Want(t, 3, rollback).WantAbsent(t, "--yes")
	user.RunCLI("import --from file --to sqlite").Want(t, 3, rollback)
	user.RunCLI("import --from sqlite --to sqlite").Want(t, 3, "target_not_standalone").WantAbsent(t, rollback, cutover)
	user.RunCLI("export --to markdown").Want(t, 3, "backup:FILE", cutover+" --to markdown").WantAbsent(t, rollback)
	fixture.Unchanged(t, user.Home, before)

	user.RunCLI("prune" + e2e.GivingUp).OK(t)
	user.RunCLI("export --to sqlite").Want(t, 3, cutover+" --to sqlite").WantAbsent(t, rollback)
}
