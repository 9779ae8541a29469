package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	confirmOne  = "cutover --to sqlite --confirm"
	noQuestions = " --writers-stopped --handoff-mode soft_claim"
)

func TestConfirmThereAndBack(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.Write(0, "legacy", "One", "Two", e2e.UnknownKey)
	l.AtTerminal(confirmOne).TypeAfter("Migrate g00: Markdown files -> SQLite", "").TypeAfter("3 Todos", "").
		TypeAfter("Handoff mode?", "7\n").TypeAfter("type a number", "2\n").
		TypeAfter("metadata_key_unknown", "y\n").TypeAfter("Confirm that they are stopped, and migrate?", "Yes\n").ExpectExit(0, "Migrated g00 to SQLite.")
	l.RunCLI("manifest export").OK(t).WantMatch(t, `"to": ?"hard_lease"`).
		WantMatch(t, `"hold": ?"metadata_key_unknown"[^}]*"owner": ?"`+regexp.QuoteMeta(manifest.Principal()))
	l.AtTerminal("rollback --confirm").TypeAfter("legacy_read_only_in_loopx_2_1", "y\n").
		TypeAfter("Roll back now?", "y\n").ExpectExit(0, "Rolled g00 back")
}

// inProject is a laptop whose one Goal is a fixture.
func inProject(t *testing.T, name string) (l e2e.ManyGoals, dir, registry string) {
	dir = fixture.Copy(t, name)
	return e2e.NewEmptyHome(t), dir, " --registry " + filepath.Join(dir, "project", ".loopx", "registry.json")
}

func TestPreviewOfAnExportSaysWhetherItIsABackup(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MigrateAll + " --yes").OK(t)

	l.AtTerminal("export --to backup:g00.tar.gz").ExpectExit(0, "To write a backup:")
	l.AtTerminal("export --to archive:g00.jsonl").ExpectExit(0, "To copy the history:")
}

func TestPreviewOfARestoreFromAPipeOffersNoQuestions(t *testing.T) {
	t.Parallel()
	h := newBackupHome(t)
	h.put("state.md", string(backuptest.State))
	restore := h.Command("sh", "-c", "cat ../state.md | loopx-migrate restore - --goal-id shop "+
		"--accept commands_in_backup --reason mine")

	e2e.StartAtTerminal(t, restore).ExpectExit(0, "--execute")
}

func TestMarkdownGoalMovesWithTwoQuestions(t *testing.T) {
	t.Parallel()
	l, dir, registry := inProject(t, "legacy/small") // an old LoopX wrote it last
	place := filepath.Join(dir, "runtime", "authority", "sqlite-v0")
	l.RunCLI("cutover --to sqlite"+registry).Want(t, 3).
		WantMatch(t, "Todo sections are erased", "Location +"+regexp.QuoteMeta(place),
			`cutover --to sqlite --registry \S+ --confirm\n$`)

	l = e2e.NewManyGoals(t, 1)
	lock := `{"schema_version": "file_lock_holder_v0", "pid": 4242, "released_at": "2026-12-01T16:00:00Z"}`
	e2e.WriteFile(t, l.StateFile(0)+".lock", []byte(lock))
	c := l.AtTerminal(confirmOne).TypeAfter("Todo sections are erased", "").TypeAfter("Enter: soft_claim", "\n").
		TypeAfter("last wrote to g00", "").TypeAfter("migrate? [y/N]", "y\n")
	c.TypeAfter("Migrated g00 to SQLite.", "").ExpectExit(0, "Agents can write")
	if n := strings.Count(c.Read, "~/.loopx/authority/sqlite-v0, outside the project"); n != 1 {
		t.Errorf("the location is shown %d times:\n%s", n, c.Read)
	}
	if n := strings.Count(c.Read, "? ["); n != 2 {
		t.Errorf("%d questions:\n%s", n, c.Read)
	}
	kept := filepath.Join(l.Home, ".loopx", "authority-transition", "loopx-migrate", "*", "frozen")
	if originals, _ := filepath.Glob(filepath.Join(kept, "*", "files.json")); len(originals) != 1 {
		t.Errorf("no original in %s", kept)
	}
	l.RunCLI("manifest export").Want(t, 0, "loopx_0_5_1_seen", "writers_not_stopped")
}

