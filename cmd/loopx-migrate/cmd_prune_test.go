package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func removeAll(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPruneAllGivesUpRollbacksOnlyThroughTheHold_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 2)
	l.RunCLI(e2e.MigrateAll + " --yes").OK(t)
	l.RunCLI("prune --all").OK(t).WantMatch(t, "Nothing can be freed")
	l.RunCLI("prune --all --yes").OK(t).WantMatch(t, "Nothing can be freed")
	l.RunCLI("prune --all --yes --accept commits_lost --reason x").Want(t, 2, "acceptance_without_hold")
	l.RunCLI("prune --all --free frozen/x").Want(t, 2, "flags_exclude")
	l.RunCLI("--goal-id g00 rollback --accept legacy_read_only_in_loopx_2_1 --owner me --reason x").OK(t)

	l.RunCLI("prune --all"+e2e.GivingUp).OK(t).WantMatch(t, "2 migrations can no longer be rolled back")
	originals := l.Leaves(2, "frozen/*/files.json")
	l.RunCLI("--goal-id g00 manifest verify --output json").OK(t).
		WantMatch(t, `"later_rows": 0,\s+"retained_prefix": "1",\s+"side": "source"`)
	removeAll(t, originals...) // as release 0.4.0 did
	l.RunCLI("--goal-id g00 manifest verify").OK(t).WantMatch(t, "Source +pruned")
	l.RunCLI("--goal-id g00 manifest export").OK(t).
		WantMatch(t, `"hold":"rollback_given_up"[^}]*"reason":"finished"`, `"command":"prune"`)
	l.RunCLI("--goal-id g00 status --output json").OK(t).
		WantMatch(t, `"position_id": "migrated"`, `"agents_can_work": "yes"`, `"shell": "[^"]* status"`)
	l.RunCLI("--goal-id g00 rollback").Want(t, 3).WantMatch(t, "a rollback of this migration impossible")
	l.RunCLI(e2e.RevertAll+" --yes").OK(t).WantMatch(t, "2 skipped")
	l.RunCLI("--goal-id g00 "+e2e.MoveToJournal).Want(t, 0, "Migrated")
}

func TestPruneWithAnAcceptedHoldPreviewsWhatYesDoes(t *testing.T) {
	t.Parallel()
	const giveUp = "prune --accept rollback_given_up --reason finished"
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	before := fixture.TreeHash(t, l.Home)

	l.RunCLI(giveUp).Want(t, 0, "This ends the rollback of g00.", "--confirm")
	l.RunCLI(giveUp+" --output json").Want(t, 0, `"status": "preview"`)
	l.RunCLI("prune --accept commits_lost --reason x").Want(t, 2, "acceptance_without_hold")
	l.RunCLI(giveUp+" --owner me --execute --operation-id op-1 --plan-digest sha256:00").Want(t, 2, "needs --free")
	fixture.Unchanged(t, l.Home, before)

	l.RunCLI(giveUp+" --yes").Want(t, 0, "1 migration can no longer be rolled back")
}

func TestPruneKeepsWhatItCannotVerify(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	state := e2e.ContentOf(t, l.StateFile(0))
	l.Write(0, "legacy", "Ship it", "Typed after the migration")
	l.RunCLI("prune --output json"+e2e.GivingUp).OK(t).WantMatch(t, "Nothing can be freed", "a rollback may solve")
	e2e.WriteFile(t, l.StateFile(0), state)

	l.RunCLI(e2e.MoveToJournal).OK(t)
	retired := l.Leaves(1, "retired/*/*.sqlite")[0]
	name := "retired/" + filepath.Base(filepath.Dir(retired))
	l.RunCLI("prune --yes --free "+name).Want(t, 3).WantMatch(t, "rollback_given_up", "prune --free "+name+" --accept")
	journals, _ := filepath.Glob(filepath.Join(l.Home, ".loopx", "authority", "file-v0", "authority-store-*.json"))
	journal := e2e.ContentOf(t, journals[0])
	e2e.WriteFile(t, journals[0], []byte(strings.Replace(string(journal), "Ship it", "Sink it", 1)))
	if got := l.RunCLI("prune --free " + name + e2e.GivingUp); got.Exit == 0 {
		t.Fatalf("a damaged authority lets its source go:\n%s", got.Stdout)
	}
	l.Leaves(1, "retired/*/*.sqlite")
	e2e.WriteFile(t, journals[0], journal)

	removeAll(t, retired) // by hand: the migration can still be finished
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "it is gone")
	l.RunCLI("prune"+e2e.GivingUp).OK(t).WantMatch(t, "1 migration can no longer be rolled back")
	l.RunCLI("manifest verify").OK(t)
	l.RunCLI("status").OK(t).WantMatch(t, "Nothing has to be done")
}

// A kill after the record leaves the files and no outcome.
func TestPruneContinuesAfterAKill_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI(e2e.MoveToJournal).OK(t)
	original, outcomes := l.Leaves(1, "retired/*/*.sqlite")[0], l.Left("outcomes")[0]
	text := e2e.ContentOf(t, original)
	preview := l.RunCLI("prune --accept rollback_given_up --owner me --reason done",
		"--free", "retired/"+filepath.Base(filepath.Dir(original)))
	command := regexp.MustCompile(`prune --free .* --execute`).FindString(preview.Stdout)
	l.RunCLI(command).OK(t).WantMatch(t, "Freed .* The migration is final")
	for steps, again := range []string{command, "prune --all --yes"} {
		removeAll(t, outcomes)
		e2e.WriteFile(t, original, text)
		l.RunCLI("rollback").Want(t, 3).WantMatch(t, "a rollback of this migration impossible")
		l.RunCLI(again).OK(t).WantMatch(t, "Freed [1-9]")
		l.Leaves(0, "retired/*")
		l.RunCLI("manifest verify --output json").OK(t).WantMatch(t, fmt.Sprintf(`"steps_proved": %d`, 2+steps))
	}
}