func TestConfirmAsksAndThenWaitsForLeases_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for flags, question := range map[string]string{"": "wait for ", " --wait 10m": "wait up to 10 min", " --all": "wait for "} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			l, dir, registry := inProject(t, "legacy/complex")
			fixture.Leased(t, dir)
			c := l.AtTerminal(confirmOne+registry+flags+" --progress plain").TypeAfter("runs for another", "").TypeAfter(question, "").TypeAfter("[y/N]", "y\n")
			c.TypeAfter("waiting for leases to end", "")
			released(t, dir)
			c.ExpectExit(0, "Migrated demo-complex to SQLite")
		})
	}
}

func TestConfirmChangesNothingWithoutAYes(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	before := fixture.TreeHash(t, l.Home)
	for _, keys := range []string{"\n", "n\n", "\x04"} {
		l.AtTerminal(confirmOne+noQuestions).TypeAfter("Migrate now?", keys).ExpectExit(3, "not_confirmed")
	}
	l.AtTerminal(confirmOne).TypeAfter("Handoff mode?", "\n").TypeAfter("they are stopped", "\n").ExpectExit(3, "not_confirmed")
	l.AtTerminal(confirmOne).TypeAfter("Handoff mode?", "\x04").ExpectExit(3, "not_confirmed")
	l.AtTerminal(confirmOne).TypeAfter("Handoff mode?", "\x03").ExpectExit(130, "Stopped")
	fixture.Unchanged(t, l.Home, before)
}

func TestConfirmRefusesAPlanThatChanged(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	c := l.AtTerminal(confirmOne+noQuestions).TypeAfter("Migrate now?", "")
	l.Write(0, "hard_lease", "Ship it")
	c.TypeAfter("", "y\n").ExpectExit(5, "plan_changed")
	l.RunCLI("status --all").OK(t).WantMatch(t, "Markdown files +yes")
}

func TestConfirmNeverAsksAboutLostCommits(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MigrateAll + " --yes").OK(t)
	if err := os.RemoveAll(filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0")); err != nil {
		t.Fatal(err)
	}
	l.AtTerminal("rollback --confirm").TypeAfter("", "y\ny\n").ExpectExit(3, "--accept target_rewound:0")
}

func TestConfirmAllAsksOncePerKind(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	l.Write(1, "legacy", e2e.UnknownKey)
	l.AtTerminal(confirmOne+" --all").TypeAfter("migrate, as soft_claim", "").TypeAfter("Todo sections are erased", "").
		TypeAfter("Handoff mode?", "2\n").
		TypeAfter("For g01:", "n\n").TypeAfter("migrate, as hard_lease", "").TypeAfter("they are stopped, and migrate 2 Goals?", "y\n").ExpectExit(3, "2 done, 1 unconfirmed")
}

func TestConfirmOffersInstallAndRehearsal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := e2e.NewManyGoals(t, 1), pgtest.New(t)
	l.Host = l.With("TMPDIR=" + t.TempDir())
	c := l.AtTerminal("cutover --confirm --to " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin) + noQuestions)
	c.TypeAfter("Tenant?", "shop\n").TypeAfter("Prepare now?", "y\n").TypeAfter("The database was prepared", "").
		TypeAfter("The hook cannot be installed", "").TypeAfter("Accept this hold?", "y\n").
		TypeAfter("The rehearsal passed", "").TypeAfter("Migrate now?", "y\n")
	c.ExpectExit(0, "Migrated g00 to PostgreSQL.")
	l.RunCLI(newReportCommand(l)).OK(t).WantMatch(t, `Passed +rehearsal,`)
	l.RunCLI(newReportCommand(l)+" --output json").OK(t).WantMatch(t, `"detail": "arms .*postgresql`)
	again := "cutover --all --to postgres --postgres " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin)
	l.RunCLI(again+" --tenant shop").OK(t).WantMatch(t, "1 skipped")
	l.RunCLI(again+" --tenant other").Want(t, 3).WantMatch(t, "1 blocked")
}

func TestCommandsAfterADeclinedPreparationLeadToPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	user, db := e2e.NewManyGoals(t, 1), pgtest.New(t)
	declined := user.AtTerminal("cutover --confirm --to "+db.Cluster.Cluster.URL(db.Name, pgtest.Admin)+noQuestions).
		TypeAfter("Tenant?", "shop\n").TypeAfter("Prepare now?", "n\n")
	declined.ExpectExit(3, "Nothing was changed.")
	assert.Empty(t, db.Text(t, "SELECT to_regnamespace('loopx_control_plane')::text"))
	commands := regexp.MustCompile(`(?m)^  \S*loopx-migrate [^\r]*`).FindAllString(declined.Read, -1)
	require.Len(t, commands, 4, "pg install, rehearse, and the move with and without its result")
	paste := func(command string) clitest.Result {
		return e2e.StartAtTerminal(t, user.Command("sh", "-c", e2e.FilledIn(command))).AgreeToEverything().OK(t)
	}

	paste(commands[0])
	paste(commands[1] + " --operations 1")
	paste(commands[2]).Want(t, 0, "Migrated g00 to PostgreSQL").WantAbsent(t, "Tenant?", "Prepare now?")
	paste("loopx-migrate rollback --confirm")
	paste(commands[3]).Want(t, 0, "Migrated g00 to PostgreSQL").WantAbsent(t, "Tenant?", "Prepare now?")
}

func TestRefusedInstallationLeadsBackToTheMove_Slow(t *testing.T) {
	t.Parallel()
	user := e2e.NewServerUser(t)
	user.DB.Exec(t, "ALTER DATABASE "+user.DB.Name+" OWNER TO "+pgtest.Admin)

	e2e.ManyGoals{Host: user.Host}.AtTerminal("cutover --to postgres --confirm").AgreeToEverything().
		WantMatch(t, `permission denied`, `pg install .*\nThen, to migrate to PostgreSQL:\n.* cutover .*--tenant default`).
		WantAbsent(t, "The rehearsal")
}

func TestCutoverAfterAnImportRehearsesOnlyOnce_Slow(t *testing.T) {
	t.Parallel()
	user := e2e.ManyGoals{Host: e2e.NewServerUser(t).With("TMPDIR=" + t.TempDir())}
	const underExec = " --accept needs_service_runtime --reason exec --confirm"
	user.AtTerminal("import --to postgres"+underExec).AgreeToEverything().
		Want(t, 0, "The database was prepared").WantAbsent(t, "disposable copy")

	interrupted := user.AtTerminal("cutover"+underExec).TypeAfter("Prepare now?", "y\n").
		TypeAfter("The rehearsal passed", "").TypeAfter("Migrate now?", "\x03")
	interrupted.ExpectExit(130, "--confirm")

	retry := regexp.MustCompile(`loopx-migrate (cutover .* --confirm)`).FindStringSubmatch(interrupted.Read)
	require.NotNil(t, retry, interrupted.Read)
	user.AtTerminal(retry[1]).AgreeToEverything().Want(t, 0, "Migrated").WantAbsent(t, "Prepare now?")
}

func TestConfirmAllAsksOnceForTenantAndInstall_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := e2e.NewManyGoals(t, 2), pgtest.New(t)
	command := "cutover --all --confirm --to " + db.Cluster.Cluster.URL(db.Name, pgtest.Admin) + noQuestions
	l.AtTerminal(command).TypeAfter("Tenant?", "\n").TypeAfter("Run pg install now?", "y\n").TypeAfter("Accept this hold?", "n\n").ExpectExit(3, "2 unconfirmed")
	l.AtTerminal(command).TypeAfter("Tenant?", "Shop\n").TypeAfter("rehearsal_missing", "y\n").TypeAfter("needs_service_runtime", "y\n").
		TypeAfter("Migrate 2 Goals now?", "y\n").TypeAfter("lost-server.md#prepare", "").ExpectExit(0, "2 Goals")
	if got := db.Text(t, "SELECT string_agg(tenant_id, ' ') FROM loopx_control_plane.authority_heads"); got != "Shop Shop" {
		t.Errorf("the Goals' tenants: %s", got)
	}
}