func TestPruneCallsNothingDangerousThatIsNot_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	for _, command := range []string{"freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes", "import --yes"} {
		l.RunCLI(command).OK(t)
	}
	l.RunCLI("prune --yes").OK(t).WantMatch(t, "Nothing can be freed", "its migration is open")
	l.RunCLI("abort --yes").OK(t)
	before := fixture.TreeHash(t, l.Home)
	l.RunCLI("prune --yes").OK(t).WantMatch(t, `g00: .* can be\sfreed`) // as in the releases
	fixture.Unchanged(t, l.Home, before)
	l.RunCLI("prune --all --yes").OK(t).WantMatch(t, "Freed [1-9]")
	l.RunCLI("manifest verify").OK(t).WantMatch(t, "Target +pruned")

	for _, command := range []string{e2e.MoveToSQLite, e2e.RevertAll + " --yes", e2e.MoveToSQLite, "import --to file --yes", "abort --yes", "prune --all --yes"} {
		l.RunCLI(command).OK(t)
	}
	l.Leaves(1, "staging/*/return/files.json")
	l.Leaves(0, "quarantine/*/*")
	l.Leaves(1, "retained/*/*")
	l.Leaves(1, "frozen/*/before-rollback-*")
	if got := l.RunCLI("prune"); strings.Count(got.Stdout, "kept") != 1 {
		t.Errorf("more is kept than the rollback needs:\n%s", got.Stdout)
	}
	l.RunCLI(e2e.RevertAll+" --accept receipts_not_replayable --yes").OK(t).WantMatch(t, "1 done")
}

func TestADeletedProjectGetsARemedy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 2)
	l.RunCLI("--goal-id g00 " + e2e.MoveToSQLite).OK(t)
	removeAll(t, filepath.Dir(l.StateFile(0)), filepath.Dir(l.StateFile(1)))
	const remedy = `loopx\s+retire-global-goal\s+--goal-id\s+`
	l.RunCLI("--goal-id g00 status").OK(t).WantMatch(t, "project folder is gone", remedy+"g00")
	l.RunCLI("--goal-id g01 status").Want(t, 6).WantMatch(t, `project\s+folder\s+is\s+gone`, remedy+"g01")
	l.RunCLI("--goal-id g01 inspect").Want(t, 3, "retire-global-goal")
	l.RunCLI("prune --all"+e2e.GivingUp).OK(t).WantMatch(t, "Freed 0 B")
	l.Leaves(1, "frozen/*/files.json")
}

func TestPruneAfterAHandOverAndARestore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	home := t.TempDir()
	e2e.WriteFile(t, filepath.Join(home, "project", "loopx.tar.gz"), backuptest.State)
	run := func(command string) (leftovers []struct{ Name, Needed string }) {
		t.Helper()
		user := clitest.Host{T: t, Home: home, Dir: filepath.Join(home, "project")}
		r := user.RunCLI("--output json --loopx none " + command)
		var answer struct {
			Facts struct {
				Leftovers []struct{ Name, Needed string }
			}
		}
		r.OK(t).Decode(t, &answer)
		return answer.Facts.Leftovers
	}
	run("restore loopx.tar.gz --goal-id shop --accept commands_in_backup --reason mine --yes")
	run(e2e.MoveToJournal)
	run("export --to backup:away.tar.gz --hand-over --yes")
	before := fixture.TreeHash(t, home)
	if got := run("prune"); len(got) != 1 || got[0].Needed != "the Goal was handed over" {
		t.Errorf("handed over: %+v", got)
	}
	run("prune" + e2e.GivingUp)
	fixture.Unchanged(t, home, before)

	run("restore away.tar.gz --accept handed_over:4 --reason back --yes")
	if got := run("prune"); len(got) != 2 || !strings.HasPrefix(got[0].Name, "quarantine/restore-") || got[0].Needed+got[1].Needed != "" {
		t.Errorf("restored: %+v", got)
	}
	run("prune --all --yes")
	if got := run("prune"); len(got) != 0 {
		t.Errorf("pruned: %+v", got)
	}
	run("status")
}

func TestPrunedGoalWithNewerFilesIsNotSentToTheRollback(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI("prune" + e2e.GivingUp).OK(t)
	l.Write(0, "legacy", "Ship it at once")

	l.RunCLI("status").Want(t, 6).WantAbsent(t, "run rollback")
	l.RunCLI("cutover --to legacy").Want(t, 3, "state_file_edited").WantAbsent(t, "run rollback")
}

func TestPruneKeepsTheHistoryThatAnExportRetained(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI(e2e.MoveToJournal).OK(t)
	l.RunCLI("cutover --to legacy --accept receipts_not_replayable --accept legacy_read_only_in_loopx_2_1" +
		" --reason test --yes").OK(t)
	archive := l.Leaves(1, "retained/*/*.archive.jsonl")[0]
	history := e2e.ContentOf(t, archive)

	l.RunCLI("prune --yes").OK(t)

	assert.Equal(t, history, e2e.ContentOf(t, archive))
	l.RunCLI("manifest verify").OK(t)
	l.RunCLI(e2e.MoveToSQLite).Want(t, 0, "2 commits")
}

func TestRollbackOfAllPrunedGoalsOffersNoExport(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI("prune" + e2e.GivingUp).OK(t)

	l.RunCLI("rollback").Want(t, 3, "cutover --to markdown")
	l.RunCLI("rollback --all --yes").WantAbsent(t, "--to markdown", "--to=markdown")

	l.RunCLI("status").Want(t, 0, "LIVE on SQLite")
}