func TestTenantQuestionSuggestsTheOneInUseAndThePlanShowsTheReply(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, db := e2e.NewManyGoals(t, 2), pgtest.New(t)
	url := db.Cluster.Cluster.URL(db.Name, pgtest.Admin)
	user.RunCLI("pg install --yes --postgres " + url).OK(t)
	user.RunCLI("cutover --goal-id g00 --tenant acme --yes --accept rehearsal_missing --accept needs_service_runtime " +
		"--reason test --to " + url + noQuestions).OK(t)

	stopped := user.AtTerminal("cutover --goal-id g01 --confirm --to "+url+noQuestions).
		TypeAfter("[Enter: acme]", "\n").TypeAfter("Prepare now?", "\x03")

	stopped.ExpectExit(130, "--tenant acme")
	assert.Regexp(t, `Tenant +acme`, stopped.Read)
	assert.NotContains(t, stopped.Read, "the Goal's tenant")
}

func TestDecliningPromoteSaysThatTheGoalStaysFrozen(t *testing.T) {
	t.Parallel()
	l, _, registry := inProject(t, "promoted-1.2.4")
	for _, stage := range []string{"freeze --to sqlite", "import", "compare"} {
		combinedIn(l, l.Home).RunCLI(stage + " --yes" + registry).OK(t)
	}

	l.AtTerminal("promote --confirm"+registry).TypeAfter("[y/N]", "n\n").
		TypeAfter("not_confirmed", "").TypeAfter("nor write", "").ExpectExit(3, "abort"+registry+" --confirm")
}

func TestAllCountsAGoalAsMovedOnceItsStoreIsSelected_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	args, trace := strings.Fields(e2e.MigrateAll+" --yes"), filepath.Join(t.TempDir(), "trace")
	e2e.StartWithFaults(e2e.NewManyGoals(t, 1).With("LM_FAULT_TRACE="+trace), args...).Wait()
	selections := regexp.MustCompile(`(?m)^(\d+) rename .*provider-[^/]*\.json$`).FindAllSubmatch(e2e.ContentOf(t, trace), -1)
	if len(selections) == 0 {
		t.Fatalf("the selector is not written in\n%s", e2e.ContentOf(t, trace))
	}

	l, gate := e2e.NewManyGoals(t, 2), filepath.Join(t.TempDir(), "gate")
	p := e2e.StartWithFaults(l.With(fmt.Sprintf("LM_PAUSE=%s:%s", selections[len(selections)-1][1], gate)), args...)
	p.AwaitPause(gate)
	p.Signal(os.Interrupt)
	p.AwaitText("next safe point")
	e2e.WriteFile(t, gate, nil)
	p.Wait().Errors().Want(t, 130, "has moved to SQLite", "1 done, 1 ready")
	l.RunCLI(e2e.MigrateAll+" --yes").OK(t).WantMatch(t, "finish the interrupted move", "2 done")
}

func TestAllFitsATerminal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, dir, registry := inProject(t, "legacy/complex")
	fixture.Leased(t, dir)
	c := l.AtTerminal(confirmOne+registry+" --all --wait 1s --progress plain").TypeAfter("migrate, after", "").TypeAfter("[y/N]", "y\n")
	c.TypeAfter("1 waiting for leases", "").ExpectExit(3, "try again:")
	for line := range strings.Lines(c.Read) {
		line = strings.TrimSpace(line)
		isCopied := strings.Contains(line, dir) || strings.HasPrefix(line, "loopx ") // a path or command is never broken
		if utf8.RuneCountInString(line) > 80 && !isCopied || strings.Contains(line, " blocked") {
			t.Errorf("%q in\n%s", line, c.Read)
		}
	}
}
